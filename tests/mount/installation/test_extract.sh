#!/usr/bin/env bash
# Goal: fs/doc/format.md is sufficient to read a store. quorumfs-extract, which was written from that document, extracts
# the same files that the mount shows, and refuses the stores that it cannot read correctly.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
extract=$top/fs/dist/quorumfs-extract
modules=$top/fs/dist/quorumfs_extract
out=$work/extracted

# tree.py DIRECTORY prints the attributes of every file, and a hash of each of its blocks that is not all zeros.
cat >"$work/tree.py" <<'END'
import errno, hashlib, os, stat, sys
def content(path, size):
    digest, offset = hashlib.sha256(), 0
    with open(path, "rb", buffering=0) as file:
        while offset < size:
            try:
                if size > 1 << 30: offset = file.seek(offset, os.SEEK_DATA) // 65536 * 65536
            except OSError as error:
                if error.errno != errno.ENXIO: raise
                break
            block = os.pread(file.fileno(), 65536, offset)
            if block.strip(b"\0"): digest.update(b"%d " % offset + block)
            offset += 65536
    return digest.hexdigest()[:16]
first_names = {}
def show(path):
    s = os.lstat(path)
    xattrs = sorted((name, os.getxattr(path, name, follow_symlinks=False))
                    for name in os.listxattr(path, follow_symlinks=False)
                    if not name.startswith(("user.quorumfs.", "security.selinux")))
    line = [path, stat.filemode(s.st_mode), s.st_mtime_ns, xattrs] + ([s.st_uid, s.st_gid] if os.geteuid() == 0 else [])
    if path == b".": line = [path, s.st_mtime_ns, xattrs]  # The destination stays private.
    if not stat.S_ISDIR(s.st_mode): line += [s.st_nlink, s.st_size, s.st_rdev, first_names.setdefault(s.st_ino, path)]
    if stat.S_ISREG(s.st_mode): line.append(content(path, s.st_size))
    if stat.S_ISLNK(s.st_mode): line.append(os.readlink(path))
    print(ascii(line))
    if stat.S_ISDIR(s.st_mode):
        for name in sorted(os.listdir(path)):
            if path + b"/" + name != b"./.quorumfs": show(path + b"/" + name)
os.chdir(sys.argv[1])
show(b".")
END
tree() { python3 "$work/tree.py" "$1"; }
fingerprint() { find "$store" -printf '%p %T@\n' -type f -exec cksum {} + | sort; }
text() { yes "$1" | head -c "$2"; }
# FILE OFFSET
overwrite() { dd of="$1" bs=1M seek="$2" oflag=seek_bytes iflag=fullblock conv=notrunc,fsync status=none; }
has_size() { # NODES REPLICAS
  [ "$(status_number current_nodes) $(status_number replicas)" = "$1 $2" ] &&
    grep -q '"rebalancing": false' "$mnt/.quorumfs/status.json"
}

# Records the files of the mount, and unmounts it.
close_store() {
  tree "$mnt" >"$work/expected" || not_ok "the mount can be read"
  unmount_store
}
extracts_same() { "$extract" "$store" "$1" && tree "$1" | diff "$work/expected" -; }
matches() { # NAME
  rm -rf "$out"
  export extract
  passes "$1" extracts_same "$out"
}
# rescues NAME: like `matches`, for a store that was copied while it was in use.
rescues() {
  local output
  rm -rf "$out"
  output=$("$extract" "$store" "$out" 2>&1)
  is "$? $(wc -l <<<"$output") ${output##*, or } $(tree "$out" | diff "$work/expected" -)" \
    "1 1 missing without a trace " "$1"
}
# refuses PART NAME: checks that the script exits with status 2, explains why, and creates nothing.
refuses() {
  local output
  rm -rf "$out"
  output=$("$extract" "$store" "$out" 2>&1)
  has "$? $(test -e "$out" || echo nothing) ${output##*$'\n'}" "2 nothing quorumfs-extract: $1" "$2"
}
# Makes $store a fresh copy of the store $1.
use_copy() {
  store=$work/copy
  rm -rf "$store" && cp -a "$1" "$store"
}

