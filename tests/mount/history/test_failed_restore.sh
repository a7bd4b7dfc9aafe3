#!/usr/bin/env bash
# Goal: a `restore` that fails leaves a usable tree. Users keep the access that they have in both states, and a database
# never lies next to the sidecars of another time.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
preload=$(dirname "$QUORUMFS")/tests/lib/stepfault.so
mount_store snapshot_interval=1h || exit 1
cd "$mnt" || exit 1
is_paused() { grep -qs '^State:.T' "/proc/$1/status"; }
# restore_while_writing DIRECTORY FILE [CHANGED]: restores the snapshot of that name, and appends to the file just
# before the first change. The file CHANGED, by default the same one, differs from the snapshot beforehand.
restore_while_writing() {
  echo before >>"$1/${3:-$2}"
  LD_PRELOAD=$preload QFS_PAUSES=1 "$QUORUMFS" restore --at "$1" "$1" &>"$work/said" &
  within 60 is_paused $! && echo during >>"$1/$2"
  within 120 not kill -CONT $!
  wait $!
}

# ---- Directories ----

if needs_root "directories of other users"; then
  while read -r name mode expected is_named accident; do
    mkdir -m "$mode" "$name" && touch "$name/log" && chown -R 5001:5001 "$name" && mkdir ".quorumfs/snapshots/$name"
    $accident "$name" && restore_while_writing "$name" log
    is "$? $(stat -c %u:%g:%a "$name") $(grep -c "/$name: .*not restored.*/$name/log;" "$work/said")" \
      "1 $expected $is_named" "undoing $accident while a log grows leaves a directory of mode $mode as $expected"
  done <<'END'
public 755 5001:5001:755 0 chgrp -R 5002
acl 750 5001:5001:750 0 setfacl -m u:5002:rwx
shared 775 5001:5002:755 1 chgrp -R 5002
group 750 5001:5002:700 1 chgrp -R 5002
owner 750 0:5001:750 1 chown -R 5002
END
fi

# ---- Databases; files with the right header and names suffice ----

write() { for path in "${@:2}"; do printf 'SQLite format 3\0%s\n' "$1" >"$path"; done; }
versions() { (cd "$1" && grep -asoHE 'old|new' db* | LC_ALL=C sort | xargs); }
old="db-journal:old db-shm:old db:old" new="db-shm:new db-wal:new db:new"
change() { rm -f d/db-journal && write new d/db{,-shm,-wal}; }
mkdir d && touch d/{a,z} && write old d/db{,-journal,-shm} && mkdir .quorumfs/snapshots/d
for file in a z; do
  change && restore_while_writing d $file
  is "$? $(versions d)" "1 $old" "a database returns with exactly its sidecars although the file $file fails"
done
for busy in db db-wal; do
  change && restore_while_writing d $busy
  is "$? $(versions d)" "1 $new" "none of its files changes if $busy is being written"
done
for index in old new; do
  "$QUORUMFS" restore -q --at d d && write new d/db-journal && write $index d/db-shm &&
    restore_while_writing d db db-journal
  is "$? $(versions d)" "1 db-journal:new db-shm:$index db:old" \
    "nor if only sidecars were to change, with the $index index"
done
for fault in "" QFS_FAULT_KILLS=1; do
  for ((step = 1; step < 100; step++)); do
    change
    { env LD_PRELOAD="$preload" QFS_FAULT_AT=$step $fault "$QUORUMFS" restore --at d d; } &>"$work/said"
    found=$(versions d)
    [[ $found = "$old" || $found = "$new" || (-n $fault && ! -e d/db) ]] || echo "$step: $found"
    "$QUORUMFS" restore -q --at d d && [ "$(versions d)" = "$old" ] || echo "$step: not completed"
    grep -q stepfault "$work/said" || break
  done >"$work/mixed"
  is "$((step > 6 && step < 100)) $(cat "$work/mixed")" "1 " \
    "a ${fault:+fatal }fault at any step mixes no versions, and a second run completes"
  rmdir .quorumfs/snapshots/before-restore-*
done
write new d/other{,-shm} && mkdir .quorumfs/snapshots/two
for suffix in "" -shm; do mv d/{db,t}$suffix && mv d/{other,db}$suffix && mv d/{t,other}$suffix; done
"$QUORUMFS" restore -q --at two d
passes "two databases that have changed places return" diff -r d .quorumfs/snapshots/two/d
mkdir large && write old large/db{,-wal} && head -c 1M /dev/urandom | tee -a large/* >/dev/null &&
  mkdir .quorumfs/snapshots/large
echo more | tee -a large/* >/dev/null && "$QUORUMFS" config -q "$mnt" size=3584K
fails_with 1 "nothing was changed" "the space must suffice for all files of a database at once" \
  "$QUORUMFS" restore --at large large

cd / && unmount_store
finish
