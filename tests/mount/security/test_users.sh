#!/usr/bin/env bash
# Goal: an ordinary user can mount through fusermount3, and other users get exactly the access that modes and owners
# allow. The test replaces /dev/fuse in its own mount namespace, so the machine is not changed.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
if [ -z "${IN_NAMESPACE-}" ]; then
  skip "ordinary users can mount and use a store" "only root can make a namespace"
  finish
fi

chmod 755 "$work"
mkdir "$work/home" "$work/dev" "$work/bin"
chown 65534:65534 "$work/home"
# Copy the program, because the build directory may be inaccessible to an ordinary user.
cp "$QUORUMFS" "$QUORUMFS-etcd.so" "$work/bin"
chmod 755 "$work/bin" "$work/bin/quorumfs"
QUORUMFS=$work/bin/quorumfs
as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups env "HOME=$work/home" XDG_DATA_HOME=)

mount_store allow_other || exit 1
echo shared >"$mnt/shared"
(umask 077 && echo secret >"$mnt/secret")
mkdir -m 1777 "$mnt/tmp"
is "$("${as_user[@]}" cat "$mnt/shared")" shared "another user can read a world-readable file"
fails_with 1 "Permission denied" "another user cannot read a private file" "${as_user[@]}" cat "$mnt/secret"
fails_with 1 "Permission denied" "another user cannot write to a file without write permission" \
  "${as_user[@]}" bash -c "echo x > '$mnt/shared'"
passes "another user can create a file in a world-writable directory" \
  "${as_user[@]}" bash -c "echo own > '$mnt/tmp/own'"
is "$(stat -c %u:%g "$mnt/tmp/own")" 65534:65534 "a new file belongs to the user who created it"
fails_with 1 "Operation not permitted" "chown needs root" "${as_user[@]}" chown 0 "$mnt/tmp/own"
mkdir -m 777 "$mnt/unprotected" # In a sticky directory, put would refuse the user's files.
# The user keeps a descriptor of one of the user's files open, while root creates a new file with the same name.
for way in delete put; do
  rm -f "$mnt/unprotected/name"
  "${as_user[@]}" touch "$mnt/unprotected/name"
  exec 7>>"$mnt/unprotected/name"
  if [ $way = put ]; then
    "$QUORUMFS" put "$mnt/unprotected/name" x && rm "$mnt/unprotected/name"
  else
    "$QUORUMFS" delete "$mnt/unprotected/name"
  fi >/dev/null
  (umask 077 && echo secret >"$mnt/unprotected/name")
  "${as_user[@]}" bash -c 'echo evil >&7' 2>/dev/null
  exec 7>&-
  is "$(cat "$mnt/unprotected/name")" secret \
    "after $way, an old descriptor cannot write to a new file with the same name"
done
rm "$mnt/unprotected/name"
# Root puts a value to a file that the user has created but not yet written. The user can still write to that file, so
# the user must remain its owner.
mkfifo -m 666 "$work/go"
for i in 1 2 3 4 5; do
  "${as_user[@]}" bash -c "exec 7>'$mnt/unprotected/made'; echo >'$work/go'; read -r <'$work/go'; echo mine >&7" &
  read -r <"$work/go"
  "$QUORUMFS" put "$mnt/unprotected/made" secret >/dev/null
  echo >"$work/go"
  wait $!
  stat -c %u "$mnt/unprotected/made"
  rm "$mnt/unprotected/made"
done >"$work/owners"
is "$(sort -u "$work/owners")" 65534 "root's put to a file that a user has just created keeps that user as the owner"
rmdir "$mnt/unprotected"
fails_with 1 "Permission denied" "put is refused without write permission on the file" \
  "${as_user[@]}" "$QUORUMFS" put "$mnt/shared" x
fails_with 1 "Permission denied" "put of a new key is refused without write permission on the directory" \
  "${as_user[@]}" "$QUORUMFS" put "$mnt/new" x