fill() (
  set -e
  cd "$mnt"
  mkdir -p values dir/sub many again/old
  for size in 0 1 3000 20000 65535 65536 65537 200000 1500000; do
    text "line of $size" $size >values/text-$size
    random_bytes $size >values/random-$size
  done
  for name in patched appended shrunk regrown punched; do
    random_bytes 700000 >$name-random
    text $name 700000 >$name-text
  done
  for i in {1..60}; do echo "first $i" >"many/$i"; done
  echo old | tee again/old/file dir/sub/file dir/moved linked once-linked >deleted
  random_bytes 300000 | tee deleted-large >linked-large
  "$QUORUMFS" snapshot -q create first .

  for kind in random text; do
    for offset in 70000 70050 131000 0 699990 70020; do random_bytes 200 | overwrite patched-$kind $offset; done
    text whole 140000 | overwrite patched-$kind 250000
    text again 5000 | overwrite patched-$kind 270000
    for size in 10 70000 3 200000; do text more $size >>appended-$kind; done
    truncate -s 100000 shrunk-$kind regrown-$kind
    truncate -s 900000 regrown-$kind
    echo island | overwrite regrown-$kind 110000
    echo island | overwrite regrown-$kind 500000
    fallocate -p -o 60000 -l 300000 punched-$kind
    fallocate -p -o 400000 -l 100 punched-$kind
  done
  echo small >grown && truncate -s 5000 grown
  truncate -s 1M only-a-hole
  truncate -s 1T huge
  for offset in 0 $((5 << 30)) $((1 << 39)); do echo island | overwrite huge $offset; done
  random_bytes 9M | "$QUORUMFS" put -q put/large -
  text put 3000000 | "$QUORUMFS" put -q put/text - --timestamp 7
  cp values/random-1500000 copied

  mv dir/moved renamed && mv dir renamed-dir
  ln linked renamed-dir/link && ln linked-large renamed-dir/sub/link && echo more >>renamed-dir/link
  ln once-linked second && rm once-linked
  rm deleted deleted-large
  rm -r again && mkdir again && echo new >again/new
  ln -s renamed-dir/sub soft && ln -s /nowhere/$'\xff' dangling && ln -P soft soft-link
  mkfifo -m 640 fifo
  "$QUORUMFS" put -q stamped low --timestamp 5
  "$QUORUMFS" put -q stamped high --timestamp 9223372036854775900
  "$QUORUMFS" put -q stamped-deleted value --timestamp 5
  "$QUORUMFS" delete -q stamped-deleted --timestamp 18446744073709551000
  "$QUORUMFS" delete -q no/such/key --timestamp 3
  "$QUORUMFS" put -q expires-later value --ttl 100h
  put_brief expired value
  within 60 test ! -e expired
  mkdir $'\xfe dir' 12
  for name in $'\xff\xfe' $'new\nline' $'\x01\x01' ' ' -rf ... 'é\s%' "$(text n 510 | tr -d '\n')"; do
    echo odd | tee $'\xfe dir'/"$name" "12/$name" >"./$name"
  done
  setfattr -n user.colour -v blue renamed linked renamed-dir .
  setfattr -n user.empty renamed && setfattr -n user.binary -v 0x00ff00 renamed
  setfacl -m u:1234:r grown && setfacl -d -m u:1234:rx renamed-dir
  ! is_root || { chown -h 1234:5678 renamed soft again && mknod device c 300 70000; }
  chmod 4751 renamed && chmod 1777 again && chmod 400 copied
  touch -d '1960-01-01 00:00:00.123456789' second
)

change() (
  set -e
  cd "$mnt"
  for i in {1..20}; do echo "second $i" >"many/$i" && rm "many/$((i + 20))"; done
  for i in 1 2 3 4 5 6; do "$QUORUMFS" put -q "stamped-$i" high --timestamp 9223372036854775900; done
  for name in patched-* appended-* linked-large; do random_bytes 300 | overwrite "$name" 70010; done
  random_bytes 200000 >values/random-200000
  rm values/text-1500000
  mv renamed-dir/sub sub
)

mount_store || exit 1
close_store
rm -rf "$out"
passes "an empty store is extracted" "$extract" "$store" "$out"

