#!/usr/bin/env bash
# Goal: transfers on two hosts keep their sum while etcd's leader dies, every recursive get meanwhile shows that sum,
# and a reader on another host sees a transaction as a whole.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/transfers.sh"
request_timeout_ms=60000
start_etcd && mount_host a && mount_host b && open_accounts "$work/a/bank" || exit 1

mkdir "$work/a/read"
passes "readers on both hosts see no old value after a new one" \
  python3 "$top/tests/mount/concurrency/transfers.py" readers "$QUORUMFS" "$(scaled 40)" "$work"/{a,b}/read

passes "transactions end among renames of their keys on both hosts" \
  python3 "$top/tests/mount/concurrency/transfers.py" rivals "$QUORUMFS" "$(scaled 100)" "$work"/{a,a,b}/read

start_transfers "$work"/{a,b,a,b}/bank
await_transfers 10 && kill_member "$(etcd_leader)" && await_transfers 10
is $? 0 "transfers go on after the leader's death"
stop_transfers
is "$(sum_of "$work/a/bank"), $(sum_of "$work/b/bank")" "20 2000, 20 2000" "transfers keep their sum"
is "$(sort -u "$work/sums")" "20 2000" "every recursive get meanwhile shows that sum"

cat >"$work/teller.py" <<'END'
import json, random, subprocess, sys
session = subprocess.Popen([sys.argv[1], "session", sys.argv[2]], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
def ask(**request):
    session.stdin.write(json.dumps(request).encode() + b"\n")
    session.stdin.flush()
    return json.loads(session.stdout.readline())
while True:
    pair = ask(get=[str(n) for n in random.sample(range(20), 2)]).get("entries")
    if pair and ask(txn=[{**e, "value": str(int(e["value"]) + d)} for e, d in zip(pair, (-1, 1))])["status"] == 0:
        print(flush=True)
END
pids=()
for host in a b; do
  python3 "$work/teller.py" "$QUORUMFS" "$work/$host/bank" >"$work/told-$host" &
  pids+=($!)
done
printf '%s\n' "${pids[@]}" >>"$work/pids"
has_told() { [ "$(wc -l <"$work/told-$1")" -ge "$2" ]; }
within 120 has_told a 10 && within 120 has_told b 10 && kill_host a && fusermount3 -uz "$work/a"
told=$(wc -l <"$work/told-a")
expire_host a && mount_host a
passes "a session goes on after its daemon was killed" within 120 has_told a $((told + 10))
kill "${pids[@]}" && wait "${pids[@]}"
is "$(sum_of "$work/a/bank"), $(sum_of "$work/b/bank")" "20 2000, 20 2000" "transfers through sessions keep their sum"

revision() { etcd_ctl get none -w json | jq .header.revision; }
before=$(revision)
passes "1,280 keys are imported" "$QUORUMFS" import "$work/a/many" <(jq -n 'range(1280) | {key: "\(.)", value: "v"}')
passes "that takes at most one commit for 32 keys" test $(($(revision) - before)) -le 40
is "$(cat "$work"/b/many/* | wc -c)" 1280 "the other host has them"
fails_with 1 "the value of 'large' exceeds 8 MiB" "a value that needs an object store is refused beforehand" \
  "$QUORUMFS" import "$work/a/many" <(jq -n '{key: "large", value: ("x" * 8388609)}')
finish
