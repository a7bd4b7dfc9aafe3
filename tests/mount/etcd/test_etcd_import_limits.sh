#!/usr/bin/env bash
# Goal: `import` sends fewer keys at a time where etcd or the trash cannot take them, and an error names etcd's limit.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
request_timeout_ms=60000
start_etcd single --max-request-bytes 400000 && mount_host a || exit 1
keys() { # COUNT BYTES
  for ((i = 0; i < $1; i++)); do printf '{"key":"k%d","value":"%s"}\n' $i "$(random_bytes "$2" | base64 -w0)"; done
}

keys 64 6000 >"$work/keys"
fails_with 1 "etcd's --max-request-bytes" "txn names the limit" "$QUORUMFS" txn "$work/a/app" <"$work/keys"
passes "import stays within it" "$QUORUMFS" import "$work/a/app" "$work/keys"
is "$(cat "$work/a/app"/* | wc -c)" $((64 * 8000)) "and stores all keys"

keys 64 45000 | "$QUORUMFS" import -q "$work/a/large" && keys 64 3 | "$QUORUMFS" import -q "$work/a/large"
is "$? $("$QUORUMFS" undelete --list "$work/a/large" | grep -c overwritten)" "0 64" "the trash gets all old values"

mkdir "$work/source" && for i in {0..63}; do random_bytes 8000 >"$work/source/k$i"; done
said=$("$QUORUMFS" apply --atomic --from "$work/source" "$work/a/app" 2>&1)
is "$? $(grep -c "etcd's --max-request-bytes\|without --atomic" <<<"$said") $(wc -l <<<"$said")" "1 2 2" \
  "apply --atomic names the limit, and a way out"
has "$("$QUORUMFS" apply --from "$work/source" "$work/a/app")" "several steps" "otherwise apply says that it divides"
passes "and stores all keys too" diff -r "$work/source" "$work/a/app"
finish
