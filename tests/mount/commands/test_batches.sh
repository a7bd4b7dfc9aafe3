#!/usr/bin/env bash
# Goal: lines that are sent ahead to `session` act like single ones, `import` checks a batch of any size before it
# changes anything, a get of several keys shows one state, and no batch asks etcd once for each key.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
umask 022

# ---- Lines that are sent ahead ----

# The keys ascend, descend, repeat and change their directory. Two lines fail among those that could be joined.
jq -nc 'def put: {txn: [{key: ., value: .}]};
  ("a/1", "a/2", "a/3", "a/9", "a/8", "a/7", "a/7", "b/1", "a/4", "b/2", "c", "b/3" | put),
  {txn: [{key: "b/4", value: "", timestamp: "1"}]}, ("b/5", "b/6" | put), {txn: [{key: "a/2", delete: true}]},
  {get: ("a/1", "a/2", "a", "b/4", ["b/5", "c"], "b/6")}, ("a/2" | put), {get: "a/2"}' >"$work/lines"
one_by_one() { # DIR
  local line
  while IFS= read -r line; do "$QUORUMFS" session "$1" <<<"$line"; done
}
# Prints the replies with the rank of each timestamp in its place.
ranked() {
  jq -sc '([.[].entries[]?.timestamp] | unique | sort_by(length, .)) as $order | .[] |
    [.status, .errors[]?.code, (.entries[]? | .key, .value, (.timestamp as $own | $order | index($own)))]'
}
tree() { (cd "$1" && grep -r '' . | LC_ALL=C sort); }
mkdir -p "$mnt"/{single,ahead}/{a,b}
single=$(one_by_one "$mnt/single" <"$work/lines" | ranked)
is "$(grep -c '^\[0' <<<"$single") $(wc -l <<<"$single")" "22 24" "two of the single lines fail"
is "$("$QUORUMFS" session "$mnt/ahead" <"$work/lines" | ranked)" "$single" \
  "lines that are sent ahead get the same replies and order of timestamps"
is "$(tree "$mnt/ahead")" "$(tree "$mnt/single")" "they leave the same tree"
# Prints the kind and the key of each change of a value below DIR.
events() { awk -v dir="$1/" '$3 ~ /^(put|delete)$/ && sub("^" dir, "", $4) { print $3, $4 }' "$mnt/.quorumfs/events"; }
has_all_events() { [ "$(events "$1" | wc -l)" -ge 16 ]; }
within 60 has_all_events single && within 60 has_all_events ahead
is "$? $(events ahead)" "0 $(events single)" "they give the same events in the same order"

passes "gets that are sent ahead never go backwards while a directory is swapped" \
  python3 "$top/tests/mount/commands/swapped_directory.py" "$QUORUMFS" "$mnt/swapped"

mkdir "$mnt/gone" && for key in a b c; do echo $key >"$mnt/gone/$key"; done
jq -nc '{get: "a"}, ("a", "b", "c" | {txn: [{key: ., delete: true}]})' >"$work/deletions"
"$QUORUMFS" session "$mnt/gone" <"$work/deletions" >/dev/null
"$QUORUMFS" undelete -q --at "$("$QUORUMFS" undelete --list --json "$mnt/gone/c" | jq -r '.entries[0].at')" "$mnt/gone"
is "$(ls "$mnt/gone")" c "undelete can return to a point between deletions that were sent ahead"

# ---- A read view ----

# The first value exceeds the 24 MiB that `get` holds back, so the full pipe stops it before it looks up the others.
mkdir "$mnt/view"
jq -nc 'range(44; 50) | tostring | {key: ., value: .}' | "$QUORUMFS" import "$mnt/view" >/dev/null
truncate -s 32M "$mnt/view/large"
viewed=("$mnt/view/"{large,{44..49}})
expected=$("$QUORUMFS" get --json "${viewed[@]}" | cksum)
is "$("$QUORUMFS" get --json "${viewed[@]}" | {
  IFS= read -r -N 1 first
  (cd "$mnt/view" && rm 49 && mv 48 47 && "$QUORUMFS" put 46 new && ln -f 44 45) >/dev/null || exit
  printf %s "$first" && cat
} | cksum)" "$expected" "a get of several keys does not show the changes that were made after its first byte"

