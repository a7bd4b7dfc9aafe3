#!/usr/bin/env bash
# Goal: a file that `quorumfs put` creates has the same owner, mode and ACLs as a file that `>` creates in the same place.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1

look() { (cd "$1" && find . -exec stat -c '%n %A %u %g' {} + -exec getfacl -p {} + | sort); }

# put_all and write_all create the same files in the identical directories $mnt/put and $mnt/shell. The files include a plain
# key, a key in new directories and a large value.
put_all() {
  "$QUORUMFS" put "$mnt/put/new" x && "$QUORUMFS" put "$mnt/put/a/b/deep" x && "$QUORUMFS" put "$mnt/put/if" x --if-timestamp 0 &&
    head -c 3000000 /dev/zero | "$QUORUMFS" put "$mnt/put/long" -
}
write_all() {
  cd "$mnt/shell" && mkdir -p a/b && echo x >new && echo x >a/b/deep && echo x >if && random_bytes 3000000 >long
}

masks="022 077 000"
same() { # NAME COMMAND...: the command prepares the directory $1
  local name=$1 mask dir
  shift
  for mask in $masks; do
    for dir in put shell; do
      rm -rf "${mnt:?}/$dir"
      mkdir "$mnt/$dir"
      "$@" "$mnt/$dir"
    done
    (umask "$mask" && put_all) >"$work/said" 2>&1 || diag "$(cat "$work/said")"
    (umask "$mask" && write_all)
    is "$(look "$mnt/put")" "$(look "$mnt/shell")" "$name, umask $mask"
  done
}

secret() { chmod 700 "$1"; }
of_group() { chgrp 1234 "$1" && chmod 2775 "$1"; }
with_list() { setfacl -d -m u:1234:rw,g::r,o::- "$1"; }
with_short_list() { setfacl -d -m u::rwx,g::rx,o::- "$1"; }
both() { of_group "$1" && with_list "$1"; }

same "in a plain directory" secret
same "in a directory that hands down its group" of_group
same "in a directory with a default list" with_list
same "in one with a default list that is a mode" with_short_list
same "in one with both" both

(umask 077 && echo x >"$mnt/mine" && "$QUORUMFS" put "$mnt/secret" x >/dev/null)
is "$(stat -c %a "$mnt/secret")" 600 "with the umask 077 nobody else reads it"
is "$(umask 000 && "$QUORUMFS" put "$mnt/mine" y && stat -c %a "$mnt/mine")" "applied
600" "a key that is there keeps its mode"
setfacl -m u:1234:r "$mnt/mine"
before=$(getfacl -p "$mnt/mine")
"$QUORUMFS" put "$mnt/mine" z >/dev/null
is "$(getfacl -p "$mnt/mine")" "$before" "and its access list"
if needs_root "it belongs to the caller's group"; then
  setpriv --regid 1234 --clear-groups "$QUORUMFS" put "$mnt/group" x >/dev/null
  is "$(stat -c '%u %g' "$mnt/group")" "0 1234" "it belongs to the caller's group"
fi
fails_with 1 "Not a directory" "below a value there is no key" "$QUORUMFS" put "$mnt/mine/k" x

# ---- symbolic links ----
mkdir "$mnt/real"
ln -s mine "$mnt/link"
ln -s link "$mnt/links"
ln -s real/absent "$mnt/dangling"
ln -s real "$mnt/linked"
ln -s "$work/outside" "$mnt/out"
for path in link links dangling linked/a/b; do "$QUORUMFS" put -q "$mnt/$path" "$path"; done
is "$(cd "$mnt" && tail -n +1 mine real/absent real/a/b | tr -d '\n')" \
  "==> mine <==links==> real/absent <==dangling==> real/a/b <==linked/a/b" \
  "put follows symbolic links as > does"
fails_with 1 "$work/outside: not in a mounted" "but not out of the store" "$QUORUMFS" put "$mnt/out" x
"$QUORUMFS" delete -q "$mnt/linked/a/b"
"$QUORUMFS" delete -q "$mnt/link"
is "$(ls "$mnt/real/a")$(readlink "$mnt/link" "$mnt/links")$(cat "$mnt/mine")" linklinks "delete removes what rm does"

