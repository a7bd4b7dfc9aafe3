#!/usr/bin/env bash
# Goal: `mount --create` makes a new store or fails, and over etcd no other mount creates one.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
export QUORUMFS options=${store_options:-store=$store},timeout=120s
create() { "$QUORUMFS" mount -q --create -o "$options${2-}" "$1"; } # MOUNTPOINT [,OPTIONS]
mount_again() { "$QUORUMFS" mount -q -o "$options${2-}" "$1"; }

for option in existing ro; do
  fails_with 2 "--create and the option $option" "--create is refused with $option" create "$work/a" ",$option"
done
if is_over_etcd; then
  for further in '' ,existing ,ro ,ro,stale_reads=5s; do
    fails_with 2 " mount --create -o " "a mount with '$further' names the flag" mount_again "$work/a" "$further"
  done
  is_empty "$(etcd_ctl get --prefix --keys-only '')" "these mounts leave etcd empty"
  advice=$(mount_again "$work/a" ",ro,stale_reads=5s,$(own_place /advised)" 2>&1)
  passes "the advised command creates the store" bash -c "${advice##*with: }"
  passes "and mounts it" "$QUORUMFS" umount "$work/a"
  etcd_ctl del --prefix /advised/ >/dev/null
  options+=,compact=0
fi
is_empty "$(existing "$work/a" "$store")" "the refused commands create no directory"

racers=()
for racer in {1..4}; do
  # An embedded store stays locked until its winner has unmounted it.
  { create "$work/racer$racer" && echo "$racer" >"$work/racer$racer/winner" && echo "$racer" >>"$work/winners" &&
    "$QUORUMFS" umount -q "$work/racer$racer"; } 2>>"$work/racers.err" &
  racers+=($!)
done
wait "${racers[@]}"
is "$(wc -l <"$work/winners")" 1 "exactly one of several racing commands creates the store"
is "$(grep -c 'already exists\|is already mounted\|is in use' "$work/racers.err")" 3 "the others say why they do not"

fails_with 2 "leave out --create" "--create refuses an existing store" create "$work/a" ,history=0
passes "a mount without the flag opens it" mount_again "$work/a"
is "$(cat "$work/a/winner")" "$(cat "$work/winners")" "the store has its files"
passes "the refused command has not changed its settings" not grep -q '^history *0' <("$QUORUMFS" config "$work/a")
fails_with 2 "already mounted" "--reuse does not excuse --create" \
  "$QUORUMFS" mount --create --reuse -o "$options" "$work/a"
"$QUORUMFS" umount -q "$work/a"

if is_over_etcd; then
  fails_with 2 " mount --create -o " "a mistyped prefix is an error" mount_again "$work/a" ,prefix=/quorumf
  mount_store || exit 1
  kill_daemon
  etcd_ctl del --prefix '' >/dev/null
  fails_with 2 "endpoints=$etcd_endpoints" "the advice for a dead mount has its options" "$QUORUMFS" mount "$mnt"
  "$QUORUMFS" umount -q "$mnt"
  fails_with 2 "that etcd has its data" "an emptied etcd is an error" mount_again "$work/a"
  is_empty "$(etcd_ctl get --prefix --keys-only '')" "etcd stays empty"
fi
finish
