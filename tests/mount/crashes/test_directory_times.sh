#!/usr/bin/env bash
# Goal: if a new name survives kill -9, so do the times of its directory. Programs that skip unchanged directories
# would otherwise never find the name. On the embedded engine, the same holds for a removal.
. "$(dirname "$0")/../../lib/tap.sh"

request_timeout_ms=60000
past=1000000000 future=4000000000
changed=(create mkdir symlink link source target replace put future .)

is_after() { [ "$EPOCHSECONDS" -gt "$1" ]; }
# is_dated DIRECTORY: succeeds if both times lie between $began and the present.
is_dated() {
  local time
  for time in "$(stat -c %Y "$1")" "$(stat -c %Z "$1")"; do
    echo "$time, and the changes began at $began"
    [ "$time" -ge "$began" ] && [ "$time" -le "$EPOCHSECONDS" ] || return
  done
}

mount_store || exit 1
for dir in "${changed[@]}" explicit overwrite; do
  mkdir -p "$mnt/$dir" && echo old >"$mnt/$dir/old"
done
echo new >"$mnt/source/other"
touch -d "@$past" "$mnt" "$mnt"/*
touch -d "@$future" "$mnt/future"
within 10 is_after "$EPOCHSECONDS"

export began=$EPOCHSECONDS
echo new >"$mnt/new"
echo new >"$mnt/create/new"
echo new >"$mnt/future/new"
mkdir "$mnt/mkdir/new"
ln -s old "$mnt/symlink/new"
ln "$mnt/link/old" "$mnt/link/new"
mv "$mnt/source/old" "$mnt/target/new"
mv "$mnt/source/other" "$mnt/replace/old"
"$QUORUMFS" put "$mnt/put/new" new >/dev/null
"$QUORUMFS" put "$mnt/overwrite/old" new >/dev/null
echo new >"$mnt/explicit/new"
touch -d "@$past.123456789" "$mnt/explicit"
kill_daemon
mount_store || exit 1

for dir in "${changed[@]}"; do
  passes "the times of a directory survive with its new name: $dir" is_dated "$mnt/$dir"
done
is "$(stat -c %.9Y "$mnt/explicit")" "$past.123456789" "a time that was set after the change stays exact"
is "$(stat -c %Y "$mnt/overwrite")" "$past" "a put over an existing key leaves the time alone"

# Over etcd, a removal may not advance the times if its host dies (S107).
if ! is_over_etcd; then
  removed=(rm rmdir delete expiry unlink chmod moved)
  for dir in rm rmdir delete expiry unlink chmod moving kept; do
    mkdir -p "$mnt/gone/$dir/sub" && echo old >"$mnt/gone/$dir/old"
  done
  ln "$mnt/gone/unlink/old" "$mnt/gone/other"
  touch -d "@$past" "$mnt/gone"/* "$mnt/gone/rm/sub"
  within 10 is_after "$EPOCHSECONDS"

  began=$EPOCHSECONDS
  "$QUORUMFS" put --ttl 1s "$mnt/gone/expiry/old" new >/dev/null
  within 10 test ! -e "$mnt/gone/expiry/old"
  rm "$mnt/gone"/{rm,unlink,chmod,moving,kept}/old
  rmdir "$mnt/gone/rmdir/sub"
  "$QUORUMFS" delete "$mnt/gone/delete/old" >/dev/null
  chmod 700 "$mnt/gone/chmod"
  mv "$mnt/gone/moving" "$mnt/gone/moved"
  touch -d "@$past.123456789" "$mnt/gone/kept"
  kill_daemon
  mount_store || exit 1

  for dir in "${removed[@]}"; do
    passes "the times of a directory survive with a removal: $dir" is_dated "$mnt/gone/$dir"
  done
  is "$(stat -c %.9Y "$mnt/gone/kept")" "$past.123456789" "a time that was set after the removal stays exact"
  is "$(stat -c %Y "$mnt/gone/rm/sub")" "$past" "a directory that has lost no name keeps its time"
fi
unmount_store
finish
