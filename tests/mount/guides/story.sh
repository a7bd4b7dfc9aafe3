# shellcheck shell=bash disable=SC2154,SC2034
# story.sh - the writer and the audit of test_story.sh. Source it after machines.sh.

# ---- the writer ----
# In round N, the machine 10.0.0.8 stores N in the key log/N of each store, whether or not that is mounted. It appends
# each write that succeeds to $work/STORE.acknowledged. The keys of the store `secrets` are private.
touch "$work"/{kv,secrets}.acknowledged "$work/rounds"
write_key() { # STORE NUMBER MODE
  ! quorumfs put -q --mode "$3" "/mnt/$1/log/$2" "$2" 2>>"$work/writer.err" || echo "$2" >>"$work/$1.acknowledged"
}
write_until_stopped() {
  local round
  for ((round = 1; ; round++)); do
    [ ! -e "$work/stop" ] || return 0
    write_key kv $round 644
    write_key secrets $round 600
    echo $round >>"$work/rounds"
    sleep 0.05 # This only saves CPU time.
  done
}
start_writer() {
  on 8 "work=$work; $(declare -f write_key write_until_stopped); write_until_stopped" &
  writer=$!
}
stop_writer() { touch "$work/stop" && wait "$writer"; }

# await_round: waits for the end of a round that begins after this call, and sets $round to its number.
await_round() {
  round=$(($(wc -l <"$work/rounds") + 2))
  within 600 grep -qx $round "$work/rounds"
}

# ---- the audit ----

# missing_writes MACHINE STORE: prints the acknowledged writes that the machine lacks, other than those in
# $work/STORE.undone.
touch "$work"/{kv,secrets}.undone
missing_writes() {
  local expected found
  expected=$(grep -vxFf "$work/$2.undone" "$work/$2.acknowledged") &&
    found=$(on "$1" "quorumfs get --json --recursive /mnt/$2/log" | jq -r 'select(.key == .value) | .key') &&
    comm -23 <(sort <<<"$expected") <(sort <<<"$found")
}

# open_files: prints the files that the modes let other users read, and everything that they let them change.
open_files() {
  on 1 "cd /mnt && find ${stores[*]} -ignore_readdir_race -path kv/log -prune -o -name .quorumfs -prune -o \
    -perm /022 -printf 'writable:%p\n' -o -type d ! -perm /011 -prune -o -type f -perm /044 -print"
}

# may MACHINE CERTIFICATE COMMAND...: succeeds if etcd accepts the command from that client. Only a denial is silent.
may() {
  local said
  said=$(on "$1" "etcdctl --endpoints https://10.0.0.1:2379 --cacert /etc/quorumfs/ca.crt \
    --cert $2.crt --key $2.key ${*:3}" 2>&1) && return
  [[ $said == *"permission denied"* ]] || echo "$said"
  return 1
}
# etcd_rights: prints what the clients other than the two writing machines may do with the stores.
etcd_rights() {
  local prefix
  ! may 1 "$HOME/admin/stranger" get /quorumfs/format || echo "stranger:read:/quorumfs"
  on 9 "test -e /etc/quorumfs/host.crt" || return 0
  for prefix in /quorumfs /secrets /secrets2; do
    ! may 9 /etc/quorumfs/host get $prefix/format || echo "reader:read:$prefix"
    ! may 9 /etc/quorumfs/host del $prefix/absent || echo "reader:write:$prefix"
  done
}

# audit PART: checks the first machine's view of each store in $stores, and that exactly the access in $granted exists.
audit() {
  local name
  await_round || exit 1
  for name in "${stores[@]}"; do
    passes "$1: the writer writes to $name" grep -qx "$round" "$work/$name.acknowledged"
    is_empty "$(missing_writes 1 "$name")" "$1: $name has every acknowledged write"
  done
  is "$({ open_files && etcd_rights; } 2>&1 | sort)" "$(printf '%s\n' "${granted[@]}" | sort)" \
    "$1: nobody has more access than was granted"
}
