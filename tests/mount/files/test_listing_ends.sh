#!/usr/bin/env bash
# Goal: a listing returns exactly the names that existed at its first read, however the reader adds and replaces names.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1
cat >"$work/lister.py" <<'END'
import os, subprocess, sys
quorumfs, directory, page = sys.argv[1], sys.argv[2], int(sys.argv[3])
os.chdir(directory)

def write(name, mode="w"):
    with open(name, mode) as file:
        file.write("x")

def put(name):
    subprocess.run([quorumfs, "put", "-q", name, "x"], check=True)

def rename_onto(name):
    write("temporary")
    os.rename("temporary", name)

old = [f"m{i:04}" for i in range(page + 20)]
for name in old:
    os.mknod(name)
linked = old[-17:-13]
for name in linked:
    os.link(name, "link")
    os.unlink("link")
for name in linked[2:]:  # The other two no longer have a second name.
    old.insert(0, "a" + name)
    os.link(name, old[0])
fd = os.open(".", os.O_RDONLY)
with os.scandir(fd) as entries:
    seen = [next(entries).name]
    for i, add in enumerate([write, put, rename_onto, os.mkdir, os.mkfifo, lambda name: write(name, "x"),
                             lambda name: os.link(old[-10], name), lambda name: os.symlink("x", name)]):
        add(f"z{i}")
    for name, replace in zip(old[-3:], [write, put, rename_onto]):
        replace(name)
    for name, replace in zip(linked, [put, rename_onto] * 2):
        replace(name)
    removals = [os.unlink, lambda name: (os.rename(name, name + "~"), os.unlink(name + "~")),
                lambda name: subprocess.run([quorumfs, "delete", "-q", name], check=True)]
    for i, name in enumerate(old[-9:-3] + old[-13:-10]):  # These names existed at the first read.
        removals[i % 3](name)
        [write, put, rename_onto][i // 3](name)
    os.unlink("z0")
    write("z0")
    for i in range(page + 1):  # The second page consists of new names only.
        os.mknod(f"{old[page - 1]}-{i}")
    seen += [entry.name for entry in entries]
print("wrong:", sorted(set(seen) ^ set(old))[:10], "repeated:", len(seen) - len(set(seen)))
print("missing:", len(old) + 8 + page + 1 - len(os.listdir(fd)))  # Python has rewound the directory.
END
page=512
! is_over_etcd || page=2048
python3 "$work/lister.py" "$QUORUMFS" "$mnt" $page >"$work/listed"
is "$(head -1 "$work/listed")" "wrong: [] repeated: 0" "a listing leaves out the names that are added meanwhile"
is "$(tail -1 "$work/listed")" "missing: 0" "after rewinddir, the listing has the new names"
finish
