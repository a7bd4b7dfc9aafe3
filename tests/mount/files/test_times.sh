#!/usr/bin/env bash
# Goal: file times are stored with nanosecond precision over the whole range of a record. Updates of atime follow the
# relatime rule, do not delay reads, and never supersede another change.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
cd "$work" || exit 1

mount_store nodes=3,replicas=3,relatime && mount_witness || exit 1
utime() { # PATH ATIME_NS MTIME_NS
  python3 -c 'import os, sys; os.utime(sys.argv[1], ns=(int(sys.argv[2]), int(sys.argv[3])))' "$@"
}
times() { python3 -c 'import os, sys; s = os.stat(sys.argv[1]); print(s.st_atime_ns, s.st_mtime_ns)' "$1"; }
atime_s() { stat -c %X "$1"; }
atime_ns() { python3 -c 'import os, sys; print(os.stat(sys.argv[1]).st_atime_ns)' "$1"; }
timestamps() { stored timestamp "$1"; }
stored_atime() { stored atime_ns "$1"; }

echo x >"$mnt/old"
mkdir "$mnt/dir"
utime "$mnt/old" -5000000001 -7123456789
utime "$mnt/dir" -1 -9000000000000000002
is "$(times "$mnt/old") $(times "$mnt/dir")" "-5000000001 -7123456789 -1 -9000000000000000002" \
  "times before 1970 are stored with nanosecond precision"
echo x >"$mnt/new"
utime "$mnt/new" 4102444800000000001 9000000000000000002
is "$(times "$mnt/new")" "4102444800000000001 9000000000000000002" \
  "times after 2038 are stored with nanosecond precision"
touch -d '9999-01-01' "$mnt/far"
is "$(stat -c %y "$mnt/far" | cut -c1-4)" 2262 "a time beyond the supported range is clamped to the year 2262"
unmount_store
mount_store || exit 1
is "$(times "$mnt/old") $(times "$mnt/new")" \
  "-5000000001 -7123456789 4102444800000000001 9000000000000000002" "times before 1970 and after 2038 survive a remount"

# Check the times that the store assigns itself.
exec 7>"$mnt/late"
opened=$(date +%s%N)
echo x >&7
exec 7>&-
written=$(python3 -c 'import os, sys; print(os.stat(sys.argv[1]).st_mtime_ns)' "$mnt/late")
is "$(python3 -c "print($written >= $opened)")" True \
  "the mtime of a new file is the time of its first write, not of its open"
mkdir "$mnt/changed"
mkdir "$mnt/changed/in"
changed_ns=$(times "$mnt/changed" | cut -d ' ' -f 2)
chmod 700 "$mnt/changed"
ctime_ns() { python3 -c 'import os, sys; print(os.stat(sys.argv[1]).st_ctime_ns)' "$1"; }
ctime=$(ctime_ns "$mnt/changed")
is_stored() { [ "$(stored mtime_ns changed)" = "$changed_ns" ]; }
if within 60 is_stored; then ok "a directory's mtime is stored"; else not_ok "a directory's mtime is stored"; fi
is "$(ctime_ns "$mnt/changed")" "$ctime" "storing a directory's mtime does not revert a later ctime"
utime "$mnt/changed" 0 7000000000000000000
mkdir "$mnt/changed/more"
is "$(python3 -c "import os; print(os.stat('$mnt/changed').st_mtime_ns < 7000000000000000000)")" True \
  "creating an entry updates the directory's mtime, even if that was in the future"
