#!/usr/bin/env bash
# Goal: `copy --move` retires a store in etcd only if no host can have changed it, and no host uses it afterwards.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
request_timeout_ms=60000
start_etcd single && start_s3 && cd "$work" || exit 1
make_key key
old=$(etcd_options),timeout=60s
new=${old/\/bucket,//bucket/new,},prefix=/new,encryption_key_file=$work/key
successor="/new of etcd $etcd_endpoints"
mount_host a compact=0,etcd_quota=1G,gc_delay=2h && echo blue >a/key && random_bytes 200K | tee large >a/large || exit 1
quorumfs config -q --force a gc_delay=3h

fails_with 2 "mounted by $(hostname):$work/a" "a refusal names the hosts" quorumfs copy --move "$old" "$new"
unmount_host a && mount_host reader ro
fails_with 2 ":$work/reader" "a read-only host counts too" quorumfs copy --move "$old" "$new"
unmount_host reader
fails_with 2 "the same store" "other words for the source are no target" quorumfs copy --move "$old" "lease=9s,$old"
fails_with 2 "belongs to another store" "the source's S3 folder is refused" \
  quorumfs copy --move "$old" "$old,prefix=/new"
is_empty "$(etcd_ctl get --prefix /new/)" "none of these has created a store"

# meanwhile COMMAND: runs the command after the copy, when the move stops its first daemon. Prints the move's status.
meanwhile() {
  strace -o trace -e trace=kill -e inject=kill:signal=STOP:when=1 \
    sh -c 'echo $$ >pid && exec "$@"' - quorumfs copy -q --move "$old" "$new" 2>said &
  local mover=$!
  within 120 grep -qs 'stopped by SIGSTOP' trace && eval "$1"
  kill -CONT "$(<pid)"
  wait $mover
  status=$?
  rm trace
}
for change in "echo red >a/key" "rm a/gone" "mv a/here a/there" "chmod 600 a/key" "quorumfs config -q a history=3h"; do
  mount_host a && touch a/gone a/here && unmount_host a
  sampled meanwhile "mount_host a && $change && unmount_host a" && [ -n "${status-}" ] &&
    is "$status" 3 "the source stays in service after: $change"
  status=
done
meanwhile "mount_host a"
is "$status $(grep -c "mounted by .*$work/a" said)" "3 1" "a host that has only mounted is named"
echo green >a/key && quorumfs config -q --force a history=24h tombstone_grace=2h compact=1h
settings=$(quorumfs config a)
# This host is frozen until its lease has ended, so the move cannot see it.
pause_process "${host_pid[a]}" && expire_host a

result=$(quorumfs copy --json --move "$old" "$new" 2>/dev/null)
is "$? $(jq -r .moved_to <<<"$result")" "0 $successor" "a second run finishes the move"
kill -CONT "${host_pid[a]}"
passes "a thawed host cannot write" not quorumfs put a/key late
has "$(quorumfs status a)" "was moved to $successor" "its status names the successor"
unmount_host a
mount_is_refused "$old" "this store was moved to $successor" "so does a mount"
mount_is_refused "$old,ro" "this store was moved to $successor" "and a read-only one"
passes "a repeat succeeds" quorumfs copy -q --move "$old" "$new"
fails_with 2 "was moved to $successor" "there is no second successor" quorumfs copy --move "$old" store=third

quorumfs mount -q -o "$new" b || exit 1
is "$(cat b/key) $(cmp large b/large && quorumfs config b)" "green $settings" \
  "the new store has every acknowledged write, and the same settings"
quorumfs umount -q b

again=$(s3_options='' etcd_options),timeout=60s,prefix=/again
quorumfs mount -q -o store=small b && quorumfs umount -q b && quorumfs copy -q --move small "$again"
etcd_ctl del --prefix /again/ >/dev/null
fails_with 2 "no longer exists" "a repeat notices that the target was erased" quorumfs copy --move small "$again"
quorumfs mount -q -o store=blank b && quorumfs umount -q b && quorumfs copy -q blank "$again"
fails_with 2 "is another store" "or created again" quorumfs copy --move small "$again"

# A takeover of a store with a bucket takes 45 seconds, so this one has none.
plain=$(s3_options='' etcd_options),timeout=60s,prefix=/plain
quorumfs copy -q "$new" "$plain" --decrypt 2>/dev/null &&
  result=$(quorumfs copy --json --move "$plain" store=embedded 2>/dev/null)
bash -c "$(jq -r .undo_command <<<"$result")" >/dev/null && quorumfs mount -q -o "$plain" b
is "$(cat b/key)" green "the printed command revives a store"
quorumfs config -q --force b compact=1h && quorumfs umount -q b && etcd_ctl put /foreign key >/dev/null
fails_with 2 "compact=" "an inherited setting does not compact another program's keys" \
  quorumfs copy -q "$plain" "${plain/\/plain//compacts}"
quorumfs copy -q "$plain" "${plain/\/plain//compacts},compact=0" 2>/dev/null
result=$(quorumfs copy --json --move "$plain" "${plain/\/plain//compacts}" 2>/dev/null)
quorumfs mount -q -o "${plain/\/plain//compacts}" b
is "$(quorumfs config b compact)" 0 "nor does a move into an earlier copy"
quorumfs umount -q b && bash -c "$(jq -r .undo_command <<<"$result")" >/dev/null
result=$(quorumfs copy --json --move "$plain" store=second 2>/dev/null)
ETCDCTL_ENDPOINTS=$(member_url 2) bash -c "$(jq -r .erase_command <<<"$result")" >/dev/null
is "$(etcd_ctl get --keys-only --prefix /plain/ | xargs)" /plain/format \
  "the other one names its cluster, and erases all but the mark"
mount_is_refused "$plain" "this store was moved to $work/second" "a mount then creates no empty store"
fails_with 2 "has been erased" "nor does the command that would have revived it" quorumfs takeover -o "$plain"

earlier=$(etcd_options),timeout=60s,$(own_place /earlier),compact=0
quorumfs copy -q second "$earlier" 2>/dev/null && find_objects -path '*/of-earlier/*/*' -print | while read -r \
  object; do
  remove_object "$object"
done
fails_with 1 "are damaged" "a move verifies the files of an earlier copy" quorumfs copy -q --move second "$earlier"
is_empty "$(existing second/moved)" "and does not retire its source then"
finish
