#!/usr/bin/env bash
# Goal: no order of calls, among them `quorumfs put` and `delete`, ends the daemon, hangs, or gives an error that no race explains;
# and none leaves something in a cache that the store does not have.
# ANY_SECONDS=600: so long (15).
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
seconds=${ANY_SECONDS:-15} seed=${SEED:-$RANDOM}
mount_store || exit 1
diag "seed $seed"

limited $((seconds + 200)) python3 "$(dirname "$0")/any_calls.py" "$mnt" "$seconds" "$seed" "$work/view" >"$work/result" 2>&1
is $? 0 "$(tail -n 1 "$work/result") calls were answered"
is "$(head -n -1 "$work/result")" "" "with no error but those of races"
is "$(ls -lR "$mnt" 2>&1 >/dev/null)" "" "and all that is left can be listed"
unmount_store && mount_store || exit 1
is "$(python3 "$(dirname "$0")/any_calls.py" "$mnt" | diff "$work/view" -)" "" "a new mount shows what the old one showed"
finish
