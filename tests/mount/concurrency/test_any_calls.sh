#!/usr/bin/env bash
# Goal: no sequence of calls, including `quorumfs put` and `delete`, crashes the daemon, hangs, or returns an error that
# no race explains. No sequence leaves a cache inconsistent with the store.
# ROUNDS is the number of rounds of 800 calls (default 60).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
rounds=$(scaled "${ROUNDS:-60}")
mount_store || exit 1

limited "$HANG_SECONDS" python3 "$(dirname "$0")/any_calls.py" "$mnt" "$rounds" "$SEED" \
  "$work/view" >"$work/result" 2>&1
is $? 0 "$(tail -n 1 "$work/result") random calls complete without a crash or hang"
is_empty "$(head -n -1 "$work/result")" "the random calls return only errors that races explain"
# An open can find a new file before the mount has processed the end of the put that created it.
is_empty "$(set -o pipefail &&
  CALLS="do_open do_open do_put do_unlink" python3 "$(dirname "$0")/any_calls.py" "$mnt" $((rounds / 2 + 1)) \
  "$SEED" "$work/more" 2>&1 |
  head -n -1)" "a file that is opened while a put creates it keeps its attributes"
cat "$work/more" >>"$work/view"
is_empty "$(ls -lR "$mnt" 2>&1 >/dev/null)" "all files can be listed after the random calls"
unmount_store && mount_store || exit 1
is_empty "$(set -o pipefail && python3 "$(dirname "$0")/any_calls.py" "$mnt" | diff "$work/view" -)" \
  "the tree is the same after a remount"
finish