mount_store || exit 1
fill
is $? 0 "the store is filled"
for i in 1 2 3 4 5 6; do "$QUORUMFS" put -q "$mnt/stamped-$i" low --timestamp 5; done
refuses "the store is mounted" "a mounted store is refused"
tree "$mnt" >/dev/null && sync "$mnt" && within 60 is_durable
kill -STOP "$daemon" && cp -a "$store" "$work/live" && kill -CONT "$daemon"
close_store
store=$work/live rescues "every kind of file is rescued from the copy of a mounted store"
full=$store
before=$(fingerprint)
matches "every kind of file is extracted"
is "$(fingerprint)" "$before" "the store is unchanged"
passes "a sparse file stays sparse" test "$(du -k "$out/huge" | cut -f1)" -lt 1024
fails_with 2 "sudo apt install python3-xxhash python3-zstandard" "missing Python modules are named" \
  /usr/bin/python3 -S "$extract" "$store" "$work/unused"
fails_with 2 "File exists" "an existing destination is refused" "$extract" "$store" "$out"
fails_with 2 "inside the store" "a destination inside the store is refused" "$extract" "$store" "$store/out"

is "$(stat -c '%a %u' "$out")" "700 $(id -u)" "the destination stays private"

# after_mkdir COMMAND: extracts to $out, and runs the command just after that directory was created.
after_mkdir() {
  rm -rf "$out" "$work/elsewhere" && mkdir -m 700 "$work/elsewhere" || return
  /usr/bin/python3 - "$extract" "$store" "$out" "$1" <<'END' 2>/dev/null
import os, runpy, sys
command, sys.argv, mkdir = sys.argv[4], sys.argv[1:4], os.mkdir
def intercept(*arguments):
    os.mkdir = mkdir
    mkdir(*arguments)
    os.system(command)
os.mkdir = intercept
runpy.run_path(sys.argv[0], run_name="__main__")
END
}
for swap in "ln -s $work/elsewhere" "mkdir -m 777"; do
  after_mkdir "rmdir $out && $swap $out"
  is "$? $(ls -A "$out/")" "2 " "a destination that is replaced by ${swap%% *} is refused"
done

if needs_root "set-ID bits go only with their owner"; then
  chmod 755 "$work" && mkdir "$work/keeper" && cp "$extract" "$work/keeper/extract" || exit 1
  cp -r "$modules" "$work/keeper" || exit 1
  store=$work/keeper/store
  mount_store && install -m 6755 -o 4321 -g 4321 /dev/null "$mnt/own" || exit 1
  install -m 6755 -o 4322 -g 4321 /dev/null "$mnt/user" && install -m 6755 -o 4321 -g 4322 /dev/null "$mnt/group"
  chown 4322 "$mnt" && setfacl -m u:4322:rwx "$mnt" && unmount_store && chown -R 4321 "$work/keeper" || exit 1
  setpriv --reuid 4321 --regid 4321 --clear-groups "$work/keeper/extract" "$store" "$work/keeper/out"
  is "$? $(stat -c %a "$work/keeper/out"/{.,own,user,group} | xargs)" "0 700 6755 755 755" \
    "set-ID bits go only with their owner"
  rm -rf "$out" && "$extract" "$store" "$out"
  is "$(stat -c '%a:%u' "$out"/{.,user} | xargs)" "700:0 6755:4322" "root keeps them, in a directory of its own"
fi

for lost in "1 2" "3 5"; do
  use_copy "$full"
  for node in $lost; do rm -r "$store/node-$node"; done
  matches "the files are extracted without the nodes $lost"
done
rm -r "$store/node-4"
refuses "too few nodes" "two of five nodes are refused"

use_copy "$full"
sqlite3 "$store/node-3/replica.db" 'pragma user_version = 99'
refuses "unknown schema 99" "an unknown schema is refused"

