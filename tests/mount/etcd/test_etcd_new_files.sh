#!/usr/bin/env bash
# Goal: a reader on another host waits for the first write of a `>` that creates a file, and for nothing else.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
a=$work/a b=$work/b

overwrite_wait=60s
start_etcd single && mount_host a && mount_host b && mount_host leased read_leases || exit 1
relay_points python3 "$top/tests/mount/etcd/new_files.py" "$a" "$b" 500
relay_points python3 "$top/tests/mount/etcd/new_files.py" "$a" "$work/leased" 50
for host in a b leased; do unmount_host $host; done

overwrite_wait=
mount_host a && mount_host b || exit 1
exec 8>"$a/by-name.lock" 7>"$a/by-descriptor.lock"
flock 8 && flock 7 || exit 1
flock -n -E 75 "$b/by-name.lock" true
is $? 75 "flock -n FILE skips a job that holds a new lock file on another host"
flock -n -E 75 9 9>"$b/by-descriptor.lock"
is $? 75 "so does flock -n 9"
exec 8>&- 7>&-

"$QUORUMFS" delete -q --timestamp $((1 << 62)) "$a/future" && : >"$a/future" || exit 1
passes "the wait is limited even if the file's timestamp lies in the future" timeout 60 cat "$b/future"
exec 8>"$a/abandoned"
kill_host a
passes "the wait ends without the writer's host" timeout 60 cat "$b/abandoned"
exec 8>&-
unmount_host b
finish
