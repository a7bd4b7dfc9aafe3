#!/usr/bin/env bash
# Goal: `>` defers its truncation for at most overwrite_wait, and other opens wait for it. The checks are in
# overwrite.py. They run with holds that outlast the test and with holds that expire at once, so that no result depends
# on speed.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

mount_store overwrite_wait=10m,noatime || exit 1
relay_points python3 "$top/tests/mount/files/overwrite.py" "$mnt" within_the_hold
unmount_store
mount_store overwrite_wait=1ms,noatime || exit 1
relay_points python3 "$top/tests/mount/files/overwrite.py" "$mnt" after_the_hold
unmount_store
mount_store overwrite_wait=10m,direct_reads || exit 1
relay_points python3 "$top/tests/mount/files/overwrite.py" "$mnt" direct_readers
unmount_store
mount_store overwrite_wait=25s || exit 1
relay_points python3 "$top/tests/mount/files/overwrite.py" "$mnt" lock_files
unmount_store
mount_store overwrite_wait=2s || exit 1
relay_points python3 "$top/tests/mount/files/overwrite.py" "$mnt" follower
finish
