#!/usr/bin/env bash
# Goal: a new store does not decide to compact the history of other programs that use the same etcd.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single && start_s3 || exit 1
options() { # prefix=PREFIX[,OPTION...]
  local prefix=${1%%,*}
  echo "$(etcd_options),timeout=${request_timeout_ms}ms,$1,$(own_place "${prefix#prefix=}")"
}
mounts() { passes "$2" "$QUORUMFS" with -o "$(options "$1")" true; } # OPTIONS NAME
saved_compact() { etcd_ctl get "$1/fs/h/setting/compact" --print-value-only; }
contents() { echo "$(etcd_ctl get x -w json | jq .header.revision) $(count_objects)"; }

mounts prefix=/b "a store is created in an empty etcd"
mounts prefix=/d/e/f "the keys of another store are no obstacle"
mounts prefix=/d/e/g "nor are those of several"

# The keys lie before, between and after the stores. A key named "format" does not make a store.
for key in '!first' /b /b0 /c/format /d/e/key //x last $'\xff\xff'; do
  etcd_ctl put "$key" x >/dev/null && before=$(contents) || exit 1
  creation_is_refused "$(options prefix=/new)" "add compact=5m to allow that, or compact=0" \
    "no store is created beside the key ${key@Q}"
  is "$(contents)" "$before" "the refused mount has changed neither etcd nor the bucket"
  etcd_ctl del "$key" >/dev/null
done

etcd_ctl put $'/app/two\nlines' x >/dev/null
creation_is_refused "$(options prefix=/new)" '"/app/two\nlines"' "the error names a key, on one line"
mounts prefix=/b "an existing store is mounted as before"
is_empty "$(saved_compact /b)" "and keeps its default"
for choice in 0 5m; do
  mounts "prefix=/chosen$choice,compact=$choice" "compact=$choice creates a store"
  mounts "prefix=/chosen$choice" "its later mounts need no option"
done
is "$(saved_compact /chosen5m)" 5m "the choice is saved"

add_users >/dev/null || exit 1
mounts prefix=/quorumfs "a user who may read only the prefix creates a store"
etcd_ctl role grant-permission files --prefix readwrite / >/dev/null
creation_is_refused "$(options prefix=/new)" /app/two "a user who may read a part of the other keys must choose"
finish
