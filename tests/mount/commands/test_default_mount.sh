#!/usr/bin/env bash
# Goal: every command that acts on a whole store finds the mount without a path. It never guesses among several stores,
# and a disruptive command names the store that it chose.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

# The test library uses $QUORUMFS for the program, so these commands remove or replace the variable.
program=$(readlink -f "$QUORUMFS")
other=$work/other
in_store=(env -u QUORUMFS -C "$mnt/dir" "$program")
outside=(env -u QUORUMFS -C / "$program")
by_variable=(env -C "$other" QUORUMFS="$mnt" "$program")
state_of() { cat "$1/.quorumfs/nodes/2/state"; } # MOUNTPOINT

mkdir "$other"
"$program" mount -q -o "store=$work/other-store,timeout=${request_timeout_ms}ms" "$other" || exit 1
mount_store faults || exit 1
mkdir "$mnt/dir"

# check_family DESCRIPTION PROGRAM...: checks that each command, run without a path, acts on the store at $mnt.
check_family() {
  local how=$1 watcher command said
  shift
  is "$("$@" status --json | jq -r .store)" "$store" "$how: status reports on the store"
  has "$(COLUMNS=500 "$@" top -n 1 -d 0.1s)" "$mnt" "$how: top shows the store"
  is "$("$@" scrub --json 2>&1 | jq -c '[.command, .lost_rows, .mountpoint]')" '["scrub",0,null]' "$how: scrub runs"

  limited 60 "$@" watch -n 1 >"$work/watched" &
  watcher=$!
  within 60 is_change_seen
  wait "$watcher"
  has "$(cat "$work/watched")" " marker" "$how: watch covers the whole store"
  rm "$work/watched" "$mnt/marker"

  is "$("$@" gc 2>&1 | sed -E '2s/[1-9][0-9]* tombstones?$/some/; 2q')" "quorumfs: gc: using the store mounted at $mnt
purged some" "$how: gc names the store and collects in it"
  echo precious >"$mnt/deleted" && rm "$mnt/deleted" && "$@" snapshot -q create named
  for command in "gc -q --history" "snapshot delete named" "config history=0" "config history_size=1M" \
    "config size=1G" "nodes 1 evict" "nodes 1 replace --force"; do
    # shellcheck disable=SC2086
    said=$("$@" $command 2>&1)
    is "$? $(grep -c "needs the path of the store" <<<"$said")" "2 1" "$how: $command needs its path"
  done
  fails_with 2 "is empty" "$how: gc --history refuses an empty path" "$@" gc --history ""
  passes "$how: the refused commands keep the trash" "$program" undelete "$mnt/deleted"
  passes "$how: they keep the snapshot too" "$program" snapshot delete named "$mnt"
  passes "$how: a dry run needs no path" "$@" gc --history --dry-run
  passes "$how: nor does a change that discards nothing" "$@" config history=2d
  is "$("$@" gc --json 2>&1 | jq -r .mountpoint)" "$mnt" "$how: gc --json names the store in its result"

  is "$("$@" nodes 2 crash 2>&1 >/dev/null) $(state_of "$mnt")" \
    "quorumfs: nodes: using the store mounted at $mnt crashed" "$how: nodes names the store and changes its node"
  is "$("$@" nodes --json 2>&1 | jq -r '.nodes[1].state')" crashed "$how: nodes lists the store's nodes"
  is "$("$@" nodes 9 down --json 2>&1 | jq -r '[has("code"), .mountpoint] | join(" ")')" "true $mnt" \
    "$how: a refused change names the store in its JSON error"
  set_state 2 up
  within 60 is_up 2

  is "$("$@" partition 1 2 3 4 '|' 5 2>&1 >/dev/null)" "quorumfs: partition: using the store mounted at $mnt" \
    "$how: partition names the store"
  is "$("$@" partition 2>&1)" "1 2 3 4 | 5" "$how: partition shows the groups"
  "$@" partition heal 2>/dev/null
  is "$(cat "$mnt/.quorumfs/partition")" "1 2 3 4 5" "$how: partition heals"
  within 60 is_healthy
}
is_change_seen() { echo x >"$mnt/marker" && [ -s "$work/watched" ]; }
is_healthy() { "$program" status "$mnt" >/dev/null; }

check_family "inside the mount" "${in_store[@]}"
check_family "with \$QUORUMFS, inside another store" "${by_variable[@]}"
is "$("$program" gc --history "$mnt" 2>&1 | grep -v discarding)" \
  "deleted all automatic snapshots; kept 0 named snapshots" "with a path, gc announces no store"

