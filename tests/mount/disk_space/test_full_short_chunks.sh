#!/usr/bin/env bash
# Goal: chunks of less than 4 KiB fill a disk as safely as others. They begin in slots of the chunk file and go into
# their rows once space is short. Every closed file survives a crash, and deleting the files frees their space.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_disks 3 72m
options+=,nodes=3
mount_store "$options" || exit 1

# sparse_files write COUNT: adds files until there are COUNT or the disks are full, and prints how many are complete.
# sparse_files check COUNT: fails unless the first COUNT files are intact.
sparse_files() {
  python3 - "$mnt" "$@" <<'PY'
import errno, glob, os, random, sys

os.chdir(sys.argv[1])


def pieces(number):
    generator = random.Random(number)
    return [(index << 16, generator.randbytes(generator.choice((1, 2000, 4095, 4095)))) for index in range(200)]


if sys.argv[2] == "check":
    for number in range(int(sys.argv[3])):
        with open(f"f{number}", "rb") as file:
            for offset, data in pieces(number):
                assert os.pread(file.fileno(), len(data), offset) == data, (number, offset)
    sys.exit()
for number in range(len(glob.glob("f[0-9]*")), int(sys.argv[3])):
    try:
        with open(f"f{number}", "wb") as file:
            for offset, data in pieces(number):
                os.pwrite(file.fileno(), data, offset)
    except OSError as error:
        print(number)
        sys.exit(0 if error.errno == errno.ENOSPC else str(error))
print(sys.argv[3])
PY
}
# With less than 64 MiB free, a replica has no write buffer. The filler shortens the slow phase that follows.
count=$(sparse_files write 20) && random_bytes 45000000 >"$mnt/filler" && count=$(sparse_files write 1000)
is "$?" 0 "short chunks are written until ENOSPC"
passes "some of them have filled the disks ($count files)" test "$count" -gt 20 -a "$count" -lt 1000
kill_daemon
mount_store "$options" || exit 1
passes "every closed file is intact after a crash" sparse_files check "$count"
passes "the files can be deleted" limited 60 rm "$mnt"/f*
random_bytes 40000000 >"$work/film"
passes "their space is available again" within 60 cp "$work/film" "$mnt/film"
unmount_store
release_disks
finish
