#!/usr/bin/env bash
# Goal: a change of a file or its name times out, and a lookup then finds the old version. A program that keeps
# trying to write the name succeeds when the store works again, and its write stays (S66).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=1000
mount_store faults || exit 1

set_links() { for node in 1 2 3 4 5; do echo "$2" >"$mnt/.quorumfs/nodes/$node/$1"; done; } # FAULT VALUE

removal() { rm f; }
delete_command() { "$QUORUMFS" delete -q f; }
put_command() { "$QUORUMFS" put -q f $'put\n'; }
write_of_it() { echo late >f; }
rename_of_it() { mv f other; }
rename_over_it() { mv g f; }
changes=(removal delete_command put_command write_of_it rename_of_it rename_over_it)

overwrite() { echo new >f; }
append() { echo new >>f; }
truncation() { dd if=/dev/null of=f conv=fsync status=none; } # Only fsync reports that it could not be stored (S53).
overwrite_for_update() {
  perl -MFcntl -e 'sysopen F, "f", O_RDWR | O_CREAT | O_TRUNC and syswrite F, "new\n" or die "$!\n"'
}
declare -A last_line=([overwrite]=new [append]=new [truncation]='' [overwrite_for_update]=new)

# each_case COMMAND...: runs the command for each $change and $write of a $kind of file, whose directory is $case.
each_case() {
  local change write kind case
  for change in "${changes[@]}"; do
    for write in "${!last_line[@]}"; do
      for kind in file link; do case=$fault-$change-$write-$kind && "$@"; done
    done
  done
}
start_in_case() {
  (within 60 cd "$mnt/$case" && "$@") &
  jobs+=($!)
}
# in_each_case COMMAND...: runs the command in the directories of all cases at once.
in_each_case() {
  local jobs=()
  each_case start_in_case "$@"
  wait "${jobs[@]}"
}

make_directory() { within 60 mkdir -p "$mnt/$case" || exit 1; }
prepare() {
  echo old >f && echo other >g && { [ "$kind" = file ] || [ -e link ] || ln f link; } &&
    cat f g >/dev/null && ! test -e other
}
make_change() { "$change" 2>/dev/null; }
# This does not pause, so that a write falls between the return of the quorum and the end of the change.
keep_writing() {
  local deadline=$((SECONDS + 120))
  until "$write" || ((SECONDS > deadline)); do :; done 2>"$work/$case"
}

slow_links() {
  set_links delay 1500ms
  in_each_case make_change
  set_links delay 0
  in_each_case keep_writing
}
lost_quorum() {
  set_links drop 1
  in_each_case make_change
  for node in 1 2 3; do set_state "$node" crash; done
  in_each_case test -e f
  set_links drop 0
  set_links delay 100ms
  in_each_case keep_writing &
  local pending=($!)
  # If the nodes return together, the store accepts writes several round trips before the changes take effect.
  for node in 1 2 3; do
    set_state "$node" up 2>/dev/null & # This may time out, but the node still starts.
    pending+=($!)
  done
  wait "${pending[@]}"
  set_links delay 0
}

check() {
  local errors
  errors=$(grep -vE 'Host is down|Connection timed out' "$work/$case" | sort -u)
  is "$errors$(tail -n 1 "$mnt/$case/f" 2>&1)" "${last_line[$write]}" \
    "${write//_/ } follows a ${change//_/ } that timed out ($kind, ${fault//_/ })"
}

for fault in lost_quorum slow_links; do
  each_case make_directory
  in_each_case within 60 prepare
  within 60 is_durable
  "$fault"
  "$QUORUMFS" status --wait 5m "$mnt" >/dev/null || exit 1
  each_case check
done
finish