for command in gc "nodes 2 crash" "partition heal" "config history=0" umount \
  config scrub watch nodes partition top status; do
  case $command in status) expected=3 ;; *) expected=2 ;; esac
  # shellcheck disable=SC2086
  said=$(limited 60 "${outside[@]}" $command 2>&1)
  is "$? $(grep -F "several stores are mounted" <<<"$said" | grep -F "$mnt" | grep -cF "$other")" "$expected 1" \
    "with two stores, $command lists both and fails"
  # shellcheck disable=SC2086
  fails_with $expected "\$QUORUMFS is set to $work/none, but no store is mounted there" \
    "$command does not fall back from a stale \$QUORUMFS" env -C "$other" QUORUMFS="$work/none" "$program" $command
done
ln -s "$mnt" "$work/link"
is "$(QUORUMFS=$work/link "$program" status --json | jq -r .store)" "$store" \
  "\$QUORUMFS may be a symbolic link to the mount point"
ln -s "$mnt/dir" "$other/link"
is "$(env -u QUORUMFS -C "$other/link" PWD="$other/link" "$program" status --json | jq -r .store)" "$store" \
  "a working directory that was entered through a link in another store selects its own store"
rm "$other/link"

for command in "gc --history typo" "config typo history=0" "nodes typo 2 down" "partition typo heal" \
  "scrub typo" "scrub --quick typo" "top -n 1 typo" "status typo"; do
  case $command in status*) expected=3 ;; *) expected=2 ;; esac
  # shellcheck disable=SC2086
  fails_with $expected "the path 'typo' does not exist" "inside a mount, '$command' refuses the missing path" \
    "${in_store[@]}" $command
done
fails_with 2 "did you mean '--history'?" "'gc history' suggests the option" "${in_store[@]}" gc history
fails_with 2 "did you mean 'N down'?" "'nodes down' suggests a node number" "${in_store[@]}" nodes down
fails_with 2 "did you mean 'history=VALUE'?" "'config histroy' suggests the setting" "${in_store[@]}" config histroy
fails_with 2 "did you mean 'heal'?" "outside a mount, 'partition hael' suggests heal" "${outside[@]}" partition hael
passes "an existing path below the mount point selects the store" "${outside[@]}" gc "$mnt/dir"

for node in 1 2 3 4 5; do "$program" nodes "$mnt" $node crash; done
said=$("${outside[@]}" status "$mnt/unknown")
is "$? ${said%%:*}" "2 CANNOT WRITE" "without a quorum, status accepts a path that cannot be looked up"
fails_with 1 \
  "cannot check that the path" "without a quorum, config refuses a change through a path that cannot be looked up" \
  "${outside[@]}" config "$mnt/unknown" history=0
for node in 1 2 3 4 5; do "$program" nodes "$mnt" $node up; done
within 60 is_healthy
is "$(state_of "$mnt") $(state_of "$other")" "up up" "the refused commands change no store"

has "$(env -u QUORUMFS -C "$other" "$program" umount 2>&1)" "umount: using the store mounted at $other" \
  "umount names the store"
passes "umount unmounts only the store that contains the working directory" \
  test ! -e "$other/.quorumfs" -a -e "$mnt/.quorumfs"

# The remaining checks need a mount table without the stores of other tests and users. Detaching those is harmless only
# in this test's own namespace, and only if the change does not propagate.
needs_root "commands use the only mounted store" || finish
if [ -z "${IN_NAMESPACE-}" ] || findmnt -no PROPAGATION | grep -q shared; then
  skip "commands use the only mounted store" "needs a private mount namespace"
  finish
fi
findmnt -lno TARGET -t fuse.quorumfs | grep -vxF "$mnt" | xargs -r -d '\n' umount -lc
check_family "with a single mount" "${outside[@]}"
has "$("${outside[@]}" umount 2>&1)" "umount: using the store mounted at $mnt" "umount chooses the only mount"
fails_with 2 "no quorumfs store is mounted" "gc fails if nothing is mounted" "${outside[@]}" gc
fails_with 2 "belongs to another quorumfs command" "gc does not choose the temporary store of another command" \
  "$program" with "${outside[@]}" gc
passes "gc uses the temporary store of its own 'quorumfs with'" "$program" with "$program" gc
finish
