#!/usr/bin/env bash
# Goal: a directory is renamed atomically with all its content, even across kill -9 and with concurrent writers in it.
# Two names can be exchanged, and invalid renames fail as rename(2) specifies.
. "$(dirname "$0")/../../lib/tap.sh"
# The long timeout tolerates nodes that are slow under load, which is not the subject of this test.
request_timeout_ms=30000
mount_store || exit 1

rename2() { python3 - "$@" <<'END'
import ctypes, errno, os, sys
libc = ctypes.CDLL(None, use_errno=True)
flags = {"noreplace": 1, "exchange": 2, "whiteout": 4, "whiteout-noreplace": 5, "none": 0}[sys.argv[1]]
if libc.renameat2(-100, sys.argv[2].encode(), -100, sys.argv[3].encode(), flags) != 0:
    sys.exit(errno.errorcode[ctypes.get_errno()])
END
}
tree_of() {
  (cd "$1" && find . -printf '%p %y %m %T@ %l\n' | sort && find . -type f -print0 | sort -z | xargs -0 cat) | cksum
}

# Create a tree with every kind of file.
mkdir -p "$mnt/a/sub/deep" "$mnt/a/empty"
for i in 1 2 3 4 5 6 7 8; do echo "value $i" >"$mnt/a/sub/f$i"; done
random_bytes 300000 >"$mnt/a/sub/deep/big"
ln -s ../target "$mnt/a/link"
mkfifo "$mnt/a/pipe"
chmod 640 "$mnt/a/sub/f3"
touch -d '2001-02-03 04:05:06' "$mnt/a/sub/f4"
before=$(tree_of "$mnt/a")
passes "a tree is renamed" rename2 none "$mnt/a" "$mnt/b"
is "$(tree_of "$mnt/b")" "$before" "the renamed tree has all its content"
passes "the old name of the renamed tree is gone" not test -e "$mnt/a"
is "$(cat "$mnt/a/sub/f1" 2>&1)" "cat: $mnt/a/sub/f1: No such file or directory" \
  "no file is reachable under the old name of the tree"
mkdir "$mnt/a"
is_empty "$(ls -A "$mnt/a")" "a new directory of the old name is empty"
passes "a tree is renamed over an empty directory" rename2 none "$mnt/b" "$mnt/a"
is "$(tree_of "$mnt/a")" "$before" "the tree is complete after it replaced the empty directory"

mkdir -p "$mnt/full/x"
is "$(rename2 none "$mnt/a" "$mnt/full" 2>&1)" ENOTEMPTY "a rename over a non-empty directory fails"
is "$(rename2 none "$mnt/a" "$mnt/a/sub/in" 2>&1)" EINVAL "a directory cannot be moved into itself"
is "$(rename2 none "$mnt/a/sub" "$mnt/a" 2>&1)" ENOTEMPTY "a directory cannot be renamed over its parent"
echo v >"$mnt/file"
is "$(rename2 none "$mnt/a" "$mnt/file" 2>&1)" ENOTDIR "a directory cannot be renamed over a file"
is "$(rename2 none "$mnt/file" "$mnt/a" 2>&1)" EISDIR "a file cannot be renamed over a directory"
is "$(rename2 noreplace "$mnt/full" "$mnt/a" 2>&1)" EEXIST "RENAME_NOREPLACE fails if the target exists"
is "$(tree_of "$mnt/a")" "$before" "the failed renames leave the tree unchanged"

