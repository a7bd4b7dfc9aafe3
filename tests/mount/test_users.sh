#!/usr/bin/env bash
# Goal: an ordinary user can mount through fusermount3, and other users get exactly the access that modes and owners allow. The
# test replaces /dev/fuse in its own mount namespace, so the machine is not changed.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
if [ -z "${IN_NAMESPACE-}" ]; then
  skip "ordinary users" "only root can make a namespace"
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
is "$("${as_user[@]}" cat "$mnt/shared")" shared "another user reads what modes allow"
fails_with 1 "Permission denied" "and nothing else" "${as_user[@]}" cat "$mnt/secret"
fails_with 1 "Permission denied" "nor writes" "${as_user[@]}" bash -c "echo x > '$mnt/shared'"
passes "but does in a directory for all" "${as_user[@]}" bash -c "echo own > '$mnt/tmp/own'"
is "$(stat -c %u:%g "$mnt/tmp/own")" 65534:65534 "as the owner"
fails_with 1 "Operation not permitted" "chown needs root" "${as_user[@]}" chown 0 "$mnt/tmp/own"
# The user keeps a descriptor of one of the user's files open, while root creates a new file with the same name.
for way in delete put; do
  rm -f "$mnt/tmp/name"
  "${as_user[@]}" touch "$mnt/tmp/name"
  exec 7>>"$mnt/tmp/name"
  if [ $way = put ]; then "$QUORUMFS" put "$mnt/tmp/name" x && rm "$mnt/tmp/name"; else "$QUORUMFS" delete "$mnt/tmp/name"; fi >/dev/null
  (umask 077 && echo secret >"$mnt/tmp/name")
  "${as_user[@]}" bash -c 'echo evil >&7' 2>/dev/null
  exec 7>&-
  is "$(cat "$mnt/tmp/name")" secret "after $way a descriptor does not write into the next file of its name"
done
rm "$mnt/tmp/name"
# Root puts a value to a file that the user has created but not yet written. The user can still write to that file, so the user
# must remain its owner.
mkfifo -m 666 "$work/go"
for i in 1 2 3 4 5; do
  "${as_user[@]}" bash -c "exec 7>'$mnt/tmp/made'; echo >'$work/go'; read -r <'$work/go'; echo mine >&7" &
  read -r <"$work/go"
  "$QUORUMFS" put "$mnt/tmp/made" secret >/dev/null
  echo >"$work/go"
  wait $!
  stat -c %u "$mnt/tmp/made"
  rm "$mnt/tmp/made"
