#!/usr/bin/env bash
# Goal: node directories that are replaced by empty ones in turn are each rebuilt once, and no key is lost although finally a
# majority of the nodes is new. Directories that are swapped, with the store mounted or unmounted, are recognised, and nothing
# is quarantined or copied. The mount is refused if a majority of the directories holds foreign data.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
keys=30
mount_store || exit 1
for ((i = 0; i < keys; i++)); do echo "value $i" >"$mnt/k$i"; done

all_in_sync() { [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ]; }
whole() {
  local i
  for ((i = 0; i < keys; i++)); do [ "$(cat "$mnt/k$i")" = "value $i" ] || return 1; done
}

rebuilds() { grep -c 'is rebuilt from its peers' "$work/log"; }

for node in 1 2 3; do
  unmount_store
  mv "$store/node-$node" "$work/old-$node"
  mount_store || exit 1
  passes "node $node with a new directory is rebuilt" within 60 all_in_sync
  passes "all keys are there" whole
  unmount_store
  before=$(rebuilds)
  mount_store || exit 1
  passes "at the next mount all are in sync" within 60 all_in_sync
  is "$(rebuilds)" "$before" "and nothing is rebuilt"
done
echo 1 >"$mnt/after"
is "$(cat "$mnt/after")" 1 "and writes go on"
within 60 is_settled
unmount_store

files() { (cd "$store" && find . -type f ! -name lock -exec sha256sum {} + | sort); }
is_refused() { # PART NAME
  local before
  before=$(files)
  fails_with 1 "$1" "$2: the mount is refused" "$QUORUMFS" mount -o "store=$store" "$mnt"
  is "$(diff <(echo "$before") <(files))" "" "$2: nothing is changed"
}
aside() { find "$store" -name 'replica.damaged*'; }
serves_all() { # NAME: checks that the mounted store is in sync and has all its keys.
  passes "$1: all nodes are in sync" within 60 all_in_sync
  passes "$1: all keys are there" whole
  is "$(aside) $(status_number replicas_rebuilt)" " 0" "$1: nothing was set aside or copied"
  passes "$1: writes go on" bash -c "echo '$1' >'$mnt/after'"
  within 60 is_settled
}
rotate() { # NODE...: gives each node the directory of the next one.
  local node last=$1
  mv "$store/node-$1" "$work/moved"
  for node in "${@:2}"; do mv "$store/node-$node" "$store/node-$last" && last=$node; done
  mv "$work/moved" "$store/node-$last"
}
found() { [ "$(grep -c 'its replica is now in' "$work/log")" -ge "$1" ]; }
used_and_found() { echo 1 >"$mnt/after" && found "$1"; }
# A node in use checks its files immediately. An idle node checks them once per request timeout.
all=0 look=found request_timeout_ms=10000
for nodes in "1 2" "3 1 5" "1 2 3 4 5"; do
  read -ra some <<<"$nodes"
  rotate "${some[@]}"
  mount_store || exit 1
  serves_all "directories of $nodes exchanged at rest"
  read -ra back < <(printf '%s\n' "${some[@]}" | tac | xargs)
  pause_daemon # A running node that found no directory between two moves would create a new one.
  rotate "${back[@]}"
  kill -CONT "$daemon"
  all=$((all + ${#some[@]}))
  passes "directories of $nodes put back while it runs: each node finds its own" within 60 "$look" "$all"
  serves_all "directories of $nodes put back while it runs"
  unmount_store
  look=used_and_found request_timeout_ms=30000
done

# Test one node's disk mounted in place of another's missing disk, and then one disk mounted in both places.
mv "$store/node-2" "$work/away" && mv "$store/node-1" "$store/node-2"
mkdir "$store/node-1" && chmod 700 "$store/node-1"
mount_store || exit 1
passes "node 1 in the place of node 2, which is away: all keys are there" whole
passes "node 2 is rebuilt" within 60 all_in_sync
is "$(status_number replicas_rebuilt) $(aside)" "1 " "and no other one"
within 60 is_settled
unmount_store
rotate 1 2
if mount --bind "$store/node-3" "$store/node-4" 2>/dev/null; then
  mount_store || exit 1
  one_serves() { [[ "$(state 3) $(state 4)" == "up failed: "* ]]; }
  passes "one directory at the places of two nodes: its own node serves" within 60 one_serves
  passes "and all keys are there" whole
  is "$(aside)" "" "nothing is set aside"
  umount -l "$store/node-4"
  passes "the other one returns with its own" within 60 all_in_sync
  within 60 is_settled
  unmount_store
else
  skip "one directory at the places of two nodes" "needs root"
fi

cp "$store/store.conf" "$work/store.conf"
sed -i 's/^uuid=.*/uuid=01234567-89ab-4def-8123-456789abcdef/' "$store/store.conf"
is_refused "$store/node-1 holds a replica of another store" "the store.conf of another store"
cp "$work/store.conf" "$store/store.conf"
mount_store || exit 1
serves_all "its own store.conf"
unmount_store

# A quarantined replica that has data is kept when an empty replica is quarantined later.
records() { sqlite3 "$1" "select count(*) from record where kind = 1"; }
replace_4() { # DIRECTORY WHAT: replaces the replica of node 4 with another node's replica.
  rm "$store"/node-4/replica.db* && cp "$1"/replica.db* "$store/node-4" && mount_store || exit 1
  passes "node 4 with $2 is rebuilt" within 60 all_in_sync
  within 60 is_settled
  unmount_store
}
store=$work/empty mount_store || exit 1
unmount_store
held=$(records "$store/node-5/replica.db")
passes "node 5 holds keys" test "$held" -gt 0
replace_4 "$store/node-5" "the replica of node 5"
is "$(records "$store/node-4/replica.damaged")" "$held" "that one is set aside"
replace_4 "$work/empty/node-4" "an empty replica"
is "$(records "$store/node-4/replica.damaged")" 0 "that is set aside, too"
is "$(records "$store/node-4/replica.damaged.2")" "$held" "beside the one with data"
mount_store || exit 1
passes "and all keys are there" whole
finish
