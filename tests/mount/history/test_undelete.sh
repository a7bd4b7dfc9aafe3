#!/usr/bin/env bash
# Goal: `quorumfs undelete` restores missing files with their attributes and hard links, and leaves existing files
# unchanged. KEYS=100000 gives the size that should take less than 30 s. The time is reported but not checked.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h || exit 1
export at=$mnt/.quorumfs/at snapshots=$mnt/.quorumfs/snapshots
undelete() { "$QUORUMFS" undelete "$@"; }
describe() { (cd "$1" && find . -printf '%p %y %m %U %G %s %n %T@ %l\n' | sort &&
  find . | sort | xargs getfattr -h -d -m - &&
  find . -type f | sort | xargs -r md5sum); }
patch_at() { printf %s "$3" | dd of="$1" bs=100 seek="$2" oflag=seek_bytes conv=notrunc status=none; }

# --- one file ---
fails_with 1 "not in the trash" "undelete fails for a file that never existed" undelete "$mnt/colour"
"$QUORUMFS" config "$mnt" snapshot_interval=300ms >/dev/null
for value in blue green; do
  echo $value >"$mnt/colour"
  within 60 grep -qs $value "$at/-0s/colour"
done
rm "$mnt/colour"
within 60 not test -e "$at/-0s/colour"
has "$(cd "$mnt" && undelete colour)" "1 restored from" "undelete restores a deleted file"
is "$(cat "$mnt/colour")" green "the restored file has its last content"
echo red >"$mnt/colour"
fails_with 1 "another file has this name now" "undelete reports a file that already exists" undelete "$mnt/colour"
is "$(cat "$mnt/colour")" red "undelete leaves an existing file unchanged"
within 60 grep -qs red "$at/-0s/colour"
echo yellow >"$mnt/new" && mv "$mnt"/{new,colour} && undelete "$mnt/colour" --into "$work" &>/dev/null
is "$(cat "$work/colour")" red "--into restores the version before the current one"
fails_with 1 "already contains 'colour'" "--into fails if the name already exists in the target directory" \
  undelete -q "$mnt/colour" --into "$work"
# An automatic snapshot between echo and touch would be a version in its own right.
"$QUORUMFS" config "$mnt" snapshot_interval=1h >/dev/null
for value in v1 v2; do
  echo $value >"$mnt/dated" && touch -d 2020-01-01 "$mnt/dated" && mkdir "$snapshots/$value"
done
chmod 600 "$mnt/dated"
eval "$(undelete "$mnt/dated" --into "$work" --json 2>&1 | jq -r '.choices[0].command | ltrimstr("quorumfs ")') -q"
is "$(cat "$work/dated")" v1 "--into offers a previous version with the same size and mtime as the current one"
rm "$mnt/dated" && rmdir "$snapshots"/v[12]
"$QUORUMFS" config "$mnt" snapshot_interval=300ms >/dev/null
fails_with 2 "is in the future" "--at refuses a time in the future" undelete "$mnt/colour" --at 2999-01-01
mkdir "$mnt/two" && touch "$mnt"/two/{x,y} && mkdir "$snapshots/two" && rm "$mnt"/two/{x,y}
undelete "$mnt"/two/{x,never,y} >/dev/null 2>&1
is "$? $(ls -m "$mnt/two")" "1 x, y" "undelete continues with the remaining paths after one fails"
rm -r "$mnt/two" && rmdir "$snapshots/two"
mkdir "$mnt/here" && echo final >"$mnt/here/draft"
unmount_store
mount_store snapshot_interval=300ms || exit 1
(cd "$mnt/here" && rm -r "$mnt/here" && undelete draft >/dev/null)
is "$(cat "$mnt/here/draft")" final \
  "the first rm after mounting can be undone immediately, even from inside the deleted directory"
"$QUORUMFS" gc --history "$mnt" >/dev/null
rm "$mnt/here/draft"
passes "the first rm after the history was purged can be undone" undelete "$mnt/here/draft"