# Test RENAME_EXCHANGE.
echo one >"$mnt/one" && echo two >"$mnt/two"
passes "RENAME_EXCHANGE swaps two files" rename2 exchange "$mnt/one" "$mnt/two"
is "$(cat "$mnt/one" "$mnt/two" | xargs)" "two one" "each exchanged file has the other's content"
passes "RENAME_EXCHANGE swaps two trees" rename2 exchange "$mnt/a" "$mnt/full"
is "$(tree_of "$mnt/full")" "$before" "the first exchanged tree is complete under the second name"
is "$(ls "$mnt/a")" x "the second exchanged tree is under the first name"
passes "RENAME_EXCHANGE swaps a file and a tree" rename2 exchange "$mnt/one" "$mnt/full"
is "$(tree_of "$mnt/one") $(cat "$mnt/full")" "$before two" "the exchanged file and tree keep their content"
is "$(rename2 exchange "$mnt/one" "$mnt/nowhere" 2>&1)" ENOENT "RENAME_EXCHANGE fails if the target is missing"
is "$(rename2 exchange "$mnt/one" "$mnt/one/sub" 2>&1)" EINVAL "a directory cannot be exchanged with its subdirectory"

mkdir "$mnt/left" "$mnt/right"
echo linked >"$mnt/other" && ln "$mnt/other" "$mnt/left/same" && echo plain >"$mnt/right/same"
cat "$mnt/left/same" "$mnt/right/same" >/dev/null
passes "RENAME_EXCHANGE swaps trees that have a hard link and a plain file of the same name" \
  rename2 exchange "$mnt/left" "$mnt/right"
rm "$mnt/right/same"
is "$(stat -c %h "$mnt/other") $(cat "$mnt/other" "$mnt/left/same" | xargs)" "1 linked plain" \
  "the hard link and the plain file keep their identities after the exchange"

# RENAME_WHITEOUT leaves a whiteout at the old name.
mkdir "$mnt/layer" "$mnt/layer/dir" && echo v >"$mnt/layer/file" && echo in >"$mnt/layer/dir/in" &&
  echo old >"$mnt/layer/there"
echo two >"$mnt/layer/linked" && ln "$mnt/layer/linked" "$mnt/layer/linked2"
passes "RENAME_WHITEOUT renames a file" rename2 whiteout "$mnt/layer/file" "$mnt/layer/there"
passes "RENAME_WHITEOUT renames a directory" rename2 whiteout "$mnt/layer/dir" "$mnt/layer/dir2"
passes "RENAME_WHITEOUT renames one of two hard links" rename2 whiteout "$mnt/layer/linked" "$mnt/layer/linked3"
is "$(rename2 whiteout-noreplace "$mnt/layer/there" "$mnt/layer/dir2" 2>&1)" EEXIST \
  "RENAME_WHITEOUT with RENAME_NOREPLACE fails if the target exists"
is "$(stat -c '%n %F %a %t,%T %h' "$mnt"/layer/{file,dir,linked} | sed 's|.*/||')" \
  "$(printf '%s character special file 0 0,0 1\n' file dir linked)" \
  "whiteouts are character devices with the number 0/0"
is "$(cat "$mnt"/layer/{there,dir2/in,linked2,linked3} | xargs) $(stat -c %h "$mnt/layer/linked2")" "v in two two 2" \
  "files renamed with RENAME_WHITEOUT are intact"
is "$(grep layer/file "$mnt/.quorumfs/events" | tail -2 | cut -d ' ' -f 3- | xargs -0)" "rename layer/file	layer/there
mknod layer/file" "RENAME_WHITEOUT produces a rename event and a mknod event"

# Open descriptors stay valid, and writes through them reach the file under its new name.
exec 7>>"$mnt/one/sub/f1" 8<"$mnt/one/sub/f2"
mv "$mnt/one" "$mnt/moved"
echo more >&7
read -r line <&8
exec 7>&- 8<&-
is "$(xargs <"$mnt/moved/sub/f1")" "value 1 more" "an open file can be appended to after its directory is renamed"
is "$line" "value 2" "an open file can be read after its directory is renamed"
cd "$mnt/moved/sub" && is "$(cat f3)" "value 3" "a shell can read files from inside a renamed directory"
mv "$mnt/moved" "$mnt/again"
is "$(cat f3)" "value 3" "relative paths work after the working directory's parent is renamed"
cd "$work" || exit 1

