#!/usr/bin/env bash
# Goal: a file that `quorumfs put` creates has the same owner, mode and ACLs as a file that `>` creates in the same
# place.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1

look() { (cd "$1" && find . -exec stat -c '%n %A %u %g' {} + -exec getfacl -p {} + | sort); }

# put_all and write_all create the same files in the identical directories $mnt/put and $mnt/shell. The files include a
# plain key, a key in new directories and a large value.
put_all() {
  "$QUORUMFS" put "$mnt/put/new" x && "$QUORUMFS" put "$mnt/put/a/b/deep" x &&
    "$QUORUMFS" put "$mnt/put/if" x --if-timestamp 0 &&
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
    is "$(look "$mnt/put")" "$(look "$mnt/shell")" "put and > give new files the same permissions $name, umask $mask"
  done
}

secret() { chmod 700 "$1"; }
of_group() { chgrp 1234 "$1" && chmod 2775 "$1"; }
with_list() { setfacl -d -m u:1234:rw,g::r,o::- "$1"; }
with_short_list() { setfacl -d -m u::rwx,g::rx,o::- "$1"; }
both() { of_group "$1" && with_list "$1"; }

same "in a plain directory" secret
same "in a setgid directory" of_group
same "in a directory with a default ACL" with_list
same "in a directory with a minimal default ACL" with_short_list
same "in a setgid directory with a default ACL" both

(umask 077 && echo x >"$mnt/mine" && "$QUORUMFS" put "$mnt/secret" x >/dev/null)
is "$(stat -c %a "$mnt/secret")" 600 "put creates a file with mode 0600 under umask 077"
is "$(umask 000 && "$QUORUMFS" put "$mnt/mine" y && stat -c %a "$mnt/mine")" "applied
600" "put keeps the mode of an existing file"
setfacl -m u:1234:r "$mnt/mine"
before=$(getfacl -p "$mnt/mine")
"$QUORUMFS" put "$mnt/mine" z >/dev/null
is "$(getfacl -p "$mnt/mine")" "$before" "put keeps the ACL of an existing file"
if needs_root "a file that put creates belongs to the caller's group"; then
  setpriv --regid 1234 --clear-groups "$QUORUMFS" put "$mnt/group" x >/dev/null
  is "$(stat -c '%u %g' "$mnt/group")" "0 1234" "a file that put creates belongs to the caller's group"
fi
fails_with 1 "Not a directory" "put below a regular file fails" "$QUORUMFS" put "$mnt/mine/k" x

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
fails_with 2 "$work/outside: not in a mounted" "put does not follow a symbolic link out of the store" \
  "$QUORUMFS" put "$mnt/out" x
"$QUORUMFS" delete -q "$mnt/linked/a/b"
"$QUORUMFS" delete -q "$mnt/link"
is "$(ls "$mnt/real/a")$(readlink "$mnt/link" "$mnt/links")$(cat "$mnt/mine")" linklinks \
  "delete treats symbolic links as rm does"

# ---- other filesystems that are mounted inside the store ----
mkdir "$mnt/d" "$mnt/d/in" "$mnt/dir" "$mnt/a"
echo below | tee "$mnt/d/key" >"$mnt/file"
echo other >"$work/other"
if mount -t tmpfs none "$mnt/d" 2>/dev/null; then
  mount --bind "$work/other" "$mnt/file"
  mount --bind "$mnt/dir" "$mnt/a" # This mounts a directory of the same store at a second path.
  for path in d/key d/in/new d file a/b/deep; do
    fails_with 2 "$mnt/$path: this path is on another filesystem" "put rejects $path on a nested mount" \
      "$QUORUMFS" put "$mnt/$path" x
    fails_with 2 "$mnt/$path: this path is on another filesystem" "get rejects $path on a nested mount" \
      "$QUORUMFS" get "$mnt/$path"
    fails_with 2 "$mnt/$path: this path is on another filesystem" "delete rejects $path on a nested mount" \
      "$QUORUMFS" delete "$mnt/$path"
  done
  has "$("$QUORUMFS" put --json "$mnt/d/key" x 2>&1)" '"not-mounted"' "put --json reports not-mounted on a nested mount"
  is "$(ls "$mnt/d")$(cat "$mnt/file")" other "the rejected commands leave the nested mounts unchanged"
  passes "put works next to a nested mount" "$QUORUMFS" put "$mnt/dd" x
  umount "$mnt/a" "$mnt/file" "$mnt/d"
  is "$(cat "$mnt/d/key" "$mnt/file")" "below
below" "the rejected commands leave the files hidden by the nested mounts unchanged"
  passes "put works again after the nested mount is removed" "$QUORUMFS" put "$mnt/d/key" x
elif needs_root "filesystems inside the store"; then
  skip "filesystems inside the store" "needs the right to mount a tmpfs"
