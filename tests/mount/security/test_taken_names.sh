#!/usr/bin/env bash
# Goal: creating a file gives no rights to another user's file that takes the name meanwhile, and it survives a
# concurrent command. The cases are in taken_names.py.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=120000
overwrite_wait=60s
export QUORUMFS
if [ "$(id -u)" -ne 0 ]; then
  skip "a new file gives no rights to another user's file" "needs root"
  finish
fi

run_cases() { relay_points python3 "$top/tests/mount/security/taken_names.py" "$1" "$mnt"; }
remount() { unmount_store && mount_store faults,allow_other; }

chmod 755 "$work"
mount_store faults,allow_other && mkdir -m 1777 "$mnt/sticky" || exit 1
for action in new-files sticky-bit commands before-timeouts; do run_cases $action; done
request_timeout_ms=1000 remount || exit 1
run_cases timeouts
remount || exit 1
run_cases after-timeouts
finish
