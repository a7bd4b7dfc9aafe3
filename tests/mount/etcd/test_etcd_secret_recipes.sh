#!/usr/bin/env bash
# Goal: the recipes of fs/doc/security.md for a read-only host, for secrets and for a shared cluster work as written.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset ENCRYPTED
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
start_etcd single tls users --quota-backend-bytes=$((128 << 20)) && cd "$certs" || exit 1
options=$(etcd_options),cert=$certs/root.crt,key=$certs/root.key,timeout=${request_timeout_ms}ms,lease=3600s,compact=5m
export HOME=$work top guide=security.md options etcd_endpoints certs
follow() { # HEADING [SED-SCRIPT]
  ETCDCTL_ENDPOINTS=$etcd_endpoints ETCDCTL_CACERT=$certs/ca.crt ETCDCTL_CERT=$certs/root.crt \
    ETCDCTL_KEY=$certs/root.key ETCDCTL_COMMAND_TIMEOUT=60s bash -ec "$(recipe "$1" | sed "${2-}")"
}

quorumfs mount -q --create -o "$options" ~/kv && echo blue >~/kv/colour || exit 1
passes "a host gets read-only access" follow "Give a host read-only access"
is "$(cat ~/web/colour) $(host_status web .read_only_user)" "blue true" "it reads the store, and may not write"
quorumfs umount -q ~/web
fails_with 2 "permission denied" "nothing that the host has can write" \
  quorumfs mount -o "$(etcd_options),cert=$HOME/web.crt,key=$HOME/web.key" ~/web

passes "an encrypted store is created" follow "Encrypt a store in etcd"
is "$(stat -c %a ~/kv.key ~/secrets/db-password | xargs) $(host_status secrets .encrypted)" "600 600 true" \
  "the key and the secret are private"
before=$(cksum ~/kv.key)
follow "Encrypt a store in etcd" &>/dev/null
is "$(cksum ~/kv.key)" "$before" "repeating the recipe keeps the key"
echo hunter2 >~/secrets/leaked && rm ~/secrets/leaked || exit 1
passes "the key is changed" follow "Change the key, or erase a secret"
is "$(ls ~/secrets) $(stat -c %a ~/secrets/db-password) $(cat ~/secrets/db-password)" "db-password 600 swordfish" \
  "the new store has the remaining secret"
is "$(existing ~/kv.key && etcd_ctl get --keys-only --prefix /secrets/)" /secrets/format \
  "the old key is gone, and so is all of the old store but its mark"
passes "no secret has reached etcd's files" not grep -rqa -e swordfish -e hunter2 "$etcd_dir/m1"
quorumfs umount -q ~/secrets

quorumfs mount -q --create -o "$options,prefix=/builds" ~/builds || exit 1
passes "a store gets a lower quota" follow "Keep one store from filling a shared cluster" s/1G/24M/
fill() { for i in {1..100}; do head -c 1M /dev/urandom | quorumfs put -q ~/builds/"$i" - || return; done; }
has "$(fill 2>&1)" "No space left" "it is refused before etcd is full"
echo red >~/kv/colour && rm ~/kv/colour && quorumfs undelete -q ~/kv/colour
is "$(cat ~/kv/colour)" red "another store still writes, and keeps its trash"
quorumfs umount -q ~/builds
quorumfs umount -q ~/kv
finish