done >"$work/owners"
is "$(sort -u "$work/owners")" 65534 "a put over a file that a user has just made leaves it his"
fails_with 1 "Permission denied" "put does not go around permissions" "${as_user[@]}" "$QUORUMFS" put "$mnt/shared" x
fails_with 1 "Permission denied" "nor for a new key" "${as_user[@]}" "$QUORUMFS" put "$mnt/new" x
fails_with 1 "Permission denied" "nor does delete" "${as_user[@]}" "$QUORUMFS" delete "$mnt/shared"
is "$(cat "$mnt/shared") $("${as_user[@]}" "$QUORUMFS" put "$mnt/shared" x --json 2>&1 | sed 's/,.*//')" 'shared {"code": "denied"' "nothing changed, and scripts are told why"
is "$("${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/d/put" one) $(stat -c %u:%g "$mnt/tmp/d/put")" "applied 65534:65534" "another user puts where he may write"
is "$(head -c 5000000 /dev/zero | "${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/d/large" -) $(stat -c %s "$mnt/tmp/d/large")" "applied 5000000" "also 5 MB"
fails_with 1 "Permission denied" "5 MB are not even taken where he may not" \
  "${as_user[@]}" bash -c "head -c 5000000 /dev/zero | '$QUORUMFS' put '$mnt/shared' -"
is "$("${as_user[@]}" "$QUORUMFS" delete "$mnt/tmp/d/put" && ls "$mnt/tmp/d")" $'applied\nlarge' "and deletes"
echo root >"$mnt/tmp/root" && chmod 666 "$mnt/tmp/root"
fails_with 1 "Permission denied" "but not what is another's in a sticky directory" "${as_user[@]}" "$QUORUMFS" delete "$mnt/tmp/root"
is "$("${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/root" x)" applied "though he may write to it"
fails_with 1 "for the user who mounted the store" "the last timestamps are not for all" \
  "${as_user[@]}" "$QUORUMFS" put "$mnt/tmp/own" x --timestamp 18446744073709551615
SEED=$SEED
is "$(python3 "$top/tests/mount/permissions.py" "$mnt" "${PERMISSIONS:-150}" "$SEED" 2> >(sed 's/^/# /' >&2))" "" \
  "who may put, delete and watch is who may write, remove and list for the kernel, seed $SEED"
mkdir -m 700 "$mnt/closed"
mkfifo -m 666 "$work/seen"
"${as_user[@]}" tail -f "$mnt/.quorumfs/events" >"$work/seen" 2>/dev/null &
tail=$!
"${as_user[@]}" "$QUORUMFS" watch "$mnt" --count 3 >"$work/watched" &
watcher=$!
exec 8<"$work/seen"
watches() { readlink "/proc/$1"/fd/* | grep -qxF "$mnt/.quorumfs/events"; }
within 60 watches "$tail" && within 60 watches "$watcher"
echo x >"$mnt/closed/k"
"$QUORUMFS" put "$mnt/tmp/d/k" x >/dev/null
mv "$mnt/closed/k" "$mnt/tmp/k"
mv "$mnt/tmp/k" "$mnt/closed/k"
wait "$watcher"
is "$(cut -d ' ' -f 2- "$work/watched")" $'put tmp/d/k\nput tmp/k\ndelete tmp/k' \
  "watch tells another user what happens where he may look, and no name elsewhere"
is "$(head -n 3 <&8)" "$(cat "$work/watched")" "events does, too"
exec 8<&-
kill "$tail"
if has_nodes "who may switch nodes"; then
  fails_with 1 "Permission denied" "nodes are the mounter's to switch" \
    "${as_user[@]}" bash -c "echo down > '$mnt/.quorumfs/nodes/1/state'"
fi
is "$("${as_user[@]}" "$QUORUMFS" get "$mnt/shared")" shared "get is for all"
passes "status too" "${as_user[@]}" "$QUORUMFS" status "$mnt"
if has_nodes "who may read their files"; then
  fails_with 2 "Permission denied" "the store's files are not" "${as_user[@]}" ls "$store"
fi
fails_with 1 "only the user who mounted the store" "umount is not" "${as_user[@]}" "$QUORUMFS" umount "$mnt"
fails_with 1 "only the user who mounted the store" "nor with --lazy" "${as_user[@]}" "$QUORUMFS" umount --lazy "$mnt"
unmount_store
mount_store || exit 1
fails_with 1 "Permission denied" "without allow_other nobody else enters" "${as_user[@]}" cat "$mnt/shared"
unmount_store

read -r major minor < <(stat -c '%t %T' /dev/fuse)
if ! mount -t tmpfs -o dev,mode=755 none "$work/dev" || ! mknod "$work/dev/fuse" c $((16#$major)) $((16#$minor)); then
  skip "mounting as an ordinary user" "no device can be made here"
  finish
fi
chmod 600 "$work/dev/fuse"
mount --bind "$work/dev/fuse" /dev/fuse
kv=$work/home/kv
patient=timeout=$request_timeout_ms
fails_with 2 "chmod 666 /dev/fuse" "where /dev/fuse forbids it, it says how to allow it" \
  "${as_user[@]}" "$QUORUMFS" mount -c "$kv"
is "$(ls -A "$work/home")" "" "and makes nothing"
chmod 666 "$work/dev/fuse"
if ! grep -qs '^user_allow_other' /etc/fuse.conf; then
  fails_with 2 "user_allow_other" "allow_other needs root's consent" "${as_user[@]}" "$QUORUMFS" mount -c -o allow_other "$kv"
fi
fails_with 2 "fusermount3 is missing" "without fusermount3 it says what to install" \
  "${as_user[@]}" env PATH=/nonexistent "$QUORUMFS" mount -c "$kv"
passes "an ordinary user mounts" "${as_user[@]}" "$QUORUMFS" mount -c -o "$patient" "$kv"
user_pid() { "${as_user[@]}" sed -n 's/^  "pid" : \([0-9]*\),*$/\1/p' "$kv/.quorumfs/status.json"; }
user_pid >>"$work/pids"
passes "writes" "${as_user[@]}" bash -c "echo mine > '$kv/k'"
is "$("${as_user[@]}" cat "$kv/k")" mine "reads"
is "$("${as_user[@]}" "$QUORUMFS" put "$kv/p" v)" applied "puts"
fails_with 3 "$kv: Permission denied (user nobody mounted it without allow_other; ask as that user: 'sudo -u nobody quorumfs status $kv')" \
  "status of a store that its user shares with nobody tells root how to ask" "$QUORUMFS" status "$kv"
passes "switches nodes" "${as_user[@]}" bash -c "echo down > '$kv/.quorumfs/nodes/1/state' && echo up > '$kv/.quorumfs/nodes/1/state'"
is "$(stat -c %U "$work/home/.local/share/quorumfs/default")" nobody "the store is below the user's home"
passes "unmounts" "${as_user[@]}" "$QUORUMFS" umount "$kv"
passes "it is gone" not is_mounted "$kv"
passes "mounts again" "${as_user[@]}" "$QUORUMFS" mount -o "$patient" "$kv"
pid=$(user_pid)
echo "$pid" >>"$work/pids"
kill -KILL "$pid"
# A process can show as a zombie while some of its threads still hold the store open.
ended() { dead "$pid" && [ "$(find /proc/"$pid"/task -mindepth 1 -maxdepth 1 | wc -l)" -le 1 ]; }
within 60 ended
mount_store allow_other || exit 1
fails_with 3 "the daemon of the mount $kv is gone" "after a crash status without a path tells so, not of another user's store" \
  "${as_user[@]}" "$QUORUMFS" status
unmount_store
passes "cleans up after a crash" "${as_user[@]}" "$QUORUMFS" mount "$kv"
user_pid >>"$work/pids"
is "$("${as_user[@]}" cat "$kv/k")" mine "with the value"
passes "unmounts" "${as_user[@]}" "$QUORUMFS" umount "$kv"

passes "mounts again" "${as_user[@]}" "$QUORUMFS" mount -o "$patient" "$kv"
former=$(user_pid)
echo "$former" >>"$work/pids"
"${as_user[@]}" tail -f "$kv/k" >/dev/null 2>&1 &
reader=$!
has_it_open() { readlink "/proc/$reader"/fd/* | grep -qxF "$kv/k"; }
within 60 has_it_open
passes "detaches a mount in use" "${as_user[@]}" "$QUORUMFS" umount --lazy "$kv"
passes "mounts another store there" "${as_user[@]}" "$QUORUMFS" mount -o "store=$work/home/other,$patient" "$kv"
user_pid >>"$work/pids"
kill -TERM "$former"
within 60 dead "$former"
passes "which stays when the former daemon ends" "${as_user[@]}" "$QUORUMFS" status "$kv"
kill "$reader"
wait "$reader" 2>/dev/null
passes "unmounts" "${as_user[@]}" "$QUORUMFS" umount "$kv"
umount /dev/fuse
umount "$work/dev"
finish
