#!/usr/bin/env bash
# Goal: virtual extended attributes report a version's timestamp, identifier, digest, birth time and replicas. `put
# --if-timestamp` is conditional on the timestamp, so only one of several racing writers wins.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
# Without noatime, a read would create a new version about a second later.
mount_store nodes=5,replicas=3,noatime || exit 1
k=$mnt/k
get() { getfattr --only-values --absolute-names -n "user.quorumfs.$1" "$2"; }

"$QUORUMFS" put "$k" blue --timestamp 42 >/dev/null
is "$(get timestamp "$k")" 42 "user.quorumfs.timestamp is the timestamp of the put"
if has_nodes "user.quorumfs.replicas lists three nodes with the current timestamp"; then
  within 60 is_durable
  is "$(get replicas "$k" | tr ' ' '\n' | sed 's/^[1-5]=//' | sort | uniq -c | tr -s ' ')" " 3 42" \
    "user.quorumfs.replicas lists three nodes with the current timestamp"
  for pair in $(get replicas "$k"); do
    node=${pair%=*}
    [ "$(sql "$node" "select timestamp <> 0 from record where name = 'k'")" = 1 ] || not_ok "node $node has no row"
  done
fi
before=$(date +%s)
echo x >"$mnt/born"
birth=$(get birthtime "$mnt/born")
if [[ $birth =~ ^[0-9]+\.[0-9]{9}$ ]] && [ "${birth%.*}" -ge $((before - 1)) ]; then
  ok "user.quorumfs.birthtime is the creation time"
else
  not_ok "user.quorumfs.birthtime is the creation time" "$birth"
fi
v1=$(get version "$mnt/born")
chmod 600 "$mnt/born"
v2=$(get version "$mnt/born")
if [ "$v1" != "$v2" ] && [ "${v2%-*}" = "$(get timestamp "$mnt/born")" ]; then
  ok "user.quorumfs.version changes with chmod and begins with the timestamp"
else
  not_ok "user.quorumfs.version changes with chmod and begins with the timestamp" "$v1 $v2"
fi
is "$(get birthtime "$mnt/born")" "$birth" "chmod does not change the birth time"
mkdir "$mnt/dir"
is "$(get timestamp "$mnt/dir")" "$(get version "$mnt/dir" | cut -d- -f1)" "a directory has a timestamp and a version"
abc=78af5f94892f3950 # XXH3 of "abc"
printf abc >"$mnt/digested"
is "$(get digest "$mnt/digested")" $abc "the digest of a file with a single write is the XXH3 of its content"
chmod 600 "$mnt/digested"
mv "$mnt/digested" "$mnt/dir/moved"
ln "$mnt/dir/moved" "$mnt/dir/linked"
is "$(get digest "$mnt/dir/linked")" $abc "the digest is unchanged by chmod, rename and link"
printf d >>"$mnt/dir/moved"
digest=$(get digest "$mnt/dir/linked")
if [[ $digest =~ ^[0-9a-f]{16}$ && $digest != "$abc" ]]; then
  ok "an append changes the digest"
else
  not_ok "an append changes the digest" "$digest"
fi
fails_with 1 "No such attribute" "a directory has no digest" get digest "$mnt/dir"
if has_nodes "user.quorumfs.replicas shows a node that is down"; then
  node=$(get replicas "$k" | cut -d= -f1)
  set_state "$node" down
  has " $(get replicas "$k") " " $node=down " "user.quorumfs.replicas shows a node that is down"
  echo green >"$k"
  three_have_it() { [ "$(get replicas "$k" | tr ' ' '\n' | grep -c "=$(get timestamp "$k")$")" = 3 ]; }
  if within 60 three_have_it; then
    ok "user.quorumfs.replicas shows the stand-in for a node that is down"
  else
    not_ok "user.quorumfs.replicas shows the stand-in for a node that is down" "$(get replicas "$k")"
  fi
  set_state "$node" up
  within 60 is_up "$node"
fi

is_empty "$(getfattr -m - -d --absolute-names "$k")" "the virtual attributes are not listed"
for name in timestamp version digest birthtime replicas if-timestamp; do
  fails_with 1 "Operation not permitted" "user.quorumfs.$name cannot be set" setfattr -n "user.quorumfs.$name" -v 5 "$k"
done
fails_with 1 "Operation not permitted" "a virtual attribute cannot be removed" setfattr -x user.quorumfs.timestamp "$k"
fails_with 1 "No such attribute" "reading an attribute that was never set fails with ENODATA" \
  getfattr -n user.other "$k"
fails_with 1 "No such attribute" "control files have no virtual attributes" \
  getfattr -n user.quorumfs.timestamp "$mnt/.quorumfs/status"
passes "cp -a works despite the virtual attributes" cp -a "$k" "$mnt/copy"

# Test `put --if-timestamp`.
t=$(get timestamp "$k")
is "$("$QUORUMFS" put "$k" one --if-timestamp "$t")" applied "put --if-timestamp is applied if the timestamp matches"
fails_with 3 "$k: --if-timestamp does not match: the current timestamp is $(get timestamp "$k")" \
  "put --if-timestamp fails if the timestamp differs" "$QUORUMFS" put "$k" two --if-timestamp "$t"
is "$(cat "$k")" one "the failed conditional put leaves the value unchanged"
is "$("$QUORUMFS" put "$mnt/a/b" first --if-timestamp 0)" applied \
  "put --if-timestamp 0 creates a key that does not exist"
