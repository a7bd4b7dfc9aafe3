#!/usr/bin/env bash
# Goal: a removal or rename times out, and the quorum is lost before it takes effect. A program that keeps trying to
# write the name succeeds when the quorum returns, and its write stays, although lookups have found the former file.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=1000
mount_store faults || exit 1

set_links() { for node in 1 2 3 4 5; do echo "$2" >"$mnt/.quorumfs/nodes/$node/$1"; done; } # FAULT VALUE

# Each of these takes the name f away from its file.
removal() { rm f; }
delete_command() { "$QUORUMFS" delete -q f 2>/dev/null; }
rename_of_it() { mv f other; }
rename_over_it() { mv g f; }
changes=(removal delete_command rename_of_it rename_over_it)

overwrite() { echo new >f; }
append() { echo new >>f; }
truncation() { : >f; }
overwrite_for_update() {
  perl -MFcntl -e 'sysopen F, "f", O_RDWR | O_CREAT | O_TRUNC and syswrite F, "new\n" or die "$!\n"'
}
declare -A last_line=([overwrite]=new [append]=new [truncation]='' [overwrite_for_update]=new)

# in_each_case COMMAND...: runs the command for all pairs of $change and $write at once, each in its own directory.
in_each_case() {
  local change write jobs=()
  for change in "${changes[@]}"; do
    for write in "${!last_line[@]}"; do
      (cd "$mnt/$change-$write" && "$@") 2>>"$work/$change-$write" &
      jobs+=($!)
    done
  done
  wait "${jobs[@]}"
}
prepare() { echo old >f && echo other >g && cat f g >/dev/null && ! test -e other; }
change_name() { "$change"; }
# This does not pause, so that a write falls between the return of the quorum and the end of the change.
keep_writing() {
  local deadline=$((SECONDS + 120))
  until "$write" || ((SECONDS > deadline)); do :; done
}

for change in "${changes[@]}"; do
  for write in "${!last_line[@]}"; do within 60 mkdir -p "$mnt/$change-$write" || exit 1; done
done
in_each_case within 60 prepare
within 60 is_durable

set_links drop 1
in_each_case change_name
for node in 1 2 3; do set_state "$node" crash; done
in_each_case test -e f
set_links drop 0
set_links delay 100ms
in_each_case keep_writing &
pending=($!)
# If the nodes return together, the store accepts writes several round trips before the changes take effect.
for node in 1 2 3; do
  set_state "$node" up 2>/dev/null & # This may time out, but the node still starts.
  pending+=($!)
done
wait "${pending[@]}"
set_links delay 0
"$QUORUMFS" status --wait 5m "$mnt" >/dev/null || exit 1

for change in "${changes[@]}"; do
  for write in "${!last_line[@]}"; do
    errors=$(grep -vE 'Host is down|Connection timed out' "$work/$change-$write" | sort -u)
    is "$errors$(tail -n 1 "$mnt/$change-$write/f" 2>&1)" "${last_line[$write]}" \
      "${write//_/ } follows a ${change//_/ } that timed out"
  done
done
finish
