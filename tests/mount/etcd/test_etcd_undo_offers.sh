#!/usr/bin/env bash
# Goal: undo asks over etcd as it does on one machine, and only a revision answers a time.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/mount/history/undo_offers.sh"
request_timeout_ms=30000
start_etcd single && mount_host a overwrite_wait=60s,read_leases && cd "$work/a" || exit 1
check_renames
check_replaced_directories
check_links "$work"
check_second_of_a_change

echo good | tee appended lost replaced >target && ln -s target pointer && ln -s lost to-lost
ln -s replaced to-replaced
time=$(quiet_time) && echo bad | tee -a appended lost >>pointer && rm lost && echo bad >replaced
next_second && next_second
offer_gives target good "the offers for a link include the revision before an append" 0 restore --at "$time" pointer
offer_gives lost good "also if the target was then removed" 0 undelete --at "$time" to-lost
is "$(q get --json --at "$time" to-replaced 2>&1 | jq '.choices | length')" 1 "a kept version is offered only once"
time=$(q log --json appended | jq -r '.versions[0].time')
offer_gives appended good "so do those for the second of that append" 1 restore --at "$time" appended
echo good >edited && printf oops 1<>edited
fails_with 1 "quorumfs get --at 1m edited" "previous points to the revisions" q restore --at previous edited
has "$(q log edited 2>&1)" "quorumfs get --at 1m edited" "so does log"
fails_with 1 "quorumfs get --at 1m unknown" "also for a name without versions" q log unknown

mkdir app staged removed && echo good | tee app/conf removed/f shared >value && echo bad >staged/conf && ln shared alias
time=$(quiet_time) && mv app retired && mv staged app && rm -r removed && echo bad >value && echo bad >>shared
q restore -q --at "$time" app/conf
is "$? $(cat app/conf) $(q get --at previous app/conf 2>/dev/null)" "0 good bad" \
  "a time restores from its revision, and the trash keeps the replaced file"
q restore -q --at "$time" removed/f
is "$? $(cat removed/f)" "0 good" "a file returns with its parent"
rm -r removed && q restore -q --at "$time" removed
is "$? $(cat removed/f)" "0 good" "a deleted tree returns from a revision"
offer_gives shared good "the offer for a hard link names the revision" 0 restore --at "$time" shared
printf '%-31d\n' 7200 >"$work/clock"
QFS_CLOCK="$work/clock" LD_PRELOAD="$(dirname "$QUORUMFS")/tests/lib/clockjump.so" \
  "$QUORUMFS" get --at 1h value &>"$work/said"
has "$(<"$work/said")" "not certain" "an age does not follow the caller's fast clock"

etcd_ctl compact "$(etcd_ctl put /unrelated x -w json | jq .header.revision)" >/dev/null
offer_gives value good "after compaction, a time offers the kept versions" 1 restore --at "$time" value

q config -q "$work/a" history=0 && time=$(quiet_time) && echo only >value
fails_with 1 "cannot keep the current file" "a revision does not replace the only copy" q restore --at "$time" value
is "$(cat value)" only "which is unchanged"
cd / && unmount_host a
finish
