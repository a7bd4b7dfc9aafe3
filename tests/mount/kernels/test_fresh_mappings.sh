#!/usr/bin/env bash
# Goal: LMDB's tools read a database, and a program maps a file that cp has just written. Before Linux 6.6, a reader
# that bypasses the page cache cannot be mapped with MAP_SHARED, so such writers must not cause these readers.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1

# The same process copies and maps, because a slow start of another one would hide the fault.
random_bytes 100000 >"$work/data"
passes "a file can be mapped just after cp" python3 - "$work/data" "$mnt/copy" <<'END'
import mmap, subprocess, sys
subprocess.run(["cp", *sys.argv[1:]], check=True)
with open(sys.argv[2], "rb") as copy:
    assert mmap.mmap(copy.fileno(), 0, prot=mmap.PROT_READ)[:] == open(sys.argv[1], "rb").read()
END

mkdir "$mnt/db" "$work/backup"
printf 'first\n1\n' | mdb_load -T "$mnt/db"
has "$(mdb_stat "$mnt/db" 2>&1)" "Entries: 1" "mdb_stat reads a database just after a commit"
cp -r "$mnt/db" "$mnt/db-copy"
has "$(mdb_stat "$mnt/db-copy" 2>&1)" "Entries: 1" "mdb_stat reads a database just after cp"

# LMDB opens the file a second time, write-only, for its metadata.
mkfifo "$work/input"
mdb_load -T "$mnt/db" <"$work/input" &
loader=$!
exec {input}>"$work/input"
has_opened_twice() { [ "$(readlink "/proc/$loader"/fd/* | grep -c data.mdb)" -eq 2 ]; }
within 60 has_opened_twice || not_ok "a writer has the database open"
# Without -c, the copy would wait for the end of the writer's transaction.
passes "mdb_copy copies a database beside its writer" mdb_copy -c "$mnt/db" "$work/backup"
printf 'second\n2\n' >&"$input"
exec {input}>&-
wait $loader
has "$(mdb_stat "$mnt/db" 2>&1)" "Entries: 2" "a reader sees the writer's commit"
finish
