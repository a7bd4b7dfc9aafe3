#!/usr/bin/env bash
# Goal: a write to an open file never fails because the file has lost its name, by expiry or otherwise.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single && mount_host a overwrite_wait=60s && mount_host b || exit 1

for how in expiry removal local-removal; do
  passes "an open file stays writable after its $how and a refused deadline" \
    python3 "$top/tests/mount/etcd/expired_writer.py" "$how" "$work"/{a,b}
done

# The restart ends the watch of the paused host, and the compaction keeps it from learning the last version.
head -c 5000 /dev/zero >"$work/b/missed"
mkfifo "$work/resume"
(exec >"$work/a/missed" && : >"$work/opened" && read -r <"$work/resume" && echo new) &
writer=$!
within 60 test -e "$work/opened" && daemon=${host_pid[a]} pause_daemon && restart_member 1 || exit 1
within 60 rm -f "$work/b/missed" || exit 1
etcd_ctl compact "$(etcd_ctl put /other x -w json | jq .header.revision)" >/dev/null
kill -CONT "${host_pid[a]}"
within 60 touch "$work/a/resumed" || exit 1
echo >"$work/resume"
wait "$writer"
is $? 0 "a pending truncation needs no old value, even if the host has missed the removal"
is "$(ls "$work/b")" resumed "and the write does not bring the name back"
unmount_host a
unmount_host b
finish
