#!/usr/bin/env bash
# Goal: a store that is remounted with a different number of nodes or replicas keeps serving while its data moves. The
# move resumes after kill -9 and ends with exactly the right copies. QFS_RESIZE_KEYS is the number of keys (default
# 1200).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
keys=${QFS_RESIZE_KEYS:-$(sized 300 1200)}
wait_s=$((180 + keys / 200))

# keys.py COMMAND DIRECTORY N: creates the keys, checks them, or writes continuously and records the acknowledged
# writes.
cat >"$work/keys.py" <<'END'
import os, signal, sys
command, top, n = sys.argv[1], sys.argv[2], int(sys.argv[3])
def path(i): return f"{top}/d{i % 20}/key{i}"
def value(i): return f"value of {i}\n"
def expected(i): # A key is deleted, large or small.
    if i % 97 == 5: return None
    return (value(i) * 20000)[:300000] if i % 1000 == 7 else value(i)
def read(p):
    try:
        with open(p) as f: return f.read()
    except FileNotFoundError:
        return None
if command == "fill":
    for i in range(20): os.makedirs(f"{top}/d{i}", exist_ok=True)
    for i in range(n):
        with open(path(i), "w") as f: f.write(expected(i) or value(i))
    for i in range(n):
        if expected(i) is None: os.remove(path(i))
elif command == "check":
    wrong = [i for i in range(n) if read(path(i)) != expected(i)]
    print(f"{len(wrong)} wrong" + "".join(f", {path(i)}" for i in wrong[:5]))
elif command == "write":
    # Each round changes a key and reads another one back. The journal records the acknowledged writes. On SIGTERM the
    # writer finishes its round, because an exit between open and write would leave an empty file.
    asked = []
    signal.signal(signal.SIGTERM, lambda *_: asked.append(True))
    journal = open(sys.argv[4], "a", buffering=1)
    start = int(sys.argv[5])
    for i in range(start, start + 10**6):
        if asked: break
        p, v = f"{top}/t{i % 300}", f"round {i}\n"
        try:
            with open(p, "w") as f: f.write(v)
            if read(p) != v: journal.write(f"WRONG {p}\n")
            journal.write(f"{i}\n")
            if read(path(i % n)) != expected(i % n): journal.write(f"WRONG {path(i % n)}\n")
        except OSError as error:
            sys.exit(f"# the writer failed: {error}")
elif command == "journal":
    last, wrong = {}, []
    for line in open(sys.argv[4]):
        if line.startswith("WRONG"): wrong.append(line.strip())
        else: last[int(line) % 300] = int(line)
    # A write that was in progress at a kill may have been applied, so a higher number is also correct.
    for k, i in last.items():
        got = read(f"{top}/t{k}")
        if got is None or int(got.split()[1]) < i: wrong.append(f"t{k}: {got!r}, not {i}")
    print(f"{len(wrong)} wrong" + "".join(f", {w}" for w in wrong[:5]))
END
python=(python3 "$work/keys.py")

moving() { grep -q '"rebalancing": true' "$mnt/.quorumfs/status.json"; }
at_rest() { ! moving && grep -q '"gc_waits_for": null' "$mnt/.quorumfs/status.json"; }
in_force() { [ "$(status_number current_nodes) $(status_number replicas)" = "$1 $2" ] && ! moving; }
is_remembered() { moving || in_force 7 5; }
moves_data() { moving && [ "$(status_number rebalance_percent)" -gt 0 ]; }
is_at_work() { moves_data || at_rest; }
traffic() { # FIRST
  "${python[@]}" write "$mnt" "$keys" "$work/journal" "$1" 9>&- &
  writer=$!
  within 60 has_written "$1" || not_ok "the writer makes progress"
}
has_written() { grep -q "^$(($1 + 10))\$" "$work/journal"; } # Succeeds after ten more rounds.
stop_traffic() {
  kill "$writer" 2>/dev/null
  wait "$writer" 2>/dev/null
}

# Prints the distinct numbers of copies that the rows of the query have across the nodes. "5" means that every row has
# five.
copies() { # QUERY
  local node
  for node in "$store"/node-*; do
    sqlite3 -readonly -cmd '.timeout 5000' "$node/replica.db" "$1"
  done | sort | uniq -c | awk '{ print $1 }' | sort -n | uniq -c | awk '{ print $2 }' | xargs
}
records="select hex(dir) || '/' || hex(name) || ' ' || timestamp from record"
chunks="select c.object_placement, c.object_unique, c.idx, c.version from chunk c
  where c.object_unique - 1 - 9223372036854775807 in (select object_unique from record where kind = 1)
     or c.object_unique + 9223372036854775807 + 1 in (select object_unique from record where kind = 1)"
has_copies() { found=$(copies "$1") && [ "$found" = "$2" ]; } # QUERY COUNT
reaches_copies() { # QUERY COUNT NAME
  local found
  within "$wait_s" has_copies "$1" "$2"
  is "$found" "$2" "$3"
}