# ---- other filesystems that are mounted inside the store ----
mkdir "$mnt/d" "$mnt/d/in" "$mnt/dir" "$mnt/a"
echo below | tee "$mnt/d/key" >"$mnt/file"
echo other >"$work/other"
if mount -t tmpfs none "$mnt/d" 2>/dev/null; then
  mount --bind "$work/other" "$mnt/file"
  mount --bind "$mnt/dir" "$mnt/a" # This mounts a directory of the same store at a second path.
  for path in d/key d/in/new d file a/b/deep; do
    fails_with 1 "$mnt/$path: lies on another filesystem" "put to $path" "$QUORUMFS" put "$mnt/$path" x
    fails_with 2 "$mnt/$path: lies on another filesystem" "get of $path" "$QUORUMFS" get "$mnt/$path"
    fails_with 1 "$mnt/$path: lies on another filesystem" "delete of $path" "$QUORUMFS" delete "$mnt/$path"
  done
  has "$("$QUORUMFS" put --json "$mnt/d/key" x 2>&1)" '"not-mounted"' "the code is not-mounted"
  is "$(ls "$mnt/d")$(cat "$mnt/file")" other "what is mounted is as it was"
  passes "beside it keys are put" "$QUORUMFS" put "$mnt/dd" x
  umount "$mnt/a" "$mnt/file" "$mnt/d"
  is "$(cat "$mnt/d/key" "$mnt/file")" "below
below" "and what is below it, too"
  passes "there it is reached again" "$QUORUMFS" put "$mnt/d/key" x
elif needs_root "filesystems inside the store"; then
  skip "filesystems inside the store" "needs the right to mount a tmpfs"
fi
mkdir "$mnt/aimed-at" && ln -s "$mnt/aimed-at" "$work/shortcut"
is "$("$QUORUMFS" put "$work/shortcut/key" value) $("$QUORUMFS" get "$work/shortcut/key")" "applied value" "a link from outside leads to a directory"
is "$("$QUORUMFS" status --json "$work/shortcut" | grep '"pid"')" "$(grep '"pid"' "$mnt/.quorumfs/status.json")" "also for status"

echo ready >"$mnt/log"
exec 5>"$mnt/log"
sleep 1.2
is "$(cat "$mnt/log")" ready "the former log stays until the first write"
exec 5>&-
rm "$mnt/log"
exec 5>"$mnt/log"
is "$(cat "$mnt/log")" "" "a log that was removed first is empty"
exec 5>&-

{ echo out && echo err >&2; } >"$mnt/twice" 2>"$mnt/twice"
{ echo out && echo err >&2; } >"$mnt/once" 2>&1
is "$(cat "$mnt/twice" "$mnt/once")" $'err\nout\nerr' "two descriptors keep one output, and one descriptor keeps both"

if has_nodes "the kernel's own locks"; then
  number=$(stat -c %i "$mnt/aimed-at/key")
  exec 7<"$mnt/aimed-at/key" && flock 7
  "$QUORUMFS" put "$mnt/aimed-at/key" other >/dev/null
  is "$(flock -n "$mnt/aimed-at/key" stat -c %i "$mnt/aimed-at/key")" "$number" "a put leaves the lock behind, and keeps the inode number"
  exec 7<&-
fi
exec 7>>"$mnt/aimed-at/key"
"$QUORUMFS" put "$mnt/aimed-at/key" 12345 >/dev/null
is "$(stat -c %s "$mnt/aimed-at/key" && printf 678 >&7 && stat -c %s "$mnt/aimed-at/key")" $'5\n8' "who appends beside a put changes the size that others see"
exec 7>&-
{ touch -d 2001-01-01 "$mnt/aimed-at/key"; } >"$mnt/aimed-at/key"
passes "the truncation sets the time when it is stored" test "$(stat -c %Y "$mnt/aimed-at/key")" -gt 1700000000

is "$(python3 "$top/tests/mount/beside.py" replaced "$mnt" "$(scaled 2000)" "$QUORUMFS" 2>&1)" "" "calls by path beside put: none fails"
is "$(python3 "$top/tests/mount/beside.py" replaced "$mnt" "$(scaled 2000)" 2>&1)" "" "and beside rename"
finish
