#!/usr/bin/env bash
# Goal: large values in a store in etcd have the correct content on every host, and leave no garbage behind.
# KILLED_MIB=1024 sets the size of the value whose writer is killed halfway.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"

start_etcd any || exit 1
options=gc_delay=3s,history=0
a=$work/a b=$work/b MIB=$((1 << 20))
count_keys() { etcd_ctl get --prefix --keys-only "/quorumfs/$1/" | grep -c .; }
eventually() { within 120 "${@:2}"; is $? 0 "$1"; } # NAME COMMAND...
has_objects() { [ "$(count_objects)" -eq "$1" ]; }
has_more_objects() { [ "$(count_objects)" -gt "$1" ]; }
has_no_keys() { [ "$(count_keys "$1")" -eq 0 ]; }
random_bytes 8M >"$work/8"

# ---- without an object store ----
mount_host a $options || exit 1
passes "a file of 8 MiB is stored without an object store" cp "$work/8" "$a/in-etcd"
fails_with 1 "File too large" "a file cannot grow beyond 8 MiB without an object store" \
  dd if="$work/8" of="$a/in-etcd" bs=1M count=1 oflag=append conv=notrunc status=none
eventually "without an object store, blobs are stored in etcd" not has_no_keys data/p
unmount_host a

start_s3 && mount_host b $options && mount_host a $options || exit 1
passes "blobs in etcd stay readable after a bucket is added" cmp "$work/8" "$b/in-etcd"
rm "$b/in-etcd"
empty=$(count_objects)

# ---- two hosts take turns writing near the boundaries of regions ----
cat >"$work/borders.py" <<'END'
import ctypes, os, random, sys
REGION, NEAR = 16 << 20, 300000
draw = random.Random(int(os.environ["SEED"]))
punch = ctypes.CDLL(None).fallocate
model, *hosts = (os.open(path, os.O_RDWR | os.O_CREAT) for path in sys.argv[1:])
borders = [REGION, 2 * REGION, 200 * REGION]
def place():
    return draw.choice(borders) + draw.choice([0, draw.randrange(-NEAR, NEAR)])
for turn in range(40):
    at, other, data, roll = place(), place(), draw.randbytes(draw.randrange(1, NEAR)), draw.random()
    for fd in model, hosts[turn % 2]:
        if roll < 0.7:
            assert os.pwrite(fd, data, at) == len(data)
        elif roll < 0.85:
            os.ftruncate(fd, at)
        else:
            assert punch(fd, 3, ctypes.c_int64(min(at, other)), ctypes.c_int64(abs(at - other) + 1)) == 0
    reader = hosts[1 - turn % 2]
    for start in (border - NEAR for border in borders):
        expected = os.pread(model, 3 * NEAR, start)
        assert os.pread(reader, 3 * NEAR, start) == expected, turn
        first = start + len(expected) - len(expected.lstrip(b"\0"))
        if first < start + len(expected):
            assert start - 65536 <= os.lseek(reader, start - REGION // 2, os.SEEK_DATA) <= first, turn
            assert start + 4 * NEAR > os.lseek(reader, first, os.SEEK_HOLE) > first, turn
END
passes "writes, holes and truncations across region boundaries are visible on the other host" \
  python3 "$work/borders.py" "$work/model" "$a/borders" "$b/borders"
rm "$a/borders" "$work/model"
eventually "the blobs of deleted values are removed from the bucket" has_objects "$empty"
eventually "the blobs of deleted values are removed from etcd" has_no_keys data/p

# ---- cp inside the mount ----
head -c $((4 * MIB + 1000)) "$work/8" >"$work/4" && dd if="$work/4" of="$a/source" bs=1M status=none
echo old >"$b/copy"
before=$(host_status b .bucket_requests)
cp "$b/source" "$b/copy"
cost=$(($(host_status b .bucket_requests) - before))
passes "cp inside the mount copies a large value" cmp "$work/4" "$a/copy"
# Four reads and four writes are needed, and the garbage collector may add a few requests.
passes "cp of 4 MiB inside the mount takes at most 32 requests to the bucket" test "$cost" -le 32
rm "$a/source" "$a/copy"
eventually "the blobs of the copy are removed from the bucket" has_objects "$empty"

# ---- a writer dies ----
echo old >"$a/big"
half=$((${KILLED_MIB:-16} / 2))
mkfifo "$work/input"
"$QUORUMFS" put "$a/big" - <"$work/input" 2>/dev/null &
exec 5>"$work/input"
for ((i = 0; i < half; i += 8)); do cat "$work/8"; done >&5
eventually "an unfinished large put uploads blobs to the bucket" has_more_objects $((empty + half / 2))
is "$(cat "$b/big")" old "another host reads the old value during an unfinished put"
kill_host a
expire_host a || exit 1
killed_ms=$(now_ms)
exec 5>&-
wait $!
# The status is 1 if the put was still sending its value, and 4 if it only had to ask for the commit.
has "|1|4|" "|$?|" "the put fails when its host is killed"
is "$(cat "$b/big")" old "the old value survives the interrupted put"
eventually "the other host collects the blobs of the interrupted put" has_objects "$empty"
diag "$half MiB were gone $(($(now_ms) - killed_ms)) ms after the kill"
eventually "the other host collects the blob index of the interrupted put" has_no_keys data/r
fusermount3 -uz "$a"
mount_host a $options || exit 1

# ---- a slow reader ----
"$QUORUMFS" put "$a/big" - <"$work/8" >/dev/null
exec 5<"$b/big"
head -c $MIB <&5 >"$work/read"
"$QUORUMFS" put "$a/big" new >/dev/null
eventually "a reader pins the version that another host replaces" not has_no_keys fs/h/pin
"$QUORUMFS" gc "$a" >/dev/null
cat <&5 >>"$work/read"
exec 5<&-
passes "the reader finishes the pinned version after gc" cmp "$work/8" "$work/read"
is "$(cat "$b/big")" new "the next reader gets the new value"
eventually "the blobs of the pinned version are removed after the reader closes it" has_objects "$empty"

# ---- damage ----
head -c 200000 "$work/8" | "$QUORUMFS" put "$a/corrupt" - >/dev/null
piece=$(find_objects -size +100k)
printf rottenrotten | dd of="$piece" bs=1 seek=70000 conv=notrunc status=none
fails_with 1 "Input/output error" "reading a corrupt blob fails with EIO" cp "$b/corrupt" /dev/null
has "$(cat "$b/.quorumfs/last-error")" "is corrupt" "last-error reports the corrupt blob"
remove_object "$piece"
fails_with 1 "Input/output error" "reading a missing blob fails with EIO" cp "$b/corrupt" /dev/null
has "$(cat "$b/.quorumfs/last-error")" "is missing" "last-error reports the missing blob"
has "$("$QUORUMFS" status "$b")" "DEGRADED: records or parts of large files were found missing" \
  "status reports the missing blob"
echo fine >"$b/corrupt"
is "$(cat "$a/corrupt")" fine "a value with a missing blob can be overwritten"
unmount_host a
unmount_host b
finish