# Rename a directory while writers are working in it.
mkdir "$mnt/busy0"
writer() {
  local i at
  for ((i = 0; i < 20000; i++)); do
    [ ! -e "$work/stop" ] || break
    for at in busy0 busy1; do
      if echo "$1 $i" >"$mnt/$at/w$1-$i"; then
        echo "w$1-$i $1 $i" >>"$work/written.$1"
        break
      fi
    done
  done 2>/dev/null
}
writer 1 & w1=$!
writer 2 & w2=$!
moves=0
# Succeeds when both writers have made progress since the last rename.
wrote_more() { for w in 1 2; do [ "$(grep -c . "$work/written.$w")" -gt $((moves * 10)) ] || return 1; done; }
while [ "$moves" -lt 8 ] && within 60 wrote_more &&
  rename2 none "$mnt/busy$((moves % 2))" "$mnt/busy$(((moves + 1) % 2))"; do
  moves=$((moves + 1))
done
touch "$work/stop"
wait "$w1" "$w2"
at=$mnt/busy$((moves % 2))
lost=0
while read -r name a b; do [ "$(cat "$at/$name")" = "$a $b" ] || lost=$((lost + 1)); done < <(cat "$work"/written.*)
is "$moves" 8 "a directory is renamed while writers create files in it"
passes "the writers made progress during the renames" test "$(cat "$work"/written.* | wc -l)" -gt 20
is "$lost" 0 "the renamed directory has every written file ($moves moves, $(cat "$work"/written.* | wc -l) files)"
is "$(ls "$at" | wc -l)" "$(cat "$work"/written.* | wc -l)" "the renamed directory has no extra files"
passes "the renamed directory exists under only one name" not test -e "$mnt/busy$(((moves + 1) % 2))"

# Write through open descriptors while the directory is renamed continuously. No write may fail because it used the old
# name.
mkdir "$mnt/swing0" && for i in 1 2 3 4; do echo "$i" >"$mnt/swing0/f$i"; done
swing() {
  timeout 120 python3 - "$mnt/swing" "$((2 * $(scaled 200)))" <<'END'
import collections, errno, os, sys, threading
dirs = [sys.argv[1] + "0", sys.argv[1] + "1"]
over, errors = False, collections.Counter()
def write(fd):
    done = False
    while not done: # Write at least once.
        done = over
        try:
            os.pwrite(fd, b"y" * 10, 0)
        except OSError as e:
            errors[errno.errorcode[e.errno]] += 1
threads = [threading.Thread(target=write, args=(os.open("%s/f%d" % (dirs[0], i), os.O_WRONLY),)) for i in range(1, 5)]
for thread in threads:
    thread.start()
for move in range(int(sys.argv[2])):
    os.rename(dirs[move % 2], dirs[(move + 1) % 2])
over = True
for thread in threads:
    thread.join()
print("moved", *errors.items())
END
}
is "$(swing 2>&1)" moved "writes to open files never fail while their directory is renamed repeatedly"
is "$(cat "$mnt"/swing0/f? | fold -w 10 | sort -u)" yyyyyyyyyy "writes made during the repeated renames are stored"

# Kill the daemon while a directory is renamed back and forth.
files=$(scaled 150)
mkdir -p "$mnt/k0/s"
for ((i = 0; i < files; i++)); do echo "$i" >"$mnt/k0/s/f$i"; done
swap_names() {
  python3 - "$mnt/k" "$work/moves" <<'END'
import itertools, os, sys
names = [sys.argv[1] + "0", sys.argv[1] + "1"]
if not os.path.isdir(names[0]):
    names.reverse()
try:
    for moves in itertools.count(1):
        os.rename(*names)
        names.reverse()
        open(sys.argv[2], "w").write(str(moves))
except OSError:
    pass
END
}
moved_some() { [ -s "$work/moves" ]; }
lost=0 both=0
for round in $(seq "$(scaled 8)"); do
  rm -f "$work/moves"
  swap_names &
  mover=$!
  within 60 moved_some
  mkdir "$mnt/round$round"
  sleep "0.0$((RANDOM % 6))"
  kill_daemon
  wait "$mover" 2>/dev/null
  mount_store || exit 1
  [ -d "$mnt/k0" ] && [ -d "$mnt/k1" ] && both=$((both + 1))
  at=$mnt/k0
  [ -d "$at" ] || at=$mnt/k1
  [ "$(cat "$at"/s/* 2>/dev/null | sort -n | cksum)" = "$(seq 0 $((files - 1)) | cksum)" ] || lost=$((lost + 1))
