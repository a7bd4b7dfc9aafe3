#!/usr/bin/env bash
# Goal: `sync -f` syncs the store where the kernel passes it on, and no unmount depends on that sync.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "sync -f" && needs_linux 7.4 "sync -f" || finish
request_timeout_ms=500
syncs() { awk '/operations_total.*"sync"/ { print $2 }' "$mnt/.quorumfs/metrics"; }
begin_outage() { "$QUORUMFS" nodes "$mnt" 1 2 crash >/dev/null 2>&1; }

mount_store faults || exit 1
echo value >"$mnt/key"
before=$(syncs)
sync -f "$mnt/key"
is "$? $(syncs)" "0 $((before + 1))" "sync -f syncs the store"

exec 7<>"$mnt/key" # The daemon calls syncfs(2) only if a file may have a writable mapping.
begin_outage
fails_with 1 "error syncing" "sync -f fails during an outage" sync -f "$mnt/.quorumfs"
kill -TERM "$daemon"
reap "$daemon"
is $? 0 "SIGTERM during an outage reports no lost pages if there are none"
exec 7<&-

mount_store faults || exit 1
begin_outage
passes "an unmount during an outage succeeds" limited 60 "$QUORUMFS" umount "$mnt"
finish