# --- a tree ---
mkdir -p "$mnt/a/below/deep" "$mnt/a/shared"
echo one >"$mnt/a/one" && : >"$mnt/a/empty" && random_bytes 300000 >"$mnt/a/below/long"
ln "$mnt/a/below/long" "$mnt/a/link" && ln -s ../one "$mnt/a/below/symlink" && mkfifo "$mnt/a/fifo"
truncate -s 50M "$mnt/a/sparse" && patch_at "$mnt/a/sparse" 20000000 middle
setfattr -n user.taste -v sweet "$mnt/a/one" "$mnt/a/below" && setfacl -m u:nobody:r "$mnt/a/one"
echo before >"$mnt/a/shared/plain" && mkfifo "$mnt/a/shared/pipe" && setfacl -d -m u:nobody:rwx "$mnt/a/shared"
[ "$(id -u)" -ne 0 ] ||
  { chown -h 12:34 "$mnt/a/link" "$mnt/a/below/symlink" "$mnt/a/below" && chmod 4711 "$mnt/a/link"; }
chmod 400 "$mnt/a/empty" && chmod 500 "$mnt/a/below/deep" && touch -d 2001-02-03 "$mnt/a/one" "$mnt/a/below"
mkdir "$snapshots/whole"
before=$(describe "$mnt/a")
without_directory_times() { awk '$2 == "d" { $8 = "" } 1'; }
mv "$mnt/a" "$mnt/b" && rm -rf "$mnt/b" && undelete "$mnt/b" >/dev/null
is "$(describe "$mnt/b" | without_directory_times)" "$(without_directory_times <<<"$before")" \
  "a tree returns from the trash with its attributes and links"
undelete "$mnt/a" --at whole >/dev/null
mv "$mnt/a" "$mnt/c" && mkdir "$mnt/a"
fails_with 1 "quorumfs restore" "a tree that was moved away is not in the trash" undelete "$mnt/a"
is_empty "$(ls "$mnt/a")" "without --at, undelete restores nothing of the tree"
is "$(undelete "$mnt/a" --at whole --json | jq -c '[.at, .restored, .failed, .skipped]')" '["whole",12,0,[]]' \
  "undelete restores a tree that was moved away and replaced by an empty directory"
touch -r "$mnt/c" "$mnt/a" # undelete does not restore the times of a directory that already exists.
is "$(describe "$mnt/a")" "$before" "the restored tree has its original attributes and links"
is "$(describe "$mnt/c")" "$before" "the tree that was moved away is unchanged"
passes "a restored sparse file keeps its holes" test "$(stat -c %b "$mnt/a/sparse")" -lt 1000
echo changed >"$mnt/a/below/long"
is "$(stat -c %s "$mnt/c/below/long")" 300000 "writing to a restored file does not change the file that was moved away"
rm -r "$mnt/a/shared/"* "$mnt/a/below" && ln -s "$work" "$mnt/a/below"
is "$(undelete "$mnt/a" --at whole --json 2>/dev/null |
  jq -c "[.restored, .failed, (.skipped | index(\"$mnt/a/below\") != null)]")" '[2,1,true]' \
  "a symbolic link in place of a directory is kept and counted as a failure"
passes "undelete does not follow a symbolic link in place of a directory" test ! -e "$work/long"
is "$(getfacl -cp "$mnt/a/shared/"*)" "$(getfacl -cp "$mnt/c/shared/"*)" \
  "a restored file does not inherit its directory's default ACL"
rm -r "$mnt/a"
has "$(undelete "$mnt/a/below/long" --at whole)" "3 restored from" "undelete creates missing parent directories"
mkdir "$work/into"
passes "--into restores a tree to a directory outside the mount" undelete "$mnt/a" --at whole --into "$work/into"
passes "the tree restored outside the mount matches the original" \
  diff -r --no-dereference -x fifo -x pipe "$work/into/a" "$mnt/c"

# --- several paths, with a new automatic snapshot between two of them ---
mkdir "$mnt/pair" "$work/pair" && echo old >"$mnt/pair/b" && echo old >"$mnt/pair/a"
within 60 grep -qs old "$at/-0s/pair/a"
mkfifo "$work/said" && exec 5<>"$work/said"
# A full pipe blocks the command after the first path.
dd if=/dev/zero of="$work/said" bs=4096 oflag=nonblock 2>/dev/null
"$QUORUMFS" undelete "$mnt"/pair/{a,b} --at -0s --into "$work/pair" >"$work/said" &
waiting=$!
within 60 test -e "$work/pair/a"
echo new >"$mnt/pair/b"
within 60 grep -qs new "$at/-0s/pair/b"
head -c 8192 <&5 >/dev/null
wait "$waiting"
exec 5<&-
is "$(cat "$work"/pair/{a,b})" $'old\nold' "all paths of one undelete command come from the same snapshot"