done
is "$lost $both" "0 0" "after a kill during a rename, the tree is complete under exactly one name"
is_empty "$(set -o pipefail &&
  find "$mnt" -path "$mnt/.quorumfs" -prune -o -links 1 -printf '%i\n' -o -type d -printf '%i\n' |
  sort |
  uniq -d)" "no inode number is assigned twice after the kills"

# A directory's times are stored a second after a change. The update must reach the directory even if it is renamed
# meanwhile.
mkdir "$mnt/t1" "$mnt/t2"
touch -d '2001-02-03 04:05:06' "$mnt/t1" "$mnt/t2"
: >"$mnt/t1/new"
changed=$(stat -c %Y "$mnt/t1")
mv "$mnt/t1" "$mnt/t3"
mv "$mnt/t2" "$mnt/t1"
unmount_store
mount_store || exit 1
is "$(stat -c %Y "$mnt/t3") $(date -d "$(stat -c %y "$mnt/t1")" '+%F %T')" "$changed 2001-02-03 04:05:06" \
  "a directory keeps its times when another directory takes its name"

# Prints how each round ended: the results of both moves, and how many of the two files can be reached.
move_into_each_other() {
  python3 - "$mnt/crossed" <<'END'
import concurrent.futures, os, sys, threading
def move(top, name, into):
    both_ready.wait()
    os.rename(name, name, src_dir_fd=top, dst_dir_fd=into)
both_ready = threading.Barrier(2)
with concurrent.futures.ThreadPoolExecutor(2) as pool:
    for number in range(20):
        path = f"{sys.argv[1]}/{number}"
        for name in "ab":
            os.makedirs(f"{path}/{name}")
            open(f"{path}/{name}/file", "w").close()
        top, a, b = (os.open(f"{path}/{name}", os.O_RDONLY) for name in ".ab")
        moves = [pool.submit(move, top, "a", b), pool.submit(move, top, "b", a)]
        results = sorted(one.exception().strerror if one.exception() else "moved" for one in moves)
        print(*results, sum(len(files) for _, _, files in os.walk(path)), sep=", ")
END
}
is "$(move_into_each_other 2>&1 | sort -u)" "Invalid argument, moved, 2" \
  "if two directories are moved into each other concurrently, one move fails"

mkdir "$mnt/nested"
is "$(python3 "$top/tests/mount/files/nested_renames.py" "$mnt/nested" "$(scaled 4000)" 2>&1)" ended \
  "concurrent renames of nested directories do not deadlock"
nested=$(find "$mnt/nested" | sort)
unmount_store
mount_store || exit 1
is "$(find "$mnt/nested" | sort)" "$nested" "the result of the concurrent renames is the same after a remount"
rm -rf "$mnt/nested"

# Rename a tree of $NAMES keys (default 10,000).
names=${NAMES:-$(sized 1000 10000)}
mkdir "$mnt/many"
for ((i = 0; i < names / 100; i++)); do
  mkdir "$mnt/many/d$i" && (cd "$mnt/many/d$i" && for ((j = 0; j < 100; j++)); do echo "$j" >"f$j"; done)
done
passes "a tree of $names keys is renamed" rename2 none "$mnt/many" "$mnt/renamed"
is "$(find "$mnt/renamed" -name 'f*' | wc -l)" "$names" "the renamed large tree has all its files"
passes "the old name of the large tree is gone" not test -e "$mnt/many"

