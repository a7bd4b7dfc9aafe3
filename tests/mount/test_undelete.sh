#!/usr/bin/env bash
# Goal: `quorumfs undelete` restores missing files with their attributes and hard links, and leaves existing files unchanged.
# KEYS=100000 gives the size that should take less than 30 s. The time is reported but not checked.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store history_step=300 || exit 1
export at=$mnt/.quorumfs/at snapshots=$mnt/.quorumfs/snapshots
undelete() { "$QUORUMFS" undelete "$@"; }
describe() { (cd "$1" && find . -printf '%p %y %m %U %G %s %n %T@ %l\n' | sort && find . | sort | xargs getfattr -h -d -m - &&
  find . -type f | sort | xargs -r md5sum); }
patch_at() { printf %s "$3" | dd of="$1" bs=100 seek="$2" oflag=seek_bytes conv=notrunc status=none; }

# --- one file ---
fails_with 1 "no moment" "nothing comes from nothing" undelete "$mnt/colour"
for value in blue green; do
  echo $value >"$mnt/colour"
  within 60 grep -qs $value "$at/-0s/colour"
done
rm "$mnt/colour"
within 60 not test -e "$at/-0s/colour"
has "$(cd "$mnt" && undelete colour)" "1 brought back" "a file comes back"
is "$(cat "$mnt/colour")" green "from the newest moment that has it"
echo red >"$mnt/colour"
has "$(undelete "$mnt/colour")" "is there and stays: $mnt/colour" "what is there is listed"
is "$(cat "$mnt/colour")" red "and stays"
within 60 grep -qs red "$at/-0s/colour"
undelete "$mnt/colour" --into "$work" >/dev/null
is "$(cat "$work/colour")" green "--into brings the version before the present one"
fails_with 1 "has a 'colour' already" "a name that is taken there is an error" undelete "$mnt/colour" --into "$work"
for value in v1 v2; do
  echo $value >"$mnt/dated" && touch -d 2020-01-01 "$mnt/dated" && mkdir "$snapshots/$value"
done
chmod 600 "$mnt/dated"
undelete "$mnt/dated" --into "$work" >/dev/null
is "$(cat "$work/dated")" v1 "also one of the same size and time"
rm "$mnt/dated" && rmdir "$snapshots"/v[12]
fails_with 2 "is in the future" "and so is a time that has not come" undelete "$mnt/colour" --at 2999-01-01
mkdir "$mnt/two" && touch "$mnt"/two/{x,y} && mkdir "$snapshots/two" && rm "$mnt"/two/{x,y}
undelete "$mnt"/two/{x,never,y} >/dev/null 2>&1
is "$? $(ls -m "$mnt/two")" "1 x, y" "of several paths each is tried"
rm -r "$mnt/two" && rmdir "$snapshots/two"
mkdir "$mnt/here" && echo final >"$mnt/here/draft"
unmount_store
mount_store history_step=300 || exit 1
(cd "$mnt/here" && rm -r "$mnt/here" && undelete draft >/dev/null)
is "$(cat "$mnt/here/draft")" final "the first rm of a mount is undone at once, also from the deleted directory"
"$QUORUMFS" gc --past "$mnt" >/dev/null
rm "$mnt/here/draft"
passes "and so is the first one after gc --past" undelete "$mnt/here/draft"