use_copy "$full"
echo damage | overwrite "$store/node-1/replica.db" 9000
text damage "$(stat -c %s "$store/node-2/replica.db-data")" | overwrite "$store/node-2/replica.db-data" 0
matches "corrupt pages and chunks are read from other nodes"
is "$(head -c 31 "$store/node-1/replica.db-wal")" "this write-ahead log is emptied" "an unmount leaves an emptied WAL"
rm -rf "$out"
has "$("$extract" "$store" "$out" 2>&1)" "node 1 is left out: page 3 is corrupt" "pages are checked despite that WAL"
truncate -s 0 "$store"/node-*/replica.db-data
rm -rf "$out"
output=$("$extract" "$store" "$out" 2>&1)
is $? 1 "an unreadable file makes the script fail"
# Chunks that reach a node during an open SQLite transaction are stored in their rows, so the first ones may be intact.
is "$(grep -cE "put/large': chunk [0-9]+ has no intact copy$" <<<"$output")" 1 "the unreadable file is reported"
is "$(ls "$out/put/large" 2>/dev/null)$(cat "$out/stamped")" high \
  "that file is left out, and readable files are extracted"

use_copy "$full"
mount_store || exit 1
passes "node 2 is taken down" "$QUORUMFS" nodes "$mnt" 2 down
change
is $? 0 "files change while node 2 is down"
close_store
matches "the outdated rows of node 2 are ignored"
mv "$store/node-4" "$work/node-4"
matches "the files are extracted without node 4 as well"
mv "$store/node-5" "$work/node-5"
refuses "too few nodes" "a majority of the nodes is refused if it may lack some keys"
mv "$work"/node-[45] "$store"

# The nodes that stood in for node 2 may still have copies, which the next changes make outdated.
mount_store || exit 1
set_state 2 up
passes "node 2 returns" within 60 "$QUORUMFS" status "$mnt"
rm "$mnt"/many/{1..10}
close_store
matches "the files are extracted after node 2 has returned"

for size in "7 5" "3 2"; do
  mount_store "nodes=${size% *},replicas=${size#* }" || exit 1
  echo "$size" | tee "$mnt"/many/{11..20} >>"$mnt/appended-text"
  close_store
  matches "a store is extracted just after a resize to $size was requested"
  mount_store || exit 1
  # shellcheck disable=SC2086
  within 180 has_size $size || not_ok "the resize to $size ends"
  echo "resized to $size" | tee "$mnt"/many/{41..50} >>"$mnt/appended-random"
  close_store
  matches "a store is extracted after a resize to $size"
done

# A disk that loses writes has rows of keys whose tombstones were purged, and lacks the rows of new keys.
store=$work/lost-write
mount_store nodes=3,replicas=3,history=0 || exit 1
for name in kept deleted recreated; do "$QUORUMFS" put -q "$mnt/$name" old --timestamp 100; done
unmount_store
cp -a "$store" "$work/before"
mount_store || exit 1
rm "$mnt/deleted" "$mnt/recreated"
is_purged() {
  "$QUORUMFS" gc "$mnt" >/dev/null &&
    [ -z "$(for i in 1 2 3; do sql $i "select 1 from record where name in ('deleted', 'recreated')"; done)" ]
}
passes "the tombstones are purged" within 60 is_purged
for name in recreated created; do "$QUORUMFS" put -q "$mnt/$name" new --timestamp 5; done
within 60 is_durable
close_store
for node in 1 2 3; do
  use_copy "$work/lost-write"
  edit_replica $node "attach '$work/before/node-$node/replica.db' as old;
    delete from record; insert into record select * from old.record" || exit 1
  matches "deleted files stay deleted and new ones are kept after node $node has lost writes"
done
use_copy "$work/lost-write"
edit_replica 1 "delete from record where name = 'created'" || exit 1
rm -r "$store/node-2"
matches "a missing node does not count as one that lacks a row"
use_copy "$work/lost-write"
for node in 1 2 3; do edit_replica $node "update meta set value = 0 where name = 'settled'" || exit 1; done
for node in 1 2; do edit_replica $node "delete from record where name = 'created'" || exit 1; done
matches "a row that is not known to have reached all replicas is kept"

for ending in ' ' à Å; do
  store=$work/ending-$ending
  mkdir "$store" "$work/node$ending"
  mount_store "node1=$work/node$ending,nodes=1,replicas=1" && echo value >"$mnt/file" || exit 1
  close_store
  matches "a node whose path ends in '$ending' is found"
