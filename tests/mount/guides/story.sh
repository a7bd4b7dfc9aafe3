# shellcheck shell=bash disable=SC2154,SC2034
# story.sh - the machines, the writer and the audit of test_story.sh. Source it after etcd.sh and recipe.sh.

# ---- machines ----
# The guides' machines 10.0.0.1 and 10.0.0.2 are the home directories $one and $two. One etcd member serves both.
one=$work/10.0.0.1 two=$work/10.0.0.2
mkdir -p "$certs" {"$one","$two"}/{kv,secrets}
export work certs etcd_host allow_other options=

# ssh root@ADDRESS COMMAND...: runs a command on that machine, with the system's directories inside its home directory.
ssh() {
  local home=$work/${1#root@} script=${*:2}
  script=${script//\/etc\/quorumfs/$home/etc} script=${script//\/mnt\/kv/$home/kv}
  [ -n "$allow_other" ] || script=${script//,allow_other/}
  HOME=$home bash -ec "chown() { :; }; systemctl() { :; }; $script"
}
export -f ssh

# on MACHINE SCRIPT: runs a script as an administrator who has set $options and is logged in as etcd's root user.
on() {
  ETCDCTL_ENDPOINTS=https://$etcd_host:23791 ETCDCTL_CACERT=$certs/ca.crt ETCDCTL_CERT=$certs/root.crt \
    ETCDCTL_KEY=$certs/root.key ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s \
    ssh "root@${1##*/}" "options=$options; $2"
}

# from GUIDE HEADING [SED-SCRIPT]: prints a recipe without the third machine.
from() { guide=$1 recipe "$2" | sed -e 's/ 10\.0\.0\.3;/;/' -e "${3-}"; }

# unmount_on MACHINE STORE: repeats the command, because a write in progress keeps the mount busy.
unmount_on() { within 120 quorumfs umount "$1/$2"; }

# ---- the writer ----
# In round N, the second machine stores N in the key log/N of each store, whether or not that is mounted. It appends
# each write that succeeds to $work/STORE.acknowledged. The keys of the store `secrets` are private.
touch "$work"/{kv,secrets}.acknowledged "$work/rounds"
write_key() { # STORE NUMBER MODE
  ! quorumfs put -q --mode "$3" "$two/$1/log/$2" "$2" 2>>"$work/writer.err" || echo "$2" >>"$work/$1.acknowledged"
}
write_forever() {
  local round
  for ((round = 1; ; round++)); do
    write_key kv $round 644
    write_key secrets $round 600
    echo $round >>"$work/rounds"
    sleep 0.05 # This only saves CPU time.
  done
}
start_writer() {
  write_forever &
  writer=$!
  echo $writer >>"$work/pids"
}
stop_writer() { kill "$writer" && reap "$writer"; }

# await_round: waits for the end of a round that begins after this call, and sets $round to its number.
await_round() {
  round=$(($(wc -l <"$work/rounds") + 2))
  within 600 grep -qx $round "$work/rounds"
}

# ---- the audit ----

# missing_writes STORE MOUNT: prints the acknowledged writes that the mount lacks, other than those in
# $work/STORE.undone.
touch "$work"/{kv,secrets}.undone
missing_writes() {
  local expected found
  expected=$(grep -vxFf "$work/$1.undone" "$work/$1.acknowledged") &&
    found=$(quorumfs get --json --recursive "$2/log" | jq -r 'select(.key == .value) | .key') &&
    comm -23 <(sort <<<"$expected") <(sort <<<"$found")
}

# open_files: prints the files that the modes let other users read, and everything that they let them change.
open_files() (
  cd "$one" && find "${stores[@]}" -ignore_readdir_race -path kv/log -prune -o -name .quorumfs -prune -o \
    -perm /022 -printf 'writable:%p\n' -o -type d ! -perm /011 -prune -o -type f -perm /044 -print | sort
)

# may CERTIFICATE COMMAND...: succeeds if etcd accepts the command from that client. Only a denial is silent.
may() {
  local said etcdctl_flags=(--cacert "$certs/ca.crt" --cert "$1.crt" --key "$1.key")
  said=$(etcd_ctl "${@:2}" 2>&1) && return
  [[ $said == *"permission denied"* ]] || echo "$said"
  return 1
}
# etcd_rights: prints what the clients other than the two writing hosts may do with the stores.
etcd_rights() {
  local prefix
  ! may "$certs/stranger" get /quorumfs/format || echo "stranger:read:/quorumfs"
  [ -e "$one/web.crt" ] || return 0
  for prefix in /quorumfs /secrets /secrets2; do
    ! may "$one/web" get $prefix/format || echo "web:read:$prefix"
    ! may "$one/web" del $prefix/absent || echo "web:write:$prefix"
  done
}

# audit PART: checks the first machine's view of each store in $stores, and that exactly the access in $granted exists.
audit() {
  local name
  await_round || exit 1
  for name in "${stores[@]}"; do
    passes "$1: the writer writes to $name" grep -qx "$round" "$work/$name.acknowledged"
    is_empty "$(missing_writes "$name" "$one/$name")" "$1: $name has every acknowledged write"
  done
  is "$({ open_files && etcd_rights; } 2>&1 | sort)" "$(printf '%s\n' "${granted[@]}" | sort)" \
    "$1: nobody has more access than was granted"
}
