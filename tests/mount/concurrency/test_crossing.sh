#!/usr/bin/env bash
# Goal: a reader that runs concurrently with a writer sees only bytes that were written, and none older than the last
# completed write. The test combines every way of writing with every way of reading (crossing/crossing.h). To validate
# the test itself, it also runs on ext4 and tmpfs, as far as they give the same guarantees.
# ROUNDS is the number of files in the main run (default 80).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
rounds=$(scaled "${ROUNDS:-80}")
few=$(((rounds + 9) / 10))
lines=$(scaled 1000)
crossing=${QUORUMFS%/*}/tests/mount/concurrency/crossing/crossing

# crosses NAME DIRECTORY OPTIONS...
crosses() {
  local name=$1 dir=$2
  shift 2
  mkdir -p "$dir"
  if "$crossing" --seed "$SEED" "$@" "$dir" >"$work/result" 2>"$work/wrong"; then
    ok "$name: $(tail -n 1 "$work/result")"
  else
    not_ok "$name" "$(cat "$work/result" && head -c 20000 "$work/wrong")"
  fi
}

# Cached readers that keep their descriptor would delay an overwrite for the whole hold, so they take no part in the
# first run.
mount_store overwrite_wait=60s || exit 1
for pair in {replace,pieces}:open,stat-read,{direct,kept-direct}; do
  crosses "within the hold, readers get whole values during overwrites ($pair)" \
    "$mnt/crossed" --rounds $(((few + 1) / 2)) --long-hold --writer "${pair%:*}" --reader "${pair#*:}"
done
crosses "within the hold, a new file is never read empty" "$mnt/crossed" --rounds "$few" --long-hold --writer unlink
unmount_store
mount_store || exit 1

# Open a file with O_TRUNC and then seek to its end, as perl does for `>` followed by `seek`.
printf hello >"$mnt/truncated"
perl -e 'open(F, ">", $ARGV[0]) or die; seek(F, 0, 2); print F "abc"; close F' "$mnt/truncated"
is "$(od -An -c "$mnt/truncated" | tr -d ' ')" abc "a write after O_TRUNC and a seek to the end lands at offset 0"

crosses "a file opened during an unlink is read completely" "$mnt/crossed" --rounds "$few" --writer unlink --size 900
crosses "a concurrent truncate shows readers at most a zeroed end of a page" \
  "$mnt/crossed" --rounds "$few" --writer truncate

# The main run has few rounds in which a sequential reader outlives its value.
for writer in replace pieces any; do
  crosses "a sequential reader finishes a replaced value or follows the new one ($writer)" \
    "$mnt/crossed" --rounds "$few" --writer "$writer" --reader tail,tail,open --size 900 --quorumfs "$QUORUMFS"
done

# Three processes append lines concurrently, while four `tail -f` follow the file from its beginning.
: >"$mnt/log"
for i in 1 2 3 4; do
  tail -s 0.01 -n +1 -f "$mnt/log" >"$work/tail$i" &
  tails[i]=$!
done
append_lines() {
  local i
  for ((i = 0; i < lines; i++)); do echo "line $i of $1 ${filler:0:i%97}" >>"$mnt/log"; done
}
printf -v filler '%0100d' 7
for i in 1 2 3; do
  append_lines "$i" &
  writers[i]=$!
done
wait "${writers[@]}"
is "$(sort -u "$mnt/log" | grep -c '^line [0-9]* of [123] 0*$')" $((3 * lines)) \
  "three concurrent appenders lose no line"
tails_caught_up() {
  local i
  for i in 1 2 3 4; do [ "$(stat -c %s "$work/tail$i")" -ge "$(stat -c %s "$mnt/log")" ] || return 1; done
}
within 60 tails_caught_up
kill "${tails[@]}"
wait "${tails[@]}" 2>/dev/null
for i in 1 2 3 4; do
  cmp "$mnt/log" "$work/tail$i" >>"$work/differences" 2>&1
done
is_empty "$(cat "$work/differences")" "tail -f shows each concurrently appended line once"

crosses "every read method sees valid data during every write method" \
  "$mnt/crossed" --rounds "$rounds" --quorumfs "$QUORUMFS"

# Delay the daemon around its replies to open(2), and then around all requests and replies (lib/slowfuse.c).
unmount_store
preload slowfuse.so QFS_SLOW_ONE_IN='${ONE_IN-16}' QFS_SLOW_US=4000 QFS_SLOW_ANSWER='${ANSWER-0}'
ONE_IN=2 ANSWER=32 mount_store || exit 1
crosses "repeated truncation does not disturb readers when open replies are delayed" "$mnt/crossed" --rounds "$few" \
  --writer replace-rdwr --reader sendfile,kept,map-kept --size 20
unmount_store
mount_store || exit 1
crosses "readers see valid data when all FUSE requests are delayed" \
  "$mnt/crossed" --rounds $((3 * few)) --quorumfs "$QUORUMFS"

! is_over_etcd || finish # The remaining checks do not use the mount.
crosses "the checks also pass on the temporary directory's filesystem" "$work/ordinary" --rounds $((2 * few)) --ordinary
if [ "$(stat -f -c %T /dev/shm 2>/dev/null)" = tmpfs ] && shm=$(mktemp -d -p /dev/shm); then
  crosses "the checks also pass on tmpfs" "$shm" --rounds $((2 * few)) --ordinary
  rm -rf "$shm"
else
  skip "the checks also pass on tmpfs" "/dev/shm is not a usable tmpfs"
fi
finish
