#!/usr/bin/env bash
# Goal: the daemon can be paused for longer than the request timeout, as on a suspended machine. When it resumes, no
# node is suspected and no request fails.
. "$(dirname "$0")/../../lib/tap.sh"
timeout_s=10 # A node whose disk stalls for half of this time is suspected even without a pause.
! is_over_etcd || timeout_s=2
mount_store timeout=${timeout_s}s || exit 1
passes "the new store has no writes that are not yet durable" within 60 is_durable

cat >"$work/writer.py" <<'END'
import os, sys
path, stop, done, errors = sys.argv[1:]
n = 0
with open(done, "w", buffering=1) as done, open(errors, "w", buffering=1) as errors:
    while not os.path.exists(stop):
        n += 1
        try:
            with open(path, "w") as file:
                file.write(str(n))
            with open(path) as file:
                if file.read() != str(n):
                    errors.write(f"{n}: another value was read\n")
        except OSError as error:
            errors.write(f"{n}: {error}\n")
        done.write(f"{n}\n")
END
: >"$work/done"
python3 "$work/writer.py" "$mnt/key" "$work/stop" "$work/done" "$work/errors" &
writer=$!
rounds() { wc -l <"$work/done"; }
export before
made_progress() { [ "$(rounds)" -ge $((before + 20)) ]; }
for round in $(seq "$(scaled "${PAUSES:-2}")"); do
  before=$(rounds)
  passes "round $round: the writer makes progress before the pause" within 60 made_progress
  pause_daemon || not_ok "round $round: the daemon is paused"
  sleep $((2 * timeout_s)) # The pause lasts two request timeouts.
  kill -CONT "$daemon"
  before=$(rounds)
  passes "round $round: the writer makes progress after the pause" within 60 made_progress
done
: >"$work/stop"
wait "$writer"
is_empty "$(cat "$work/errors")" "no request fails because of a pause"
has_nodes "no node is suspected because of a pause" || finish
is "$(grep -vc '^quorumfs: \(quorum reached: the store accepts writes\|serving .*\)$' "$work/log")" 0 \
  "no node is suspected because of a pause"
is "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" 5 "all nodes are up and in sync after the pauses"
unmount_store
finish
