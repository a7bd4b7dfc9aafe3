#!/usr/bin/env bash
# Goal: `-o debug` prints the engine's transitions and messages, shows no value, and leaves .quorumfs/log alone.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
traced() { # PATTERN NAME
  passes "$2" within 60 grep -qE "^quorumfs: $1" "$work/log"
}
write_secrets() {
  echo SECRET-small >"$mnt/colour"
  yes SECRET-large | head -c 300000 >"$mnt/large"
  ln -sfn SECRET-target "$mnt/link"
  setfattr -n user.note -v SECRET-attribute "$mnt/colour"
  "$QUORUMFS" put -q "$mnt/put" SECRET-put
  cat "$mnt/colour" "$mnt/large" >/dev/null
  sync "$mnt/colour"
}

mount_store || exit 1
write_secrets
unmount_store
is "$(grep -cE ' -> |(to|from) node [0-9]+:|transaction [0-9]+:' "$work/log")" 0 "there is no trace without debug"

mount_store debug || exit 1
is_over_etcd || set_state 2 crash
is "$(cat "$mnt/put")" SECRET-put "a traced mount reads"
write_secrets
if is_over_etcd; then
  traced 'transaction [0-9]+: checks .*; then .*put fs/e/1/colour' "the trace shows a transaction with its keys"
  traced 'transaction [0-9]+: succeeded at revision [0-9]+$' "the trace shows its outcome"
else
  traced 'node 2: trusted -> closed: a user has crashed it$' "the trace says why a node has left"
  traced 'view [0-9]+: installed; 5 nodes, 3 replicas; in sync: 1 3 4 5$' "the trace shows the new view"
  traced 'to node [0-9]: apply #[0-9]+, epoch [0-9]+, colour@[0-9]+, 13 bytes, write ' "the trace shows a request"
  traced 'from node [0-9]: direct read #[0-9]+, ok$' "the trace shows a read"
  number=$(sed -n 's/.*apply .*, put@.*, write \([0-9]*\)$/\1/p' "$work/log" | tail -1)
  traced "write $number: complete -> durable" "a write becomes durable"
  is "$(sed -n "s/^quorumfs: write $number: //p" "$work/log" | sed 's/node [0-9]/node N/; s/:.*//')" "sent
node N acknowledged, 1 of 3
node N acknowledged, 2 of 3
sent -> acknowledged
node N acknowledged, 3 of 3
acknowledged -> complete
complete -> durable" "the trace follows one write through its states"
fi
is "$(grep -cE ' debug: |unique: ' "$mnt/.quorumfs/log")" 0 "the trace does not enter .quorumfs/log"
unmount_store
is_empty "$(matching -a SECRET "$work/log")" "the trace shows no value"
finish
