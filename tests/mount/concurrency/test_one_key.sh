#!/usr/bin/env bash
# Goal: with four writers and four readers of one key, no read is empty, mixed or stale. Each value has 1 to 1,000,000
# bytes and is written with one write(2). With or without that load, a get of a cached, unchanged key takes a single
# FUSE request. Over etcd, each close adds one FLUSH, because the kernel has no other way to say that it ends the
# process's POSIX locks. Each writer writes ROUNDS values (default 300). The writers use `>`, and then rename.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
overwrite_wait=60s
mount_store || exit 1

# requests OPERATION: prints how many FUSE requests of this type the kernel has sent.
requests() { sed -n "s/^quorumfs_fuse_requests_total{operation=\"$1\"} //p" "$work/metrics"; }
counted() { # Sets $opens, $others and $asked to the requests that 1,000 gets of the unchanged key cause.
  local before_opens before_others before_asked i
  look() {
    cat "$mnt/.quorumfs/metrics" >"$work/metrics"
    asked=$(sed -n 's/^quorumfs_gets_total //p' "$work/metrics")
    opens=$(requests open) others=$(($(requests read) + $(requests getattr) + $(requests lookup) + $(requests flush)))
  }
  look
  before_opens=$opens before_others=$others before_asked=$asked
  python3 - "$mnt/quiet" <<'END'
import sys
for i in range(1000):
    with open(sys.argv[1], "rb", buffering=0) as f:
        assert f.read() == b"quiet\n"
END
  look
  opens=$((opens - before_opens)) others=$((others - before_others)) asked=$((asked - before_asked))
  ! is_over_etcd || others=$((others - 1000))
}

echo quiet >"$mnt/quiet"
cat "$mnt/quiet" >/dev/null
cat "$mnt/quiet" >/dev/null
# Reading the metrics and starting Python cause a few additional requests.
gets_need_only_opens() {
  counted && [ "$opens" -ge 1000 ] && [ "$opens" -le 1005 ] && [ "$others" -ge 0 ] && [ "$others" -le 40 ]
}
if gets_need_only_opens; then
  ok "1,000 reads of an unchanged key need only 1,000 FUSE open requests"
else
  not_ok "1,000 reads of an unchanged key need only 1,000 FUSE open requests" "$opens opens, $others others"
fi

one_key=${QUORUMFS%/*}/tests/mount/one_key
rounds=$(scaled "${ROUNDS:-300}")
"$one_key" "$mnt/key" truncate "$rounds" >"$work/result" 2>"$work/wrong" &
traffic=$!
passes "most reads of an unchanged key are served from memory ($asked reached a replica)" test "$asked" -lt 500
if has_nodes "the next read goes to a replica after a node goes down"; then
  set_state 1 down
  before=$(sed -n 's/^quorumfs_gets_total //p' "$mnt/.quorumfs/metrics")
  cat "$mnt/quiet" >/dev/null
  after=$(sed -n 's/^quorumfs_gets_total //p' "$mnt/.quorumfs/metrics")
  passes "the next read goes to a replica after a node goes down" test "$after" -gt "$before"
  set_state 1 up
  within 60 is_up 1
fi

quiet_key_is_read() {
  local i
  for ((i = 0; i < 200; i++)); do [ "$(cat "$mnt/quiet")" = quiet ] || return 1; done
}
passes "an unchanged key is readable while another key is under load" quiet_key_is_read
wait "$traffic"
status=$?
result=$(tail -n 1 "$work/result")
is "$status" 0 "4 readers of a key see only complete, current values while 4 writers use O_TRUNC: $result"
[ "$status" -eq 0 ] || diag "$(head -20 "$work/wrong")"
read -r _ _ reads _ <<<"$result"
passes "the readers ran concurrently with the writers" test "$reads" -gt "$(scaled 100)"
passes "the same holds while the writers use rename" "$one_key" "$mnt/key" rename "$rounds"
# Over etcd, renaming a cached name suspends the kernel's caching of names in that directory for some seconds
# (etcd-reference.md).
if is_over_etcd; then within 60 gets_need_only_opens; fi
if gets_need_only_opens; then
  ok "a read of the unchanged key still needs one FUSE request after the load"
else
  not_ok "a read of the unchanged key still needs one FUSE request after the load" "$opens opens, $others others"
fi
within 60 is_durable
agreement 3 "all replicas agree after the concurrent writes"
finish
