#!/usr/bin/env bash
# Goal: a corrupt key in a replica's index, which hides its row, is never mistaken for a missing file or a hole. No
# repair removes the last good copy. The test corrupts records and chunks, both on two replicas and on the only replica
# that is up. The page gets a valid checksum, as if the key had been corrupted in memory before the page was written.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
random_bytes 300000 >"$work/value"

corrupt_index() { # TABLE NODE STEP: adds STEP to a byte in the key of one entry of the table's index
  python3 - "$1" "$store/node-$2/replica.db" "$3" <<'END'
import sqlite3, sys
table, path, step = sys.argv[1:]
db = sqlite3.connect(f"file:{path}?immutable=1", uri=True)
query = f"select rootpage from sqlite_master where name = 'sqlite_autoindex_{table}_1'"
page = (db.execute(query).fetchone()[0] - 1) * 4096
data = bytearray(open(path, "rb").read())
cell = page + int.from_bytes(data[page + 8:page + 10], "big")
at = data.index(b"precious", page) + 3 if table == "record" else cell + 1 + data[cell + 1] + 7
data[at] = (data[at] + int(step)) % 256
open(path, "wb").write(data)
END
  reseal "$2"
}
export a b c
begin() { # NAME: creates an unmounted store with one file, whose replicas are the nodes $a, $b and $c.
  store=$work/$1
  mount_store || exit 1
  cp "$work/value" "$mnt/precious"
  read -r a b c <<<"$(getfattr --only-values -n user.quorumfs.replicas "$mnt/precious" 2>/dev/null | sed 's/=[^ ]*//g')"
  within 60 is_durable
  unmount_store
}
is_right_or_refused() {
  local said
  said=$(cmp "$work/value" "$mnt/precious" 2>&1) || [[ $said =~ Input/output|Host\ is\ down ]] ||
    { echo "$said"; false; }
}
is_repaired() {
  local node
  "$QUORUMFS" scrub "$mnt" >/dev/null 2>&1
  for node in $a $b $c; do
    is_up "$node" && cmp -s "$work/value" "$mnt/.quorumfs/nodes/$node/keys/precious" || return
  done
}

for table in record chunk; do
  for step in -1 1; do
    for first in read scrub; do
      begin "$table$step$first"
      corrupt_index $table "$a" $step && corrupt_index $table "$b" $step
      mount_store || exit 1
      [ $first = scrub ] ||
        passes "corrupt $table index ($step) on two replicas: the file is readable" cmp "$work/value" "$mnt/precious"
      passes "corrupt $table index ($step), $first first: all three replicas are repaired" within 60 is_repaired
      unmount_store
    done
    begin "$table${step}alone"
    corrupt_index $table "$a" $step
    mount_store || exit 1
    set_state "$b" crash && set_state "$c" crash
    passes "corrupt $table index ($step) on the only replica that is up: a read returns no wrong data" \
      is_right_or_refused
    set_state "$b" up && set_state "$c" up
    passes "corrupt $table index ($step): the replica is repaired when the others return" within 60 is_repaired
    unmount_store
  done
done
finish