fi
mkdir "$mnt/aimed-at" && ln -s "$mnt/aimed-at" "$work/shortcut"
is "$("$QUORUMFS" put "$work/shortcut/key" value) $("$QUORUMFS" get "$work/shortcut/key")" "applied value" \
  "put and get follow a symbolic link from outside into the store"
is "$("$QUORUMFS" status --json "$work/shortcut" | jq .pid)" "$(status_number pid)" \
  "status follows a symbolic link from outside into the store"

echo ready >"$mnt/log"
exec 5>"$mnt/log"
is_empty "$(cat "$mnt/log")" "a file opened with > does not show its old content"
exec 5>&-

{ echo long-output && echo err >&2; } >"$mnt/twice" 2>"$mnt/twice"
{ echo out && echo err >&2; } >"$mnt/once" 2>&1
is "$(cat "$mnt/twice" "$mnt/once")" $'err\n-output\nout\nerr' \
  ">f 2>f writes one output over the other, and >f 2>&1 keeps both"

number=$(stat -c %i "$mnt/aimed-at/key")
exec 7<"$mnt/aimed-at/key" && flock 7
"$QUORUMFS" put "$mnt/aimed-at/key" other >/dev/null 7<&-
passes "put replaces a locked file with an unlocked one that has a new inode number" \
  test "$(flock -n "$mnt/aimed-at/key" stat -c %i "$mnt/aimed-at/key")" -ne "$number"
exec 7<&-

echo old >"$mnt/name-1" && ln "$mnt/name-1" "$mnt/name-2" && ln "$mnt/name-1" "$mnt/name-3"
number=$(stat -c %i "$mnt/name-1")
exec 7>>"$mnt/name-1"
"$QUORUMFS" delete -q "$mnt/name-3"
echo more >&7
is "$(cat "$mnt/name-2")" $'old\nmore' "a descriptor stays with a file when delete removes one of its names"
"$QUORUMFS" put -q "$mnt/name-1" new
fails_with 1 "Stale file handle" "after a put to a file with hard links, a write through an older descriptor fails" \
  bash -c 'echo late >&7'
exec 7>&-
is "$(stat -c %i "$mnt/name-2") $(cat "$mnt/name-2")" "$number new" \
  "put keeps the inode number of a file with hard links"
{ touch -d 2001-01-01 "$mnt/aimed-at/key"; } >"$mnt/aimed-at/key"
is "$(date -r "$mnt/aimed-at/key" +%F)" 2001-01-01 \
  "a deferred truncation does not overwrite an mtime that was set after the open"

mkdir "$mnt/secrets" && random_bytes 2M >"$work/secret" && echo public | tee "$mnt/secrets/old" >"$mnt/secrets/linked"
ln "$mnt/secrets/linked" "$mnt/secrets/twin" && mkfifo "$work/slow"
[ -z "$allow_other" ] || { setfacl -d -m u:1234:r "$mnt/secrets" && setfacl -m u:1234:r "$mnt/secrets/old"; }
exec 7<"$mnt/secrets/old" 8<"$mnt/secrets/linked"
for key in new old linked; do
  before=$(cat "$mnt/secrets/$key" 2>&1)
  "$QUORUMFS" put -q --mode 600 "$mnt/secrets/$key" - <"$work/slow" &
  { cat "$work/secret" && during=$(cat "$mnt/secrets/$key" 2>&1); } >"$work/slow"
  wait $!
  is "$? $during $(stat -c %a "$mnt/secrets/$key") $(cmp "$mnt/secrets/$key" "$work/secret")" "0 $before 600 " \
    "--mode sets the mode of the key '$key' together with its value"
done
is "$(cat <&7) $(cat <&8)" "public public" "a reader that had the key open does not get the new value"
exec 7<&- 8<&-
[ -z "$allow_other" ] || is "$(getfacl -pn "$mnt"/secrets/{new,old} | grep -c '1234.*effective:---')" 2 \
  "the mode masks an inherited and an existing ACL"
"$QUORUMFS" put -q --mode 600 "$mnt/secrets/small" first && "$QUORUMFS" put -q --mode 644 "$mnt/secrets/small" second
"$QUORUMFS" restore -q --at previous "$mnt/secrets/small"
is "$(cat "$mnt/secrets/small") $(stat -c %a "$mnt/secrets/small")" "first 600" "the trash keeps a value with its mode"
for mode in '' 4755 u+r; do
  fails_with 2 "from 0 to 777" "the mode '$mode' is refused" "$QUORUMFS" put --mode "$mode" "$mnt/secrets/bad" x
done

is_empty "$(python3 "$top/tests/mount/concurrency/path_races.py" replaced "$mnt" "$(scaled 2000)" "$QUORUMFS" 2>&1)" \
  "system calls on a path never fail while put replaces the file"
is_empty "$(python3 "$top/tests/mount/concurrency/path_races.py" replaced "$mnt" "$(scaled 2000)" 2>&1)" \
  "system calls on a path never fail while rename replaces the file"
finish