unmount_store
load_store $((2 * names + 1)) || exit 1
mount_store || exit 1
is_empty "$(rename2 none "$mnt/load/000" "$mnt/load/111" 2>&1)" "a directory with twice $names files is renamed"
is "$(ls "$mnt/load")$(find "$mnt/load/111" -type f | wc -l)" 111$((2 * names + 1)) \
  "the renamed large directory has all its files"

# A put with an older timestamp does not re-create a key that was deleted or moved away.
old=$(date +%s%3N)
old=$((old << 22))
mkdir "$mnt/d"
echo new >"$mnt/d/k"
mv "$mnt/d" "$mnt/moved"
mkdir "$mnt/d"
fails_with 1 "may have been deleted since" "a put that is older than the rename of its directory is refused" \
  "$QUORUMFS" put "$mnt/d/k" old --timestamp "$old"
passes "the refused put creates no file" not test -e "$mnt/d/k"
is "$(cat "$mnt/moved/k")" new "the refused put leaves the moved file unchanged"
rmdir "$mnt/d"
rm "$mnt/moved/k"
rmdir "$mnt/moved"
mkdir "$mnt/moved"
has "$("$QUORUMFS" put "$mnt/moved/k" old --timestamp "$old")" "superseded by" \
  "an old put does not revive a deleted file in a re-created directory"
"$QUORUMFS" delete "$mnt/none/k" --timestamp "$((old + 5))" >/dev/null
mkdir "$mnt/none"
has "$("$QUORUMFS" put "$mnt/none/k" old --timestamp "$old")" "superseded by" \
  "a delete supersedes an older put even if the directory did not exist at the time"
is "$("$QUORUMFS" put "$mnt/none/k" old --timestamp "$((old + 9))")" applied \
  "a put that is newer than the delete is applied"

# Test inode numbers and file handles.
inode=$(stat -c %i "$mnt/none" "$mnt/none/k" "$mnt/load/111/7" | tr '\n' ' ')
ln "$mnt/none/k" "$mnt/other-name"
cat >"$work/handle.py" <<'END'
"""handle.py save FILE PATH...: saves file handles. handle.py open FILE MOUNT: prints the content of their files."""
import ctypes, os, pickle, sys

libc = ctypes.CDLL(None, use_errno=True)

class Handle(ctypes.Structure):
    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_ubyte * 128)]

def check(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result

if sys.argv[1] == "save":
    handles = []
    for path in sys.argv[3:]:
        handle, mount = Handle(128), ctypes.c_int()
        check(libc.name_to_handle_at(-100, os.fsencode(path), ctypes.byref(handle), ctypes.byref(mount), 0))
        handles.append(bytes(handle))
    pickle.dump(handles, open(sys.argv[2], "wb"))
else:
    mount = os.open(sys.argv[3], os.O_RDONLY)
    for data in pickle.load(open(sys.argv[2], "rb")):
        fd = check(libc.open_by_handle_at(mount, ctypes.byref(Handle.from_buffer_copy(data)), os.O_RDONLY))
        print(
            " ".join(sorted(os.listdir(fd)))
            if os.path.isdir(f"/proc/self/fd/{fd}")
            else os.read(fd, 100).decode().strip()
        )
END
[ "$(id -u)" -ne 0 ] ||
  python3 "$work/handle.py" save "$work/handles" "$mnt/none" "$mnt/load/111/7" "$mnt/other-name" || exit 1
unmount_store
mount_store || exit 1
if [ "$(id -u)" -eq 0 ]; then
  is "$(python3 "$work/handle.py" open "$work/handles" "$mnt" 2>&1 | tr '\n' ' ')" "k vvvvv old " \
    "file handles open their files after a remount, without a lookup by name"
else
  skip "file handles" "only root may open them"
fi
is "$(stat -c %i "$mnt/none" "$mnt/none/k" "$mnt/load/111/7" | tr '\n' ' ')" "$inode" \
  "inode numbers are the same after a remount"
passes "inode numbers fit in 32 bits" test "$(tr ' ' '\n' <<<"$inode" | sort -n | tail -n 1)" -lt 4294967296
finish
