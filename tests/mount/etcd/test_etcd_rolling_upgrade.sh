#!/usr/bin/env bash
# Goal: a host of the previous release and one of this version can share a store in etcd, so that hosts can be upgraded
# one at a time. The previous release is built from git, unless $PREVIOUS names its program.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset ENCRYPTED
. "$top/tests/lib/etcd.sh"
release=a58e6085 # 1.0.0-rc4

if [ -z "${PREVIOUS-}" ]; then
  if ! git -C "$top" cat-file -e "$release^{commit}" 2>/dev/null; then
    skip "the previous release can share a store" "the checkout lacks its history"
    finish
  fi
  mkdir "$work/previous" && git -C "$top" archive $release | tar -x -C "$work/previous" &&
    meson setup "$work/previous/build" "$work/previous" >/dev/null &&
    ninja -C "$work/previous/build" programs >/dev/null || exit 1
  PREVIOUS=$work/previous/build/quorumfs
fi
old=$work/old new=$work/new
start_etcd && start_s3 || exit 1

# shares NAME: checks that both hosts see each other's changes, and exclude each other.
shares() {
  local host counters=()
  mkdir "$old/$1" && echo 0 >"$new/$1/counter" || exit 1
  for host in "$old" "$new"; do
    for _ in {1..20}; do
      # shellcheck disable=SC2016
      flock "$host/$1/lock" sh -c 'n=$(cat "$0") && echo $((n + 1)) >"$0" && echo >>"$0.log"' "$host/$1/counter"
    done &
    counters+=($!)
  done
  wait "${counters[@]}"
  is "$(<"$old/$1/counter") $(<"$new/$1/counter") $(wc -l <"$new/$1/counter.log")" "40 40 40" \
    "$1: no locked increment or append is lost"
  random_bytes 300K >"$work/large" && cp "$work/large" "$old/$1/from-old" && cp "$work/large" "$new/$1/from-new"
  passes "$1: each host reads the other's large file" cmp "$new/$1/from-old" "$old/$1/from-new"
  "$PREVIOUS" txn -q "$old/$1" put a 1 put b 2 && "$QUORUMFS" txn -q "$new/$1" put b 3 delete a
  is "$("$PREVIOUS" get "$old/$1/b") $(existing "$old/$1/a")" "3 " "$1: each host sees the other's transaction"
  rm "$old/$1/from-old" && "$PREVIOUS" undelete -q "$old/$1/a" && "$QUORUMFS" undelete -q "$new/$1/from-old"
  is "$(<"$new/$1/a") $(cksum <"$old/$1/from-old")" "1 $(cksum <"$work/large")" "$1: each undoes the other's deletion"
}

for options in history=1d read_leases; do
  QUORUMFS=$PREVIOUS mount_host old $options && mount_host new $options || exit 1
  shares "${options%=*}"
  passes "the previous release finds the store intact" "$PREVIOUS" scrub "$old"
  unmount_host old
  passes "so does this version, once it is alone" "$QUORUMFS" scrub "$new"
  unmount_host new
done

make_key "$work/key" && mount_host new "$(own_place /secrets),encryption_key_file=$work/key" &&
  unmount_host new || exit 1
QUORUMFS=$PREVIOUS mount_is_refused "$(etcd_options),prefix=/secrets" "unsupported format" \
  "the previous release refuses an encrypted store"
finish