# --- a tree ---
mkdir -p "$mnt/a/below/deep" "$mnt/a/shared"
echo one >"$mnt/a/one" && : >"$mnt/a/empty" && random_bytes 300000 >"$mnt/a/below/long"
ln "$mnt/a/below/long" "$mnt/a/link" && ln -s ../one "$mnt/a/below/symlink" && mkfifo "$mnt/a/fifo"
truncate -s 50M "$mnt/a/sparse" && patch_at "$mnt/a/sparse" 20000000 middle
setfattr -n user.taste -v sweet "$mnt/a/one" "$mnt/a/below" && setfacl -m u:nobody:r "$mnt/a/one"
echo before >"$mnt/a/shared/plain" && mkfifo "$mnt/a/shared/pipe" && setfacl -d -m u:nobody:rwx "$mnt/a/shared"
[ "$(id -u)" -ne 0 ] || { chown -h 12:34 "$mnt/a/link" "$mnt/a/below/symlink" "$mnt/a/below" && chmod 4711 "$mnt/a/link"; }
chmod 400 "$mnt/a/empty" && chmod 500 "$mnt/a/below/deep" && touch -d 2001-02-03 "$mnt/a/one" "$mnt/a/below"
mkdir "$snapshots/whole"
before=$(describe "$mnt/a")
mv "$mnt/a" "$mnt/c" && mkdir "$mnt/a"
fails_with 2 "is a tree" "a tree needs --at" undelete "$mnt/a"
is "$(undelete --json "$mnt/a" 2>/dev/null | jq '.moments[] | select(.at == "whole") | .names')" 12 "without it the moments are listed"
is "$(ls "$mnt/a")" "" "and nothing is done"
is "$(undelete "$mnt/a" --at whole --json | jq -c '[.at, .restored, .failed, .stayed]')" '["whole",12,0,[]]' "mv a c; mkdir a; undelete a"
touch -r "$mnt/c" "$mnt/a" # undelete does not restore the times of a directory that already exists.
is "$(describe "$mnt/a")" "$before" "the tree is back, with attributes and links"
is "$(describe "$mnt/c")" "$before" "and the one that was moved is whole"
passes "holes stay holes" test "$(stat -c %b "$mnt/a/sparse")" -lt 1000
echo changed >"$mnt/a/below/long"
is "$(stat -c %s "$mnt/c/below/long")" 300000 "they are new files"
rm -r "$mnt/a/shared/"* "$mnt/a/below" && ln -s "$work" "$mnt/a/below"
is "$(undelete "$mnt/a" --at whole --json 2>/dev/null | jq -c "[.restored, .failed, (.stayed | index(\"$mnt/a/below\") != null)]")" '[2,1,true]' \
  "a symbolic link in the place of a directory stays, and that counts as a failure"
passes "and is not followed" test ! -e "$work/long"
is "$(getfacl -cp "$mnt/a/shared/"*)" "$(getfacl -cp "$mnt/c/shared/"*)" "a file inherits no access list that it did not have"
rm -r "$mnt/a"
has "$(undelete "$mnt/a/below/long" --at whole)" "3 brought back" "directories on the way are made"
mkdir "$work/into"
passes "--into takes another directory" undelete "$mnt/a" --at whole --into "$work/into"
passes "also outside the mount" diff -r --no-dereference -x fifo -x pipe "$work/into/a" "$mnt/c"

# --- several paths, with a new automatic snapshot between two of them ---
mkdir "$mnt/pair" "$work/pair" && echo old >"$mnt/pair/b" && echo old >"$mnt/pair/a"
within 60 grep -qs old "$at/-0s/pair/a"
mkfifo "$work/said" && exec 5<>"$work/said"
dd if=/dev/zero of="$work/said" bs=4096 oflag=nonblock 2>/dev/null # the pipe is full, so the command waits after the first path
"$QUORUMFS" undelete "$mnt"/pair/{a,b} --at -0s --into "$work/pair" >"$work/said" &
waiting=$!
within 60 test -e "$work/pair/a"
echo new >"$mnt/pair/b"
within 60 grep -qs new "$at/-0s/pair/b"
head -c 8192 <&5 >/dev/null
wait "$waiting"
exec 5<&-
is "$(cat "$work"/pair/{a,b})" $'old\nold' "all paths of a command come from one moment"

# --- bad input ---
fails_with 2 "is no snapshot, and no time" "--at of nonsense" undelete "$mnt/a" --at tomorrow
fails_with 2 "no path" "--at of a path" undelete "$mnt/a" --at ../..
fails_with 1 "no moment is as old" "--at of long ago" undelete "$mnt/a" --at -99d
fails_with 1 "was not there" "a path that the moment lacks" undelete "$mnt/never" --at whole
fails_with 1 "No such file" "--into of nothing" undelete "$mnt/a" --at whole --into "$work/nothing"
fails_with 1 "Read-only" "--into the snapshots" undelete "$mnt/a" --at whole --into "$snapshots"
fails_with 1 "" "a snapshot whose name is no UTF-8" mkdir "$snapshots/"$'\xff'
fails_with 2 "has no version: leave --json out" "get --json of the past" "$QUORUMFS" get --json "$snapshots/whole/a"
fails_with 1 '"not-found"' "errors as JSON" undelete --json "$mnt/never"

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
"$QUORUMFS" gc --past "$mnt" >/dev/null && "$QUORUMFS" gc "$mnt" >/dev/null
unmount_store
mount_store || exit 1
passes "it has the right bytes now" cmp "$mnt/long" "$work/long"
for name in patched more restored; do passes "and at the moment '$name'" cmp "$snapshots/$name/long" "$work/long-$name"; done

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
diag "$keys keys came back in $(($(now_ms) - began)) ms"
has "$said" "$((keys + (keys + 999) / 1000 + 1)) brought back" "$keys deleted keys come back"
is "$(describe "$mnt/many" | md5sum)" "$before" "with attributes and links"
rm -r "$mnt/many"
has_begun() { compgen -G "$mnt/.undelete-*/0/200" >/dev/null || test -e "$mnt/many"; }
for signal in KILL TERM; do
  "$QUORUMFS" undelete "$mnt/many" --at many >/dev/null 2>&1 &
  within 60 has_begun
  kill -$signal $! 2>/dev/null
  wait $! 2>/dev/null
  [ $signal = TERM ] || within 60 rm -rf "$mnt"/.undelete-* # Retry, because a write of the killed process may still be applied.
done
is "$(find "$mnt" -name '.undelete-*')" "" "a command that is asked to end leaves no draft"
undelete "$mnt/many" --at many >/dev/null
is "$(describe "$mnt/many" | md5sum)" "$before" "also when it is killed, interrupted, and run again"
unmount_store
finish
