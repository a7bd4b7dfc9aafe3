#!/usr/bin/env bash
# Goal: a file handle, as name_to_handle_at(2) returns it and an NFS server uses it, opens the same file after renames
# and remounts. It never opens another file.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
if [ "$(id -u)" -ne 0 ]; then
  skip "file handles" "needs root"
  finish
fi
cat >"$work/handles.py" <<'END'
"""handles.py save FILE PATH...: saves file handles. handles.py open FILE MOUNT: prints the content of their files."""
import ctypes, errno, os, pickle, sys

libc = ctypes.CDLL(None, use_errno=True)

class Handle(ctypes.Structure):
    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_ubyte * 128)]

def handle_of(path):
    handle, mount = Handle(128), ctypes.c_int()
    if libc.name_to_handle_at(-100, os.fsencode(path), ctypes.byref(handle), ctypes.byref(mount), 0) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return bytes(handle)

def content(mount, handle):
    fd = libc.open_by_handle_at(mount, ctypes.byref(Handle.from_buffer_copy(handle)), os.O_RDONLY)
    if fd < 0:
        return errno.errorcode[ctypes.get_errno()]
    return (
        "+".join(sorted(os.listdir(fd))) if os.path.isdir(f"/proc/self/fd/{fd}") else os.read(fd, 100).decode().strip()
    )

if sys.argv[1] == "save":
    with open(sys.argv[2], "wb") as file:
        pickle.dump([handle_of(path) for path in sys.argv[3:]], file)
else:
    mount = os.open(sys.argv[3], os.O_RDONLY)
    with open(sys.argv[2], "rb") as file:
        print(*(content(mount, handle) for handle in pickle.load(file)))
END
save() { (cd "$mnt" && python3 "$work/handles.py" save "$work/handles" "$@") || exit 1; }
contents() { python3 "$work/handles.py" open "$work/handles" "$mnt" 2>&1; }
mount_again() { unmount_store && mount_store || exit 1; }

mount_store || exit 1
mkdir -p "$mnt/a/b/c" "$mnt/other"
echo one >"$mnt/a/b/f"
echo two >"$mnt/a/b/c/g"
echo linked >"$mnt/a/b/l"
ln "$mnt/a/b/l" "$mnt/other/l"
save a/b/f a/b/c/g a/b/l a/b/c a/b
expected="one two linked g c+f+l"
mv "$mnt/a/b" "$mnt/a/renamed"
is "$(contents)" "$expected" "handles survive a rename of the parent"
mount_again
is "$(contents)" "$expected" "handles survive a rename of the parent and a remount"
mv "$mnt/a/renamed" "$mnt/other/moved"
mkdir -p "$mnt/a/b" "$mnt/a/renamed"
echo impostor | tee "$mnt/a/b/f" >"$mnt/a/renamed/f"
mount_again
is "$(contents)" "$expected" "handles survive a move of the parent whose old names are reused, and a remount"

rm "$mnt/other/moved/f"
mount_again
is "$(contents)" "ESTALE two linked g c+l" "the handle of a removed file is stale"

mkdir "$mnt/again"
for lifetime in second third; do
  save again && mv "$work/handles" "$work/removed"
  exec 3<"$mnt/again"
  rm -r "$mnt/again" && mkdir "$mnt/again" && touch "$mnt/again/$lifetime"
  save again
  exec 3<&-
  mount_again
  is "$(python3 "$work/handles.py" open "$work/removed" "$mnt")" ESTALE \
    "an earlier handle does not open the $lifetime directory of a name"
  is "$(contents)" "$lifetime" "the handle of the $lifetime directory survives a remount"
done

# put_in_use NAME: replaces an open file with hard links. The kernel still knows the previous version under the file's
# number, so the new version gets a node ID that is valid only in this mount.
put_in_use() {
  ln "$mnt/$1" "$mnt/$1-link"
  exec 3<"$mnt/$1"
  "$QUORUMFS" put "$mnt/$1" "put-$1" >/dev/null
  cat "$mnt/$1" >/dev/null
  exec 3<&-
}
echo old | tee "$mnt/p" >"$mnt/q"
mount_again
put_in_use p
save p
is "$(contents)" put-p "a handle opens a file that put has written"
mount_again
put_in_use q
is "$(contents | sed 's/^put-p$/ESTALE/')" ESTALE "a handle from an earlier mount opens its own file or is stale"

has_nodes "handles into snapshots" || finish
mkdir -p "$mnt"/tree/{many,deep/er}
(cd "$mnt/tree/many" && seq 1000 1600 | xargs touch)
for name in kept changed moved deleted deep/er/linked many/last; do echo "${name##*/}" >"$mnt/tree/$name"; done
ln "$mnt/tree/deep/er/linked" "$mnt/tree/link"
mkdir "$mnt"/.quorumfs/snapshots/{earlier,base,later}
save .quorumfs/snapshots/base/tree/{kept,changed,moved,deleted,link,many/last,deep/er}
expected="kept changed moved deleted linked last linked"
mount_again
ls "$mnt/.quorumfs/snapshots" >/dev/null
is "$(contents)" "$expected" "handles into a named snapshot survive a remount"
(cd "$mnt/tree" && echo new >changed && mv moved elsewhere && mv kept moved && rm -r deleted link deep many/last &&
  echo new >deleted)
mount_again
ls "$mnt/.quorumfs/snapshots" >/dev/null
is "$(contents)" "$expected" "they open the snapshot's files after the live ones were changed, moved and deleted"
rmdir "$mnt/.quorumfs/snapshots/base" && mkdir "$mnt/.quorumfs/snapshots/base"
mount_again
is "$(contents | xargs -n 1 | sort -u)" ESTALE \
  "they are stale once the snapshot is deleted, although its name is used again"
finish