# ---- The checks of `import` ----

# The sizes lie on both sides of the limits at which `import` lists a directory, and scans it in several parts.
puts() { jq -nc --argjson n "$1" 'range($n) | {key: "k\(10000 + .)", value: "v"}'; } # COUNT
for count in 1 7 8 1030; do
  dir=$mnt/names$count last=k$((9999 + count))
  mkdir "$dir" && echo old >"$dir/$last" && ln "$dir/$last" "$dir/twin"
  fails_with 1 "$last has hard links" "import finds a hard link among $count names" \
    "$QUORUMFS" import "$dir" <(puts "$count")
  rm "$dir/$last" && mkdir "$dir/$last"
  fails_with 1 "$last" "import finds a directory among $count names" "$QUORUMFS" import "$dir" <(puts "$count")
  is "$(ls "$dir" | paste -sd ' ')" "$last twin" "neither import of $count names has changed anything"
done

listings() {
  awk '/^quorumfs_fuse_requests_total.*"(open|read)dir/ { sum += $2 } END { print sum + 0 }' "$mnt/.quorumfs/metrics"
}
before=$(listings)
passes "one key is imported" "$QUORUMFS" import "$mnt/names1030" <(puts 1)
is "$(listings)" "$before" "its directory is not listed for that, so its size does not matter"

# ---- Requests to etcd ----

if ! is_over_etcd; then
  finish
  exit
fi
keys=640
requests() {
  local member
  for member in ${etcd_endpoints//+/ }; do curl -s --noproxy '*' "$member/metrics"; done |
    awk '/^grpc_server_started_total.*etcdserverpb.KV/ { sum += $2 } END { print sum + 0 }'
}
# is_batched NAME ARGUMENT...: the command succeeds with at most 0.15 requests for each key, and with at least one.
is_batched() {
  local before status asked
  before=$(requests)
  "$QUORUMFS" "${@:2}" >"$work/replies"
  status=$? asked=$(($(requests) - before))
  diag "$1: $asked requests for $keys keys"
  is "$status $(grep -c '"status":[^0]' "$work/replies") $((asked > 0 && asked * 100 <= keys * 15))" "0 0 1" \
    "$1 needs at most 0.15 requests for each key"
}
prepare_mirror() { # warm|cold
  [ "$1" = cold ] || return 0
  "$QUORUMFS" umount "$mnt" >/dev/null 2>&1 && wait "$daemon" && mount_store || exit 1
}
puts "$keys" >"$work/keys"
jq -c '{get: .key}' "$work/keys" >"$work/gets sent ahead"
jq -c '{txn: [.]}' "$work/keys" >"$work/puts sent ahead"
jq -sc 'range(0; length; 64) as $i | {get: [.[$i:$i + 64][].key]}' "$work/keys" >"$work/a get of 64 keys"
jq -sc 'range(0; length; 64) as $i | {txn: .[$i:$i + 64]}' "$work/keys" >"$work/a txn of 64 keys"
mapfile -t paths < <(jq -r --arg dir "$mnt/counted" '"\($dir)/\(.key)"' "$work/keys")
is_batched "an import of new keys" import "$mnt/counted" "$work/keys"
mkdir "$work/source"
is_batched_apply() { # NAME VALUE
  local path
  for path in "${paths[@]}"; do echo "$2" >"$work/source/${path##*/}"; done
  is_batched "$1" apply --from "$work/source" "$mnt/applied"
}
is_batched_apply "an apply of new keys" new
for mirror in warm cold; do
  prepare_mirror "$mirror"
  is_batched_apply "an apply of existing keys ($mirror)" "$mirror"
  for input in "gets sent ahead" "a get of 64 keys" "puts sent ahead" "a txn of 64 keys"; do
    prepare_mirror "$mirror"
    is_batched "$input ($mirror)" session "$mnt/counted" <"$work/$input"
  done
  prepare_mirror "$mirror"
  is_batched "get --json ($mirror)" get --json "${paths[@]}"
  prepare_mirror "$mirror"
  is_batched "an import of existing keys ($mirror)" import "$mnt/counted" "$work/keys"
done
finish
