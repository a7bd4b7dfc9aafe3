#!/usr/bin/env bash
# Goal: the recipes in fs/doc/scripting.md for several keys at once work as written.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
. "$top/tests/lib/etcd.sh"
request_timeout_ms=60000
mount_store || exit 1
ln -s "$mnt" "$work/kv"
cd "$work" || exit 1
play() { HOME=$work bash -c "$1"; }

pids=()
for _ in {1..4}; do
  play "$(recipe "A transfer") && for _ in {1..5}; do transfer b a 1 || exit; done" &
  pids+=($!)
done
wait "${pids[@]}"
is "$(cat kv/bank/a) $(cat kv/bank/b)" "980 1020" "concurrent transfers each count once"

deploy=$(recipe "Deploy related files" | head -1) read_pair=$(recipe "Deploy related files" | tail -n +2)
new_pair() { echo "cert $1" >new.crt && echo "key $1" >new.key && play "$deploy"; }
new_pair 0
is "$(stat -c %a kv/tls/key)" 600 "the deployed key is private"
(for i in {1..40}; do new_pair "$i"; done) &
while kill -0 $! 2>/dev/null; do play "$read_pair" && xargs <pair.pem; done >pairs
wait $!
play "$read_pair" && xargs <pair.pem >>pairs
is "$(grep -vE '^cert ([0-9]+) key \1$' pairs; tail -1 pairs) $(stat -c %a pair.pem)" "cert 40 key 40 600" \
  "the reader never sees a mix"

start_etcd single || exit 1
etcd_ctl put /web/site home >/dev/null && etcd_ctl put /web/site/about us >/dev/null
# Debian has no Consul, so this prints what its export would.
consul() { echo '[{"key": "app/", "flags": 0, "value": ""}, {"key": "app/port", "flags": 0, "value": "ODA="}]'; }
etcdctl_output=$(etcd_ctl get --prefix /web -w json)
tools="$(declare -f consul); etcdctl() { echo ${etcdctl_output@Q}; }"
said=$(play "$tools; $(recipe "Migrate from Consul or etcd")" 2>&1)
has "$said" "the key 'web/site' is both a file and the directory" "import names the key that cannot be a file"
is "$(cat kv/app/port) $(cat kv/web/site/index) $(cat kv/web/site/about)" "80 home us" "both stores are migrated"
finish
