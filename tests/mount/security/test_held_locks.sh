#!/usr/bin/env bash
# Goal: a process that holds the kernel's lock of a directory or of .quorumfs/rpc delays no put, delete or expiry
# elsewhere.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

mkdir "$work/other"
mnt=$work/other store_options=store=$work/other-store mount_store || exit 1
other=$daemon
mount_store || exit 1
relay_points python3 "$(dirname "$0")/held_locks.py" "$QUORUMFS" "$mnt" "$work/other" "$other"
kill -CONT "$other"
unmount_store
mnt=$work/other daemon=$other unmount_store
finish
