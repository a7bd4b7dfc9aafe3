#!/usr/bin/env bash
# Goal: a change by another host has the same side effects as a system call on this one.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export QUORUMFS
start_etcd || exit 1
mount_host a && mount_host b && mount_host c read_leases || exit 1
for host in b c; do
  for way in system-call put delete expiry; do
    passes "host $host shows the effects of another host's $way" \
      python3 "$top/tests/mount/commands/effects.py" "$work/model" "$work/$host" $way "$work/a"
    rm -r "$work/a/$way"-*
  done
  relay_points python3 "$top/tests/mount/commands/inotify.py" "$work/$host" "$work/a"
done
finish