moved() { # NODES REPLICAS
  local name="the rebalance to $1 nodes and $2 replicas finishes"
  if within "$wait_s" at_rest; then ok "$name"; else not_ok "$name" "$(cat "$mnt/.quorumfs/status")"; fi
  is "$(status_number current_nodes) $(status_number replicas)" "$1 $2" "status.json reports $1 nodes and $2 replicas"
  is "$("${python[@]}" check "$mnt" "$keys")" "0 wrong" "every key is intact after the rebalance"
  is "$("${python[@]}" journal "$mnt" "$keys" "$work/journal")" "0 wrong" \
    "every write made during the rebalance is kept"
  reaches_copies "$records" "$2" "each record has $2 copies"
}

touch "$work/journal"
mount_store || exit 1
"${python[@]}" fill "$mnt" "$keys"
unmount_store

# ---- from 5 nodes and 3 replicas to 7 and 5, with two kills during the move ----
begin=$(now_ms)
mount_store nodes=7,replicas=5 || exit 1
passes "status reports the target or the result of the resize" \
  grep -qE '^rebalance +to 7 nodes and 5 replicas|each key is stored on 5 of 7 nodes' "$mnt/.quorumfs/status"
traffic 0
within 60 is_at_work
kill_daemon
stop_traffic
mount_store || exit 1
passes "the resize is remembered after kill -9" is_remembered
traffic 100000
within 60 is_at_work
kill_daemon
stop_traffic
mount_store || exit 1
traffic 200000
within "$wait_s" at_rest
stop_traffic
is $? 0 "no read or write failed while the data moved"
diag "$keys keys moved from 5 nodes and 3 replicas to 7 and 5, killed twice, in $(($(now_ms) - begin)) ms"
passes "the writer made progress during the rebalance" test "$(wc -l <"$work/journal")" -gt 30
moved 7 5
reaches_copies "$chunks" 5 "each chunk has 5 copies"
is "$(cd "$store" && echo node-*)" "$(echo node-{1..7})" "the store has seven node directories"

# ---- down to 3 nodes and 2 replicas ----
unmount_store
begin=$(now_ms)
mount_store nodes=3,replicas=2 || exit 1
traffic 300000
within "$wait_s" at_rest
stop_traffic
is $? 0 "no read or write failed while the data moved"
diag "from 7 and 5 to 3 and 2 in $(($(now_ms) - begin)) ms"
moved 3 2
reaches_copies "$chunks" 2 "each chunk has 2 copies"
others_are_gone() { [ "$(cd "$store" && echo node-*)" = "node-1 node-2 node-3" ]; }
passes "the directories of the removed nodes are deleted" within 60 others_are_gone
forgotten() { ! grep -q places "$store/store.conf"; }
passes "store.conf no longer lists the removed nodes" within 60 forgotten

# ---- without a majority of the nodes ----
unmount_store
mkdir "$work/away"
mv "$store/node-1" "$store/node-3" "$work/away"
before=$(cd "$store" && find . | sort)
fails_with 2 "requires a majority of its nodes" "a resize is refused if a majority of the nodes is missing" \
  "$QUORUMFS" mount -o "store=$store,nodes=5,replicas=3" "$mnt"
is "$(cd "$store" && find . | sort)" "$before" "the refused resize creates and removes no file"
mv "$work/away/"* "$store"
for node in 1 3; do # The directories exist, but their databases are corrupt.
  cp -r "$store/node-$node" "$work/away/$node"
  head -c 20000 /dev/zero | tr '\0' g >"$store/node-$node/replica.db"
done
output=$("$QUORUMFS" mount -o "store=$store,nodes=5,replicas=3" "$mnt" 2>&1)
is $? 1 "a resize fails if a majority of the replicas is corrupt"
has "$(tail -1 <<<"$output")" "without a majority of its nodes: node 1: its files are kept" \
  "the failed resize names an unusable node"
passes "the failed resize creates no new node" test ! -e "$store/node-4"
has "$(cat "$store/store.conf")" "nodes=3" "store.conf keeps the old number of nodes after the failed resize"
for node in 1 3; do
  rm -f "$store/node-$node/"replica.*
  cp "$work/away/$node/"replica.* "$store/node-$node"
done
mount_store || exit 1
within 60 at_rest
is "$("${python[@]}" check "$mnt" "$keys")" "0 wrong" "every key is intact after the failed resize"

# ---- a node in another directory ----
unmount_store
mount_store node2="$work/disk" || exit 1
within 60 is_up 2
is "$(state 2) $(status_number replicas_rebuilt)" "up 0" \
  "a node that is given another directory is up without a rebuild"
passes "the node's replica is in its new directory" test -e "$work/disk/replica.db"
passes "the node's replica is gone from its old directory" test ! -e "$store/node-2/replica.db"
is "$("${python[@]}" check "$mnt" "$keys")" "0 wrong" "every key is intact after node2= moved a node"
unmount_store
mv "$work/disk" "$work/disk2"
mount_store node2="$work/disk2" || exit 1
within 60 is_up 2
is "$(state 2) $(status_number replicas_rebuilt)" "up 0" \
  "a node whose directory was moved by hand is up without a rebuild"
is "$("${python[@]}" check "$mnt" "$keys")" "0 wrong" "every key is intact after a node was moved by hand"
unmount_store
fails_with 2 "holds the replica of node 2" "mount rejects one node's directory for another node" \
  "$QUORUMFS" mount -o "store=$store,node3=$work/disk2,node2=$work/new" "$mnt"
passes "the rejected mount moves no replica" \
  test -e "$store/node-3/replica.db" -a -e "$work/disk2/replica.db" -a ! -e "$work/new"
finish
