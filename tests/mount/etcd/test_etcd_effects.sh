#!/usr/bin/env bash
# Goal: a change by another host has the same side effects as a system call on this one.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export QUORUMFS
start_etcd any || exit 1
mount_host a && mount_host b && mount_host c read_leases || exit 1
shows_effects() { # HOST WAY
  passes "host $1 shows the effects of another host's $2" \
    python3 "$top/tests/mount/commands/effects.py" "$work/model" "$work/$1" "$2" "$work/a"
  rm -r "$work/a/$2"-*
}
declare -A few_ways=([b]="system-call delete" [c]="put expiry")
for host in b c; do
  for way in $(sized "${few_ways[$host]}" "system-call put delete expiry"); do
    shows_effects $host "$way"
  done
  relay_points python3 "$top/tests/mount/commands/inotify.py" "$work/$host" "$work/a"
done

# ---- the times of a directory after a removal ----
old=1000000000
mtime_on() { stat -c %Y "$work/$1/times"; }
agrees_with_new_mount() { [ "$(mtime_on b) $(mtime_on c)" = "$(mtime_on new) $(mtime_on new)" ]; }
mkdir "$work/a/times" && touch "$work/a/times"/{1,2} && touch -d @$old "$work/a/times" || exit 1
is "$(mtime_on b) $(mtime_on c)" "$old $old" "other hosts show the mtime that was set"
rm "$work/a/times/1" && touch -d @$old "$work/a/times"
is "$(mtime_on b) $(mtime_on c)" "$old $old" "they show it if it is set again just after a removal"
mkdir "$work/a"/{same,other,chmod} && mount_host remover || exit 1
for is_paused in false true; do
  touch "$work/a"/{same,other,chmod}/f && touch -d @$old "$work/a"/{same,other,chmod} || exit 1
  rm "$work/remover"/{same,other,chmod}/f
  ! $is_paused || kill -STOP "${host_pid[remover]}"
  touch -d @$old "$work/b/same" && touch -d @$((old + 1)) "$work/b/other" && chmod u+r "$work/b/chmod"
  ! $is_paused || { sleep 1.2 && kill -CONT "${host_pid[remover]}"; } # Its times are due before it has any news.
  unmount_host remover && mount_host remover || exit 1
  is "$(stat -c %Y "$work/remover"/{same,other} | xargs)" "$old $((old + 1))" \
    "an mtime outlasts an earlier removal by another host (paused: $is_paused)"
  passes "a chmod does not hide that removal" test "$(stat -c %Y "$work/remover/chmod")" -gt $old
done
mount_host doomed && rm "$work/doomed/times/2" || exit 1
kill_host doomed
expire_host doomed && mount_host new || exit 1
within 30 agrees_with_new_mount
is $? 0 "all hosts agree on the mtime if a host dies just after a removal"
finish
