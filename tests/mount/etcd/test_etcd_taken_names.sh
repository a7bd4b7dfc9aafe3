#!/usr/bin/env bash
# Goal: creating a file gives no rights to a file that another user creates on another host meanwhile. The cases are
# in security/taken_names.py.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
overwrite_wait=60s
export QUORUMFS
if [ "$(id -u)" -ne 0 ]; then
  skip "a new file gives no rights to another user's file" "needs root"
  finish
fi

chmod 755 "$work"
start_etcd single && mount_host a allow_other && mount_host b allow_other && mkdir -m 1777 "$work/a/sticky" || exit 1
for action in new-files sticky-bit; do
  relay_points python3 "$top/tests/mount/security/taken_names.py" $action "$work/a" "$work/b"
done
unmount_host a
unmount_host b
finish
