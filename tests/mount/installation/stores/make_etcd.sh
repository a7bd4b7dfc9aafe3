#!/usr/bin/env bash
# make_etcd.sh - adds a sample of the store that $QUORUMFS writes in etcd, for test_etcd_format.sh. Never replace one.
# The archive holds a snapshot of etcd and a description of the files. Its trash, tombstones and deadline last for
# decades. Authors include the name of their host, so the script runs under another name, which needs root.
# With ENCRYPTED=1, the store is encrypted and the archive includes its key.
# shellcheck disable=SC2016
[ "$(uname -n)" = sample ] || exec unshare --uts bash -c 'hostname sample && exec bash "$0"' "$0"
. "$(dirname "$0")/../../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
samples=$top/tests/mount/installation/stores
. "$samples/describe.sh"
start_etcd single && mount_host a history=36500d,tombstone_grace=36500d || exit 1
archive=$samples/etcd-format-$(etcd_ctl get /quorumfs/format --print-value-only | cut -d' ' -f2)${ENCRYPTED:+-encrypted}
archive+=.tar.gz
[ ! -e "$archive" ] || { echo "$archive already exists" >&2 && exit 2; }
bash -ec 'cd "$1"; umask 0; chmod 777 .; mkdir a
  echo old | tee deleted replaced >a/linked
  ln a/linked hard; ln -s a soft; rm deleted
  yes large | head -c 300000 >a/large; setfattr -n user.colour -v blue a/large
  "$0" put -q replaced new; "$0" put -q lease x --ttl 36500d' "$QUORUMFS" "$work/a" || exit 1
describe_etcd "$work/a" >"$work/files.txt"
unmount_host a
# The old revisions contain the paths of this machine.
etcd_ctl compact --physical "$(etcd_ctl put /other x -w json | jq .header.revision)" && etcd_ctl defrag &&
  etcd_ctl snapshot save "$work/snapshot" &&
  tar -czf "$archive" --numeric-owner -C "$work" snapshot files.txt ${ENCRYPTED:+store.key} || exit 1
finish