fails_with 1 "Permission denied" "delete is refused without write permission on the directory" \
  "${as_user[@]}" "$QUORUMFS" delete "$mnt/shared"
is "$(cat "$mnt/shared") $("${as_user[@]}" "$QUORUMFS" put "$mnt/shared" x --json 2>&1 | sed 's/,.*//')" \
  'shared {"code":"denied"' "a refused put changes nothing, and --json reports the code denied"
is "$("${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/d/put" one) $(stat -c %u:%g "$mnt/tmp/d/put")" "applied 65534:65534" \
  "another user can put a key in a world-writable directory"
is "$(head -c 5000000 /dev/zero |
  "${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/d/large" -) $(stat -c %s "$mnt/tmp/d/large")" "applied 5000000" \
  "another user can put a value of 5 MB"
fails_with 1 "Permission denied" "a put of 5 MB is refused without write permission" \
  "${as_user[@]}" bash -c "head -c 5000000 /dev/zero | '$QUORUMFS' put '$mnt/shared' -"
is "$("${as_user[@]}" "$QUORUMFS" delete "$mnt/tmp/d/put" && ls "$mnt/tmp/d")" $'applied\nlarge' \
  "another user can delete a key that the user owns"
echo root >"$mnt/tmp/root" && chmod 666 "$mnt/tmp/root"
fails_with 1 "Permission denied" "a user cannot delete another user's key in a sticky directory" \
  "${as_user[@]}" "$QUORUMFS" delete "$mnt/tmp/root"
