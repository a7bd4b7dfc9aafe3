#!/usr/bin/env bash
# Goal: every example of the man page works as written. The one for takeover needs etcd, so test_etcd_guide.sh runs it.
. "$(dirname "$0")/../../lib/documents.sh"
mkdir ~/bin
ln -s "$QUORUMFS" ~/bin/quorumfs
PATH=~/bin:$PATH
cd ~ || exit 1

played=0
try() { # HEADING...
  play_manual "$@"
  played=$((played + $#))
}
start() { # HEADING: starts an example that runs until it is stopped.
  manual_example "$1"
  setsid bash -c "$(cat "$work/blocks/example.sh")" >"$work/watched" 2>&1 &
  watcher=$!
  played=$((played + 1))
}
stop() {
  kill -- "-$watcher"
  wait "$watcher"
}

try mount put
quorumfs txn -q ~/kv put current/cert c put current/key k put app/port 80 put bank/a 1000 put bank/b 1000
try get
played=$((played + 1)) # get has two examples.
is "$(head -c 4 "$work/said")" blue "get prints the value that put has stored"
is "$(tail -c +5 "$work/said" | jq -j .value)" ck80 "get prints several keys and a tree"
try txn import
is "$(cat ~/kv/bank/{a,b} ~/kv/new/port)" 990101080 "txn and import store their keys"
mkdir checkout && echo 81 >checkout/port
try apply session
is "$(cat ~/kv/app/port) $(jq -r '.entries[0].value' "$work/said")" "81 990" "apply stores, and session reads"
try sync
is "$(cat ~/app-copy/current/port)" 81 "sync publishes a copy"
try delete status config top

mkdir ~/kv/notes
echo milk >~/kv/notes/todo
echo text >~/kv/draft
try undelete snapshot
echo eggs >>~/kv/notes/todo
try log diff restore
is "$(cat ~/kv/draft ~/kv/notes/todo)" $'text\nmilk' "undelete and restore bring back the old content"

printf '#!/bin/sh\nflock -n ~/kv/job.lock true || echo locked\n' >job
chmod +x job
try lock
is "$(cat "$work/said")" locked "the job runs while the lock is held"

start watch
change_is_printed() { touch ~/kv/notes/todo && grep -q notes/todo "$work/watched"; }
passes "watch prints a change" within 60 change_is_printed
stop
try copy with gc scrub partition nodes
quorumfs umount -q ~/lab
quorumfs status --wait 1m ~/kv >/dev/null

try umount
is "$((played + 1))" "$(grep -c '^\.EX' "$top/fs/doc/quorumfs.1")" "every example but that of takeover has run"
finish
