#!/usr/bin/env bash
# Goal: if two hosts compete for a database of SQLite or LMDB, no commit is lost. The checks are in databases.py.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
needs_linux 6.6 "shared mappings over etcd" || finish
request_timeout_ms=30000
start_etcd single && mount_host a && mount_host b || exit 1
ulimit -c 0
relay_points python3 "$top/tests/mount/etcd/databases.py" "$work/a" "$work/b"
finish