utime "$mnt/changed" 0 7000000000000000000
changed_ns=$(python3 -c "
import os
os.mkdir('$mnt/changed/last')
print(os.stat('$mnt/changed').st_mtime_ns)
os.chmod('$mnt/changed', 0o750)")
within 30 is_stored
is $? 0 "a directory's new mtime is stored even if a chmod follows immediately"

# Check the relatime rule.
echo one >"$mnt/k"
mtime=$(stat -c %.9Y "$mnt/k")
before=$(stat -c '%.9Y %.9Z' "$mnt/k")
within 60 is_durable
version=$(timestamps k)
cat "$mnt/k" >/dev/null
first=$(atime_ns "$mnt/k")
is "$(python3 -c "print($first > int('${mtime/./}'))")" True "the first read after a write updates the atime"
cat "$mnt/k" >/dev/null
head -c1 "$mnt/k" >/dev/null
is "$(atime_ns "$mnt/k")" "$first" "further reads do not update the atime"
is "$(stat -c '%.9Y %.9Z' "$mnt/k")" "$before" "reading leaves the mtime and the ctime unchanged"
if has_nodes "a read alone stores nothing"; then
  # This takes a second.
  mkdir "$mnt/changed/after" && changed_ns=$(times "$mnt/changed" | cut -d ' ' -f 2) && within 60 is_stored
  passes "a read alone stores nothing" test "$(stored_atime k)" -lt "$first"
fi
sync "$mnt/k"
if within 60 eval '[ "$(stored_atime k)" = "$first" ]'; then
  ok "the new atime is eventually stored"
else
  not_ok "the new atime is eventually stored" "$(stored_atime k)"
fi
is "$(timestamps k)" "$version" "an atime update does not change the version's timestamp"
within 60 is_durable
"$QUORUMFS" put "$mnt/stamped" new --timestamp 9 >/dev/null
cat "$mnt/stamped" >/dev/null && sync "$mnt/stamped"
within 60 eval '[ "$(stored_atime stamped)" != "$(stored mtime_ns stamped)" ]'
is "$("$QUORUMFS" put "$mnt/stamped" newer --timestamp 10)" applied \
  "a put with the next higher timestamp is applied after an atime update"
chmod 600 "$mnt/k"
cat "$mnt/k" >/dev/null
# Opening the file for writing does not update its atime.
store_atime() { python3 -c 'import os, sys; os.fsync(os.open(sys.argv[1], os.O_WRONLY))' "$mnt/$1"; }
later() { store_atime "$1" && [ "$(stored_atime "$1")" -gt "$2" ]; }
passes "a read after chmod updates the atime, even from the page cache" within 60 later k "$first"
now=$(date +%s)
utime "$mnt/k" $(((now - 3600) * 1000000000)) $(((now - 7200) * 1000000000))
chmod 644 "$mnt/k"
cat "$mnt/k" >/dev/null # ctime is now older than atime
set_to=$(((now + 50000) * 1000000000))
utime "$mnt/k" "$set_to" $(((now - 7200) * 1000000000))
cat "$mnt/k" >/dev/null
is "$(atime_ns "$mnt/k")" "$set_to" "a read does not change an atime that is in the future"
: >"$mnt/empty"
touch -a -d '2001-01-01' "$mnt/empty"
cat "$mnt/empty"
passes "reading an empty file updates its atime" within 60 later empty "$(((now - 1) * 1000000000))"
cat "$mnt/old" >/dev/null
is "$(python3 -c "print($(atime_s "$mnt/old") >= $now)")" True "a read updates an atime from before 1970"
if within 60 later old 0; then
  ok "the update of an atime from before 1970 is stored"
else
  not_ok "the update of an atime from before 1970 is stored" "$(stored_atime old)"
fi
touch -a -d '2001-01-01' "$mnt/dir"
ls "$mnt/dir"
is "$(python3 -c "print($(atime_s "$mnt/dir") >= $now)")" True "listing a directory updates its atime"
ln -s k "$mnt/link"
touch -h -a -d '2001-01-01' "$mnt/link"
readlink "$mnt/link" >/dev/null
is "$(python3 -c "print($(atime_s "$mnt/link") >= $now)")" True "reading a symbolic link updates its atime"
rdwr() {
  python3 - "$1" "$2" <<'END'
import os, sys
path, flags = sys.argv[1], int(sys.argv[2])
os.utime(path, (1000, os.stat(path).st_mtime))
fd = os.open(path, os.O_RDWR | flags)
before = os.stat(path).st_atime
os.pread(fd, 1, 0)
os.close(fd)
print(before == 1000, os.stat(path).st_atime > 1000)
END
}
echo x >"$mnt/rw"
is "$(rdwr "$mnt/rw" 0)" "True True" "an O_RDWR descriptor updates the atime when it reads, not when it is opened"
is "$(rdwr "$mnt/rw" "$(python3 -c 'import os; print(os.O_NOATIME)')")" "True False" \
  "a read with O_NOATIME leaves the atime unchanged"
# The atime update of an earlier read never overwrites an atime that was set explicitly.
lost=$(
  for i in $(seq "$(scaled 100)"); do
    echo "$i" >"$mnt/race"
    cat "$mnt/race" >/dev/null
    touch -a -d @1000 "$mnt/race"
    [ "$(atime_s "$mnt/race")" = 1000 ] || echo "$i"
  done
)
is "$lost" "" "an atime set by touch overrides the update from an earlier read"
if within 60 eval '[ "$(stored_atime race)" = 1000000000000 ]'; then
  ok "the atime set by touch is the one that is stored"
else
  not_ok "the atime set by touch is the one that is stored" "$(stored_atime race)"
fi
cat "$mnt/k" >/dev/null
if has_nodes "reads succeed without a quorum"; then
  set_state 2 down && set_state 3 crash
  passes "reads succeed without a quorum" cat "$mnt/new"
  for i in 2 3; do set_state $i up; done
  within 60 is_up 2 && within 60 is_up 3
fi
cat "$mnt/race" >/dev/null
unmount_store
mount_store || exit 1
is "$(python3 -c "print($(atime_s "$mnt/race") >= $now)")" True \
  "an atime update just before an unmount survives the remount"
unmount_store
mount_store inode_cache=8 || exit 1
mkdir "$mnt/many" && touch -d @1000 "$mnt"/many/{1..100} && cat "$mnt"/many/*
unmount_store
mount_store || exit 1
is_empty "$(find "$mnt/many" -type f -atime +1)" "atimes survive the eviction of their inodes"
unmount_store
mount_store noatime || exit 1
touch -a -d @1000 "$mnt/k"
cat "$mnt/k" >/dev/null
ls "$mnt" >/dev/null
is "$(atime_s "$mnt/k")" 1000 "reads do not update the atime with -o noatime"
finish
