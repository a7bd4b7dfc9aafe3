#!/usr/bin/env bash
# Goal: random file operations give the same attributes and bytes as an in-memory model. This holds for concurrent
# programs, for root and an ordinary user, across remounts, and while nodes fail and return.
# EXERCISE_SEEDS is the number of seeds of each kind (default 2), with 1,000 operations each. SEED is the first seed.
. "$(dirname "$0")/../../lib/tap.sh"
seeds=${EXERCISE_SEEDS:-$(sized 1 2)}
seed=$SEED
exercise=${QUORUMFS%/*}/tests/mount/files/exercise/exercise
chmod 755 "$work"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1

# report NAME: reports the result of the run whose output is in $work/NAME.
report() {
  if grep -q 'no difference$' "$work/$1"; then
    ok "random operations match the model ($1): $(tail -n 1 "$work/$1")"
  else
    not_ok "random operations match the model ($1): $(grep -a '^DIFFERENCE' "$work/$1" | cat -v)" "$(cat -v "$work/$1")"
  fi
}
run() { # NAME ARGUMENTS...
  local name=$1
  shift
  mkdir -p "$mnt/$name"
  "$exercise" --operations "$(scaled 1000)" "$@" "$mnt/$name" >"$work/$name" 2>&1
}

# Test files of a few chunks, files of a few pages and large files. The last run is made by an ordinary user.
run chunks --seed "$seed" --seeds "$seeds" &
run pages --seed $((seed + 1000)) --seeds "$seeds" --size 30000 &
run long --seed $((seed + 2000)) --seeds $(((seeds + 3) / 4)) --size 3000000 &
mkdir "$mnt/user"
if [ "$(id -u)" -eq 0 ]; then
  cp "$exercise" "$work/exercise"
  chown 65534:65534 "$mnt/user"
  setpriv --reuid 65534 --regid 65534 --clear-groups "$work/exercise" --operations "$(scaled 1000)" \
    --seed $((seed + 3000)) --seeds "$seeds" "$mnt/user" >"$work/user" 2>&1 &
fi
for job in $(jobs -p); do [ "$job" = "$watchdog" ] || [ "$job" = "$daemon" ] || wait "$job"; done
for name in chunks pages long; do report "$name"; done
if [ "$(id -u)" -eq 0 ]; then
  report user
else
  skip "random operations as another user" "only root can switch users"
fi

# Each remount starts a new daemon. Its PID is recorded, so that the exit trap can stop it.
cat >"$work/remount" <<END
#!/usr/bin/env bash
"$QUORUMFS" umount "$mnt" && "$QUORUMFS" mount -o "${store_options:-store=$store}",timeout=30000ms "$mnt" >/dev/null ||
  exit 1
sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' "$mnt/.quorumfs/status.json" >>"$work/pids"
END
chmod 755 "$work/remount"
# Replay the seeds that have found bugs, with their file sizes.
while read -r known size; do
  run "known-$known" --seed "$known" --size "$size"
  report "known-$known"
done <<END
410107 400000
1050880027 30000
327943401 400000
311852752 400000
END

run mounts --seed $((seed + 4000)) --seeds $(((seeds + 1) / 2)) --remount "$work/remount"
report mounts

has_nodes "random operations match the model while nodes fail and return" || finish
run faults --seed $((seed + 5000)) --seeds "$seeds" --faults "$mnt"
report faults
within 30 is_durable
agreement 3 "all replicas have the same rows"
finish