fails_with 3 "--if-timestamp does not match" "put --if-timestamp 0 fails if the key exists" \
  "$QUORUMFS" put "$mnt/a/b" second --if-timestamp 0
fails_with 3 "the key does not exist" "put with a non-zero --if-timestamp fails if the key does not exist" \
  "$QUORUMFS" put "$mnt/c/d" x --if-timestamp 7
passes "the failed conditional put creates no parent directory" test ! -e "$mnt/c"
rm "$mnt/a/b"
is "$("$QUORUMFS" put "$mnt/a/b" again --if-timestamp 0)" applied \
  "put --if-timestamp 0 succeeds after the key was deleted"
fails_with 3 "--if-timestamp does not match" "a conditional put of a large value fails if the timestamp differs" \
  bash -c "head -c 3000000 /dev/zero | '$QUORUMFS' put '$k' - --if-timestamp $t"
is "$(head -c 3000000 /dev/zero | "$QUORUMFS" put "$k" - --if-timestamp "$(get timestamp "$k")")" applied \
  "a conditional put of a large value is applied if the timestamp matches"
fails_with 2 "--if-timestamp" "--if-timestamp refuses a value that is not a number" \
  "$QUORUMFS" put "$k" x --if-timestamp soon

said=$("$QUORUMFS" put -q "$k" x --if-timestamp 5 2>&1)
is "$? $said" "3 " "with -q, a failed conditional put prints nothing and exits with 3"

# Test `delete --if-timestamp`.
is_empty "$("$QUORUMFS" put -q "$mnt/lock" mine --if-timestamp 0)" "put -q prints nothing"
t=$(get timestamp "$mnt/lock")
"$QUORUMFS" put -q "$mnt/lock" theirs
fails_with 3 "--if-timestamp does not match: the current timestamp is $(get timestamp "$mnt/lock")" \
  "delete --if-timestamp fails if the timestamp differs" \
  "$QUORUMFS" delete "$mnt/lock" --if-timestamp "$t"
is "$(cat "$mnt/lock")" theirs "the failed conditional delete leaves the key in place"
ln "$mnt/lock" "$mnt/lock2"
t=$(get timestamp "$mnt/lock2")
fails_with 3 "--if-timestamp does not match: the current timestamp is $t" \
  "a conditional delete of a hard link fails if the timestamp differs" "$QUORUMFS" delete "$mnt/lock2" --if-timestamp 5
is "$("$QUORUMFS" delete "$mnt/lock2" --if-timestamp "$t") $(cat "$mnt/lock")" "applied theirs" \
  "a conditional delete with the matching timestamp removes only that hard link"
is_empty "$(set -o pipefail &&
  "$QUORUMFS" delete -q "$mnt/lock" --if-timestamp "$(get timestamp "$mnt/lock")" && ls "$mnt" |
  matching lock)" "a conditional delete removes the last hard link"
fails_with 3 "the key does not exist" "delete --if-timestamp fails if the key does not exist" \
  "$QUORUMFS" delete "$mnt/lock" --if-timestamp "$t"

# Test a daemon in its own PID namespace, as in a container, which cannot see the calling process.
if unshare --pid --fork true 2>/dev/null; then
  inside=$work/contained
  mkdir "$inside"
  unshare --pid --fork --kill-child "$QUORUMFS" mount -f \
    -o "ephemeral,timeout=${request_timeout_ms}ms" "$inside" >/dev/null 2>>"$work/log" &
  within 60 test -e "$inside/.quorumfs/status"
  is "$("$QUORUMFS" put "$inside/k" one --if-timestamp 0)" applied \
    "a conditional put works from outside the daemon's PID namespace"
  t=$(get timestamp "$inside/k")
  is "$("$QUORUMFS" put "$inside/k" two --if-timestamp "$t")" applied \
    "a put from another PID namespace is applied if the timestamp matches"
  fails_with 3 "--if-timestamp does not match" "a put from another PID namespace fails if the timestamp differs" \
    "$QUORUMFS" put "$inside/k" three --if-timestamp "$t"
  is "$(cat "$inside/k")" two "the failed put from another PID namespace leaves the value unchanged"
  passes "umount succeeds for a daemon in another PID namespace" "$QUORUMFS" umount "$inside"
  wait $!
else
  skip "a conditional put works from outside the daemon's PID namespace" "no PID namespace can be created here"
fi

# Scripts increment a counter while nodes fail and return. No increment may be lost.
printf 0 >"$mnt/shell"
cat >"$work/cas.sh" <<'END'
for i in $(seq 15); do
  while :; do
    t=$(getfattr --only-values --absolute-names -n user.quorumfs.timestamp "$1") || exit
    n=$(cat "$1") || exit
    "$2" put "$1" $((n + 1)) --if-timestamp "$t" >/dev/null 2>&1 && break
  done
done
END
pids=()
for _ in 1 2 3 4; do
  bash "$work/cas.sh" "$mnt/shell" "$QUORUMFS" &
  pids+=($!)
done
if has_nodes "nodes fail and return during compare-and-swap"; then
  set_state 1 down
  set_state 2 crash
  set_state 1 up
  set_state 2 up
fi
wait "${pids[@]}"
is "$(cat "$mnt/shell")" 60 "concurrent compare-and-swap loops lose no increment while nodes fail and return"
finish
