#!/usr/bin/env bash
# Goal: a host of the previous release and one of this version can share a store in etcd, so that hosts can be upgraded
# one at a time. The previous release is built from git, unless $PREVIOUS names its program.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset ENCRYPTED
. "$top/tests/lib/etcd.sh"
release=d0457f61 # 1.0.0-rc5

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
start_etcd && start_s3 && random_bytes 300K >"$work/large" || exit 1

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
  cp "$work/large" "$old/$1/from-old" && cp "$work/large" "$new/$1/from-new"
  passes "$1: each host reads the other's large file" cmp "$new/$1/from-old" "$old/$1/from-new"
  "$PREVIOUS" txn -q "$old/$1" put a 1 put b 2 && "$QUORUMFS" txn -q "$new/$1" put b 3 delete a
  is "$("$PREVIOUS" get "$old/$1/b") $(existing "$old/$1/a")" "3 " "$1: each host sees the other's transaction"
  rm "$old/$1/from-old" && "$PREVIOUS" undelete -q "$old/$1/a" && "$QUORUMFS" undelete -q "$new/$1/from-old"
  is "$(<"$new/$1/a") $(cksum <"$old/$1/from-old")" "1 $(cksum <"$work/large")" "$1: each undoes the other's deletion"
}

# on HOST ARGUMENT...: runs the program of the host's version. A host whose name begins with "old" has the previous one.
on() { "$(program_of "$1")" "${@:2}"; }
program_of() { if [[ $1 == old* ]]; then echo "$PREVIOUS"; else echo "$QUORUMFS"; fi; }
mount_version() { QUORUMFS=$(program_of "$1") mount_host "$@"; } # HOST OPTIONS

# cooperates NAME HOST OTHER: checks that the commands of HOST work with those of OTHER.
cooperates() {
  local label="$1, $2 with $3" here=$work/$2/$1-$2 there=$work/$3/$1-$2 timestamp request watcher fence
  local source=$work/source-$1-$2
  mkdir "$source" "$here" && echo 1 >"$source/key" && cp "$work/large" "$source/large" || exit 1

  on "$2" apply -q --from "$source" "$here"
  passes "$label: the other host sees what apply wrote" diff -r "$source" "$there"
  rm "$source/large" && echo 2 >"$source/key" && on "$3" apply -q --from "$source" "$there"
  passes "$label: and can apply over it" diff -r "$source" "$here"

  timestamp=$(on "$3" session "$there" <<<'{"get":["key"]}' | jq -r '.entries[0].timestamp')
  request='{"txn":[{"key":"key","value":"3","timestamp":"'$timestamp'"}]}'
  is "$(on "$2" session "$here" <<<"$request" | jq .status) $(on "$3" session "$there" <<<"$request" | jq .status)" \
    "0 3" "$label: only the first of two sessions can use a timestamp"
  is "$(<"$there/key")" 3 "$label: its value is stored"

  on "$2" lock "$here/lock" "$(program_of "$3")" lock -n "$there/lock" true 2>/dev/null
  is $? 123 "$label: a lock excludes the other host"
  fence=$(on "$2" lock "$here/lock" printenv QUORUMFS_FENCE)
  passes "$label: the next holder has a higher fence" \
    test "$(on "$3" lock "$there/lock" printenv QUORUMFS_FENCE)" -gt "$fence"

  # The warning about the missing parent shows that the watch has started.
  limited "$HANG_SECONDS" "$(program_of "$2")" watch -n 4 "$here/parent/d" >"$work/events" 2>"$source.warning" &
  watcher=$!
  within 60 grep -qs "does not exist" "$source.warning" && mkdir -p "$there/parent/d" &&
    on "$3" put -q "$there/parent/d/a" x && mv "$there/parent/d/"{a,b} && rm "$there/parent/d/b"
  wait $watcher
  is "$? $(cut -d ' ' -f 3 "$work/events" | xargs)" "0 mkdir put rename delete" \
    "$label: a watch reports the other host's changes"
}

# follows NAME READER WRITER OPTIONS: checks that a read-only host shows the changes of the host WRITER.
follows() {
  local label="$1, $2 with $3" here=$work/$2/$1 there=$work/$3/$1
  mount_version "$2" "$4,ro" || exit 1
  echo first >"$there/followed" && is "$(<"$here/followed")" first "$label: a read-only host reads a value"
  on "$3" put -q "$there/followed" second
  is "$(<"$here/followed")" second "$label: and then its successor"
  passes "$label: it reads a large file" cmp "$work/large" "$here/from-$3"
  passes "$label: it cannot write" not touch "$here/refused"
  unmount_host "$2"
}

# upgrades NAME CREATOR OPTIONS: runs all checks on a new store, which the host CREATOR creates.
upgrades() {
  local options joiner=old
  options=$(own_place "/$1"),$3
  [ "$2" = new ] || joiner=new
  mount_version "$2" "$options" && mount_version $joiner "$options" || exit 1
  shares "$1"
  cooperates "$1" old new
  cooperates "$1" new old
  follows "$1" old-reader new "$options"
  follows "$1" new-reader old "$options"
  passes "$1: the previous release finds the store intact" "$PREVIOUS" scrub "$old"
  unmount_host old
  passes "$1: so does this version, once it is alone" "$QUORUMFS" scrub "$new"
  unmount_host new
}

make_key "$work/key" || exit 1
encrypted=encryption_key_file=$work/key
upgrades history old history=1d
upgrades leases new read_leases
upgrades encrypted old "$encrypted,read_leases"
upgrades encrypted-new new "$encrypted,history=1d"

# is_refused_after_move NAME [OPTION]: moves that store, and checks that the previous release no longer mounts it.
is_refused_after_move() {
  local options mode
  options=$(etcd_options),timeout=60s,$(own_place "/$1")${2:+,$2}
  passes "$1: this version moves the store" \
    "$QUORUMFS" copy -q --move "$options" "$options,$(own_place "/moved-$1")"
  for mode in rw ro; do
    QUORUMFS=$PREVIOUS mount_is_refused "$options,$mode" "unsupported format" \
      "$1: the previous release refuses the moved store with $mode"
  done
  mount_version old "$(own_place "/moved-$1")${2:+,$2}" || exit 1
  passes "$1: it reads the successor" cmp "$work/large" "$old/$1/from-new"
  unmount_host old
}
is_refused_after_move history
is_refused_after_move encrypted "$encrypted"
finish
