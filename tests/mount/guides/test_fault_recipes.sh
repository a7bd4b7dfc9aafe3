#!/usr/bin/env bash
# Goal: each row of the table of faults in fs/doc/scripting.md has its effect in `quorumfs with`, and `status --wait`
# awaits the recovery.
# shellcheck disable=SC2016
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"

cell() {
  sed -n '/^### Fault injection/,$p' "$top/fs/doc/scripting.md" | grep "^| $1" | cut -d'|' -f$(($2 + 1)) |
    cut -d'`' -f2
}
in_store() { quorumfs with -o timeout=30s bash -c "kv=\$QUORUMFS; $1" 2>&1; }
write='echo value >$kv/key'

for row in "EHOSTDOWN:Host is down" "ENOSPC:No space left"; do
  error="Writes fail with .${row%:*}"
  said=$(in_store "$(cell "$error" 2); $write; $(cell "$error" 3)
    quorumfs status --wait 1m \$kv && $write && echo recovered")
  has "$said" "${row#*:}" "a write meets ${row%:*}"
  is "${said##*$'\n'}" recovered "the remedy ends ${row%:*}"
done
said=$(in_store "$write; cat \$kv/key; $(cell Reads 2); cat \$kv/key; $(cell Reads 3)
  quorumfs status --wait 1m \$kv && cat \$kv/key")
has "$said" "/key: Host is down" "a read meets EHOSTDOWN"
is "${said##*$'\n'}" value "the remedy lets the read succeed"
has "$($(cell "Writes fail with .EROFS" 2) sh -c 'echo value >$QUORUMFS/key' 2>&1)" "Read-only" "a write meets EROFS"
slow=$(cell "Writes take" 2)
took_ms=$(in_store "$slow; start=\$(date +%s%3N); $write && echo \$((\$(date +%s%3N) - start)); ${slow/200ms/0}")
passes "a write meets the delay" test "$took_ms" -ge 200

request_timeout_ms=30000
fails_with 3 "--wait soon" "--wait needs a duration" quorumfs status --wait soon "$mnt"
fails_with 3 "$mnt" "the wait for a missing store ends" quorumfs status --wait 200ms "$mnt"
quorumfs status --wait 1m "$mnt" >"$work/said" &
waiter=$!
mount_store || exit 1
wait $waiter
is "$? $(grep -c ^HEALTHY "$work/said")" "0 1" "status waits for the mount, and prints one report"
set_state 1 down
quorumfs status --wait 1m --json "$mnt" >"$work/json" &
waiter=$!
quorumfs status --wait 500ms "$mnt" >"$work/said"
is "$? $(grep -c ^DEGRADED "$work/said")" "1 1" "a wait that runs out gives the usual report and status"
set_state 1 up
wait $waiter
is "$? $(grep -c '"healthy"' "$work/json")" "0 1" "status --json waits for the node"
finish
