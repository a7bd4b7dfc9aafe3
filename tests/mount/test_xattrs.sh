#!/usr/bin/env bash
# Goal: virtual extended attributes report a version's timestamp, identifier, digest, birth time and replicas. `put
# --if-timestamp` is conditional on the timestamp, so only one of several racing writers wins.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
# Without noatime, a read would create a new version about a second later.
mount_store nodes=5,replicas=3,noatime || exit 1
k=$mnt/k
get() { getfattr --only-values --absolute-names -n "user.quorumfs.$1" "$2"; }

"$QUORUMFS" put "$k" blue --timestamp 42 >/dev/null
is "$(get timestamp "$k")" 42 "timestamp"
if has_nodes "replicas"; then
  within 60 is_settled
  is "$(get replicas "$k" | tr ' ' '\n' | sed 's/^[1-5]=//' | sort | uniq -c | tr -s ' ')" " 3 42" "replicas: three nodes have it"
  for pair in $(get replicas "$k"); do
    node=${pair%=*}
    [ "$(sql "$node" "select timestamp <> 0 from record where name = 'k'")" = 1 ] || not_ok "node $node has no row"
  done
fi
before=$(date +%s)
echo x >"$mnt/born"
birth=$(get birthtime "$mnt/born")
[[ $birth =~ ^[0-9]+\.[0-9]{9}$ ]] && [ "${birth%.*}" -ge $((before - 1)) ] && ok "birthtime" || not_ok "birthtime" "$birth"
v1=$(get version "$mnt/born")
chmod 600 "$mnt/born"
v2=$(get version "$mnt/born")
[ "$v1" != "$v2" ] && [ "${v2%-*}" = "$(get timestamp "$mnt/born")" ] && ok "version" || not_ok "version" "$v1 $v2"
is "$(get birthtime "$mnt/born")" "$birth" "the birth stays"
mkdir "$mnt/dir"
is "$(get timestamp "$mnt/dir")" "$(get version "$mnt/dir" | cut -d- -f1)" "of a directory"
abc=78af5f94892f3950 # XXH3 of "abc"
printf abc >"$mnt/digested"
is "$(get digest "$mnt/digested")" $abc "digest: of one write, the XXH3 of the bytes"
chmod 600 "$mnt/digested"
mv "$mnt/digested" "$mnt/dir/moved"
ln "$mnt/dir/moved" "$mnt/dir/linked"
is "$(get digest "$mnt/dir/linked")" $abc "it stays over chmod, rename and link"
printf d >>"$mnt/dir/moved"
digest=$(get digest "$mnt/dir/linked")
[[ $digest =~ ^[0-9a-f]{16}$ && $digest != "$abc" ]] && ok "an append changes it" || not_ok "an append changes it" "$digest"
fails_with 1 "No such attribute" "a directory has no digest" get digest "$mnt/dir"
if has_nodes "replicas of a node that is down"; then
  node=$(get replicas "$k" | cut -d= -f1)
  set_state "$node" down
  has " $(get replicas "$k") " " $node=down " "a node that is down"
  echo green >"$k"
  three_have_it() { [ "$(get replicas "$k" | tr ' ' '\n' | grep -c "=$(get timestamp "$k")$")" = 3 ]; }
  within 60 three_have_it && ok "and who stands in for it" || not_ok "and who stands in for it" "$(get replicas "$k")"
  set_state "$node" up
  within 60 is_up "$node"
fi

is "$(getfattr -m - -d --absolute-names "$k")" "" "they are never listed"
for name in timestamp version digest birthtime replicas if-timestamp; do
  fails_with 1 "Operation not permitted" "$name cannot be set" setfattr -n "user.quorumfs.$name" -v 5 "$k"
done
fails_with 1 "Operation not permitted" "nor removed" setfattr -x user.quorumfs.timestamp "$k"
fails_with 1 "No such attribute" "others are absent" getfattr -n user.other "$k"
fails_with 1 "No such attribute" "control files have none" getfattr -n user.quorumfs.timestamp "$mnt/.quorumfs/status"
passes "cp -a goes on working" cp -a "$k" "$mnt/copy"