done

# A test switch of SQLite moves the page that it never writes from 1 GiB to 1 MiB.
store=$work/large
sed 's/(1 << 30)/(1 << 20)/' "$extract" >"$work/extract-1m" && chmod +x "$work/extract-1m"
cp -r "$modules" "$work"
shim=$work/lockbyte.so # LD_PRELOAD cannot hold a path with spaces.
ln -s "${QUORUMFS%/*}/tests/lib/lockbyte.so" "$shim"
LD_PRELOAD=$shim mount_store nodes=1,replicas=1 || exit 1
for i in {1..30}; do random_bytes 60000 >"$mnt/$i"; done
close_store
LD_PRELOAD=$shim extract=$work/extract-1m matches "a database that extends beyond its lock-byte page is extracted"

store=$work/apart
mount_store "nodes=1,replicas=1,node1=$work/ own é\\s"$'\xff' || exit 1
random_bytes 200000 >"$mnt/file"
close_store
matches "a node in a directory of its own is found"
cp -a "$store" "$work/apart-copy" && cp -a "$work"/' own '* "$work/node-copy"
store=$work/apart-copy refuses "the store was copied or moved" "a copy of the store does not read the original's node"
sed -i -e 1d -e '2s/^/\xef\xbb\xbf/' "$work/apart-copy/store.conf" # An editor has added a byte-order mark.
"$extract" "$work/apart-copy" "$work/apart-out" "node1=$work/node-copy"
passes "it reads the node that is named" diff "$work/expected" <(tree "$work/apart-out")
mount_store || exit 1
echo recent >"$mnt/file"
kill_daemon
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
refuses "the store was not unmounted cleanly" "a store whose daemon was killed is refused"

for archive in "$top"/tests/mount/installation/stores/schema-*.tar.gz; do
  sample=$(basename "$archive" .tar.gz)
  mkdir "$work/$sample" && tar -C "$work/$sample" --no-same-owner -xf "$archive" || exit 1
  use_copy "$work/$sample/closed" # A mount converts the store.
  mount_store || exit 1
  close_store
  store=$work/$sample/closed
  matches "$sample: the closed sample is extracted"
  store=$work/$sample/killed
  case $sample in
  schema-1[5-8]) refuses "the store was not unmounted cleanly" "$sample: the killed sample is refused" ;;
  *)
    use_copy "$store"
    mount_store || exit 1
    close_store
    store=$work/$sample/killed
    rescues "$sample: a copy of a killed store has the files that a mount recovers"
    ;;
  esac
done

# Schema 15 has no page checksums, so the rows can be edited. This gives a file a name that leads out of the
# destination.
use_copy "$work/schema-15/closed"
cp "$extract" "$work/extract.py"
PYTHONPATH=$work /usr/bin/python3 - "$store"/node-*/replica.db <<'END'
import extract, sqlite3, sys
hashed = []
extract.rows.xxh3 = lambda data, xxh3=extract.xxh3: hashed.append(data) or xxh3(data)
sources = [extract.Replica(path.rpartition("/")[0].encode()).db for path in sys.argv[1:]]
row = next(row for db in sources for row in db.execute("select * from record where dir = '' and name = 'small'"))
columns = dict(vars(row), dir="", name="../escaped")
extract.rows.decode_record(b"small", row)
fields = b"../escaped" + hashed[1][8 + len("small"):]
checksum = extract.xxh3(fields + row.data)
for name, value in ("checksum", checksum), ("head_checksum", extract.xxh3(extract.u64(checksum) + fields)):
    columns[name] = int.from_bytes(extract.u64(value), "big", signed=True)
for path in sys.argv[1:]:
    db = sqlite3.connect(path, isolation_level=None)
    db.execute(
        f"insert into record ({','.join(columns)}) values ({','.join('?' * len(columns))})", list(columns.values())
    )
    db.close()
END
rm -rf "$out"
fails_with 1 "the name is invalid" "a name with a slash is rejected" "$extract" "$store" "$out"
passes "nothing is written outside the destination" test ! -e "$work/escaped"
finish