# --- bad input ---
fails_with 2 "expected the name of a snapshot, or a time" "--at refuses a value that is neither a snapshot nor a time" \
  undelete "$mnt/a" --at tomorrow
fails_with 2 "not a path" "--at refuses a path" undelete "$mnt/a" --at ../..
fails_with 1 "no snapshot exists at or before" "--at fails for a time before the oldest snapshot" \
  undelete "$mnt/a" --at -99d
fails_with 1 "does not exist in snapshot whole" "undelete fails for a path that the snapshot does not contain" \
  undelete "$mnt/never" --at whole
fails_with 1 "No such file" "--into fails for a directory that does not exist" \
  undelete "$mnt/a" --at whole --into "$work/nothing"
fails_with 1 "Read-only" "--into fails for the read-only snapshots directory" \
  undelete "$mnt/a" --at whole --into "$snapshots"
fails_with 1 "" "a snapshot name that is not valid UTF-8 is refused" mkdir "$snapshots/"$'\xff'
fails_with 2 "have no version; omit --json" "get --json refuses a path in a snapshot" \
  "$QUORUMFS" get --json "$snapshots/whole/a"
fails_with 1 '"not-found"' "undelete --json reports errors as JSON" undelete --json "$mnt/never"

# --- a large value that is patched, deleted, restored and patched again ---
step() { # NAME OFFSET
  patch_at "$mnt/long" "$2" "$1" && patch_at "$work/long" "$2" "$1"
  mkdir "$snapshots/$1" && cp "$work/long" "$work/long-$1"
}
random_bytes 500000 | tee "$work/long" >"$mnt/long"
step patched 70000
step more 200000
rm "$mnt/long"
undelete "$mnt/long" --at patched >/dev/null && cp "$work/long-patched" "$work/long"
step restored 70003
patch_at "$mnt/long" 400000 last && patch_at "$work/long" 400000 last
"$QUORUMFS" gc --history "$mnt" >/dev/null && "$QUORUMFS" gc "$mnt" >/dev/null
unmount_store
mount_store snapshot_interval=10s || exit 1
passes "a large file that was patched, restored and patched again has the right content" cmp "$mnt/long" "$work/long"
for name in patched more restored; do
  passes "the large file has the right content in the snapshot '$name'" cmp "$snapshots/$name/long" "$work/long-$name"
done

# --- many keys ---
keys=${KEYS:-1100}
python3 - "$mnt/many" "$keys" <<'END'
import os, sys
for i in range(int(sys.argv[2])):
    path = f"{sys.argv[1]}/{i // 1000}/{i}"
    if i % 1000 == 0:
        os.makedirs(os.path.dirname(path))
    if i % 100 == 99:
        os.link(f"{sys.argv[1]}/{i // 1000}/{i - 1}", path)
        continue
    with open(path, "w") as file:
        file.write(f"value {i}\n" * 10)
    if i % 10 == 0:
        os.setxattr(path, "user.number", b"%d" % i)
END
mkdir "$snapshots/many"
before=$(describe "$mnt/many" | md5sum)
rm -r "$mnt/many"
began=$(now_ms)
said=$(undelete "$mnt/many" --at many)
diag "$keys keys were restored in $(($(now_ms) - began)) ms"
has "$said" "$((keys + (keys + 999) / 1000 + 1)) restored from" "undelete restores $keys deleted keys"
is "$(describe "$mnt/many" | md5sum)" "$before" "the $keys restored keys have their original attributes and links"
rm -r "$mnt/many"
has_begun() { compgen -G "$mnt/.undelete-*/0/200" >/dev/null || test -e "$mnt/many"; }
for signal in KILL TERM; do
  "$QUORUMFS" undelete "$mnt/many" --at many >/dev/null 2>&1 &
  within 60 has_begun
  kill -$signal $! 2>/dev/null
  wait $! 2>/dev/null
  # Retry, because a write of the killed process may still be applied.
  [ $signal = TERM ] || within 60 rm -rf "$mnt"/.undelete-*
done
is_empty "$(find "$mnt" -name '.undelete-*')" "undelete leaves no temporary directory after SIGTERM"
undelete "$mnt/many" --at many >/dev/null
is "$(describe "$mnt/many" | md5sum)" "$before" \
  "undelete restores the whole tree when it is run again after SIGKILL and SIGTERM"
unmount_store
finish