# Test `put --if-timestamp`.
t=$(get timestamp "$k")
is "$("$QUORUMFS" put "$k" one --if-timestamp "$t")" applied "put --if-timestamp of the stored one"
fails_with 3 "$k: changed since: its timestamp is $(get timestamp "$k")" "of another" "$QUORUMFS" put "$k" two --if-timestamp "$t"
is "$(cat "$k")" one "which changes nothing"
is "$("$QUORUMFS" put "$mnt/a/b" first --if-timestamp 0)" applied "0: only if there is none"
fails_with 3 "changed since" "and there is one now" "$QUORUMFS" put "$mnt/a/b" second --if-timestamp 0
fails_with 3 "there is no such key" "of an absent key" "$QUORUMFS" put "$mnt/c/d" x --if-timestamp 7
passes "nothing was made on the way" test ! -e "$mnt/c"
rm "$mnt/a/b"
is "$("$QUORUMFS" put "$mnt/a/b" again --if-timestamp 0)" applied "0 also after a delete"
fails_with 3 "changed since" "large values" bash -c "head -c 3000000 /dev/zero | '$QUORUMFS' put '$k' - --if-timestamp $t"
is "$(head -c 3000000 /dev/zero | "$QUORUMFS" put "$k" - --if-timestamp "$(get timestamp "$k")")" applied "too"
fails_with 2 "--if-timestamp" "a wrong one" "$QUORUMFS" put "$k" x --if-timestamp soon

said=$("$QUORUMFS" put -q "$k" x --if-timestamp 5 2>&1)
is "$? $said" "3 " "with -q the exit status alone tells"

# Test `delete --if-timestamp`.
is "$("$QUORUMFS" put -q "$mnt/lock" mine --if-timestamp 0)" "" "put -q prints nothing"
t=$(get timestamp "$mnt/lock")
"$QUORUMFS" put -q "$mnt/lock" theirs
fails_with 3 "changed since: its timestamp is $(get timestamp "$mnt/lock")" "delete --if-timestamp of another version" \
  "$QUORUMFS" delete "$mnt/lock" --if-timestamp "$t"
is "$(cat "$mnt/lock")" theirs "deletes nothing"
ln "$mnt/lock" "$mnt/lock2"
t=$(get timestamp "$mnt/lock2")
fails_with 3 "changed since: its timestamp is $t" "nor a name of several" "$QUORUMFS" delete "$mnt/lock2" --if-timestamp 5
is "$("$QUORUMFS" delete "$mnt/lock2" --if-timestamp "$t") $(cat "$mnt/lock")" "applied theirs" "of the stored one it deletes that name"
is "$("$QUORUMFS" delete -q "$mnt/lock" --if-timestamp "$(get timestamp "$mnt/lock")")$(ls "$mnt" | grep lock)" "" "and the last one"
fails_with 3 "there is no such key" "of an absent key" "$QUORUMFS" delete "$mnt/lock" --if-timestamp "$t"

# Test a daemon in its own PID namespace, as in a container, which cannot see the calling process.
if unshare --pid --fork true 2>/dev/null; then
  inside=$work/contained
  mkdir "$inside"
  unshare --pid --fork --kill-child "$QUORUMFS" mount -f -o "ephemeral,timeout=$request_timeout_ms" "$inside" >/dev/null 2>>"$work/log" &
  within 60 test -e "$inside/.quorumfs/status"
  is "$("$QUORUMFS" put "$inside/k" one --if-timestamp 0)" applied "from outside the daemon's PID namespace"
  t=$(get timestamp "$inside/k")
  is "$("$QUORUMFS" put "$inside/k" two --if-timestamp "$t")" applied "the stored one"
  fails_with 3 "changed since" "and another" "$QUORUMFS" put "$inside/k" three --if-timestamp "$t"
  is "$(cat "$inside/k")" two "which changes nothing there"
  passes "whom umount does not wait for" "$QUORUMFS" umount "$inside"
  wait $!
else
  skip "from outside the daemon's PID namespace" "none can be made"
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
if has_nodes "nodes come and go"; then
  set_state 1 down
  set_state 2 crash
  set_state 1 up
  set_state 2 up
fi
wait "${pids[@]}"
is "$(cat "$mnt/shell")" 60 "parallel scripts count by compare-and-swap, with nodes that come and go"
finish