is "$("${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/root" x)" applied \
  "a user can put to another user's writable key in a sticky directory"
fails_with 1 "the user who mounted the store may use timestamps" \
  "only the user who mounted the store may use the highest timestamps" \
  "${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/own" x --timestamp 18446744073709551615
SEED=$SEED
is_empty "$(python3 "$top/tests/mount/security/permissions.py" "$mnt" "${PERMISSIONS:-$(sized 40 150)}" \
  "$SEED" 2> >(sed 's/^/# /' >&2))" "put, delete and watch enforce the same permissions as the kernel, seed $SEED"
mkdir -m 700 "$mnt/closed"
mkfifo -m 666 "$work/seen"
"${as_user[@]}" tail -f "$mnt/.quorumfs/public-events" >"$work/seen" 2>/dev/null &
tail=$!
"${as_user[@]}" "$QUORUMFS" watch "$mnt" --count 3 >"$work/watched" &
watcher=$!
exec 8<"$work/seen"
watches() { readlink "/proc/$1"/fd/* | grep -qxF "$mnt/.quorumfs/public-events"; }
within 60 watches "$tail" && within 60 watches "$watcher"
echo x >"$mnt/closed/k"
"$QUORUMFS" put "$mnt/tmp/d/k" x >/dev/null
mv "$mnt/closed/k" "$mnt/tmp/k"
mv "$mnt/tmp/k" "$mnt/closed/k"
wait "$watcher"
is "$(cut -d ' ' -f 3- "$work/watched")" $'put tmp/d/k\nput tmp/k\ndelete tmp/k' \
  "watch shows another user only the changes in directories that the user may list"
is "$(head -n 3 <&8 | cut -d ' ' -f 2-)" "$(cut -d ' ' -f 2- "$work/watched")" \
  ".quorumfs/public-events shows another user the same changes as watch"
exec 8<&-
kill "$tail"
mkdir -m 711 "$mnt/unlisted" && mkdir -m 755 "$mnt/unlisted/open" && echo x >"$mnt/unlisted/file"
ln -s ../tmp "$mnt/unlisted/link" && ln -s tmp "$mnt/current"
for path in unlisted unlisted/file unlisted/absent/file unlisted/link/own; do
  fails_with 1 "you may not list $mnt/unlisted," "watch refuses $path, whose changes the user may not see" \
    timeout 60 "${as_user[@]}" "$QUORUMFS" watch "$mnt/$path"
done
change_until_exit() { echo x >"$mnt/unlisted/open/k" && ! kill -0 "$watcher" 2>/dev/null; }
"${as_user[@]}" "$QUORUMFS" watch "$mnt/unlisted/open" --count 1 >/dev/null &
watcher=$!
within 60 change_until_exit
wait "$watcher"
is $? 0 "watch accepts a listable directory inside such a directory"
timeout 60 "${as_user[@]}" "$QUORUMFS" watch "$mnt/current/file" >"$work/watched" 2>&1 &
watcher=$!
is_reported() { echo x >"$mnt/tmp/file" && test -s "$work/watched"; }
within 60 is_reported
ln -sfn unlisted "$mnt/current"
wait "$watcher"
is "$? $(grep -c "you may not list" "$work/watched")" "1 1" "a watch ends when a link is switched to such a directory"
if has_nodes "another user cannot change a node's state"; then
  fails_with 1 "Permission denied" "another user cannot change a node's state" \
    "${as_user[@]}" bash -c "echo down > '$mnt/.quorumfs/nodes/1/state'"
  fails_with 1 "only root and the user who mounted the store" "another user cannot change a setting" \
    "${as_user[@]}" "$QUORUMFS" config "$mnt" history=0
fi
is "$("${as_user[@]}" "$QUORUMFS" get "$mnt/shared")" shared "another user can run get"
passes "another user can run status" "${as_user[@]}" "$QUORUMFS" status "$mnt"
if has_nodes "another user cannot list the store's directory"; then
  fails_with 2 "Permission denied" "another user cannot list the store's directory" "${as_user[@]}" ls "$store"
fi
fails_with 1 "the user who mounted the store may unmount it" "another user cannot unmount the store" \
  "${as_user[@]}" "$QUORUMFS" umount "$mnt"
fails_with 1 "the user who mounted the store may unmount it" "another user cannot unmount the store with --lazy" \
  "${as_user[@]}" "$QUORUMFS" umount --lazy "$mnt"
unmount_store
mount_store || exit 1
fails_with 1 "Permission denied" "without allow_other, another user cannot access the mount" \
  "${as_user[@]}" cat "$mnt/shared"
unmount_store

read -r major minor < <(stat -c '%t %T' /dev/fuse)
if ! mount -t tmpfs -o dev,mode=755 none "$work/dev" || ! mknod "$work/dev/fuse" c $((16#$major)) $((16#$minor)); then
  skip "an ordinary user can mount a store" "no device can be made here"
  finish
fi
chmod 600 "$work/dev/fuse"
mount --bind "$work/dev/fuse" /dev/fuse
kv=$work/home/kv
patient=timeout=${request_timeout_ms}ms
fails_with 2 "chmod 666 /dev/fuse" "mount explains how to get access to /dev/fuse when it is denied" \
  "${as_user[@]}" "$QUORUMFS" mount "$kv"
fails_with 125 "chmod 666 /dev/fuse" "'with' explains how to get access to /dev/fuse" \
  "${as_user[@]}" "$QUORUMFS" with true
is_empty "$(ls -A "$work/home")" "the failed mount creates no files"
chmod 666 "$work/dev/fuse"
if ! grep -qs '^user_allow_other' /etc/fuse.conf; then
  fails_with 2 "user_allow_other" "an ordinary user needs user_allow_other in fuse.conf to use allow_other" \
    "${as_user[@]}" "$QUORUMFS" mount -o allow_other "$kv"
fi
fails_with 2 "fusermount3 is missing" "mount reports that fusermount3 is missing" \
  unshare -m sh -c 'mount --bind /dev/null "$(command -v fusermount3)" && exec "$@"' sh "${as_user[@]}" \
  "$QUORUMFS" mount "$kv"
inside=("${as_user[@]}" env --ignore-signal=CHLD "PATH=$kv/bin" "$QUORUMFS")
for signal in KILL TERM; do
  passes "an ordinary user whose PATH leads into the mount point can mount, before SIG$signal" \
    "${inside[@]}" mount -o "$patient" "$kv"
  pid=$("${inside[@]}" status --json "$kv" | jq .pid)
  kill -$signal "$pid"
  within 60 dead "$pid"
done
passes "SIGTERM unmounts although PATH leads into the mount" not is_mounted "$kv"
passes "an ordinary user can mount a store" "${as_user[@]}" "$QUORUMFS" mount -o "$patient" "$kv"
user_pid() { "${as_user[@]}" sed -n 's/^  "pid": \([0-9]*\),*$/\1/p' "$kv/.quorumfs/status.json"; }
user_pid >>"$work/pids"
passes "an ordinary user can write a file in the user's own mount" "${as_user[@]}" bash -c "echo mine > '$kv/k'"
is "$("${as_user[@]}" cat "$kv/k")" mine "an ordinary user can read the file back"
is "$("${as_user[@]}" "$QUORUMFS" put "$kv/p" v)" applied "an ordinary user can run put in the user's own mount"
fails_with 3 "$kv: Permission denied (user nobody mounted it without allow_other); \
run the command as that user: sudo -u nobody quorumfs status $kv" \
  "status explains to root how to query a user's private mount" "$QUORUMFS" status "$kv"
passes "an ordinary user can change a node's state in the user's own mount" \
  "${as_user[@]}" bash -c "echo down > '$kv/.quorumfs/nodes/1/state' && echo up > '$kv/.quorumfs/nodes/1/state'"
is "$(stat -c %U "$work/home/.local/share/quorumfs/default")" nobody "the store is below the user's home"
passes "an ordinary user can unmount the store" "${as_user[@]}" "$QUORUMFS" umount "$kv"
passes "the user's mount is gone after umount" not is_mounted "$kv"
passes "an ordinary user can mount the store again" "${as_user[@]}" "$QUORUMFS" mount -o "$patient" "$kv"
pid=$(user_pid)
echo "$pid" >>"$work/pids"
kill -KILL "$pid"
# A process can show as a zombie while some of its threads still hold the store open.
ended() { dead "$pid" && [ "$(find /proc/"$pid"/task -mindepth 1 -maxdepth 1 | wc -l)" -le 1 ]; }
within 60 ended
mount_store allow_other || exit 1
fails_with 3 "the daemon that served $kv is no longer running" \
  "after a crash, status without a path reports the user's dead mount, not another user's store" \
  env -u QUORUMFS "${as_user[@]}" "$QUORUMFS" status
unmount_store
passes "an ordinary user can mount over the dead mount after a crash" "${as_user[@]}" "$QUORUMFS" mount "$kv"
user_pid >>"$work/pids"
is "$("${as_user[@]}" cat "$kv/k")" mine "the user's data survives the crash"
passes "an ordinary user can unmount the recovered store" "${as_user[@]}" "$QUORUMFS" umount "$kv"

passes "an ordinary user can mount the recovered store again" "${as_user[@]}" "$QUORUMFS" mount -o "$patient" "$kv"
former=$(user_pid)
echo "$former" >>"$work/pids"
"${as_user[@]}" tail -f "$kv/k" >/dev/null 2>&1 &
reader=$!
has_it_open() { readlink "/proc/$reader"/fd/* | grep -qxF "$kv/k"; }
within 60 has_it_open
passes "an ordinary user can detach a busy mount with umount --lazy" "${as_user[@]}" "$QUORUMFS" umount --lazy "$kv"
passes "an ordinary user can mount another store on the same mount point" \
  "${as_user[@]}" "$QUORUMFS" mount -o "store=$work/home/other,$patient" "$kv"
user_pid >>"$work/pids"
kill -TERM "$former"
within 60 dead "$former"
passes "the new mount stays in place when the previous daemon exits" "${as_user[@]}" "$QUORUMFS" status "$kv"
kill "$reader"
wait "$reader" 2>/dev/null
passes "an ordinary user can unmount the second store" "${as_user[@]}" "$QUORUMFS" umount "$kv"
umount /dev/fuse
umount "$work/dev"
finish
