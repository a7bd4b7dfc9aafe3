#!/usr/bin/env bash
# Goal: the commands respect the mounts inside a store, as system calls do.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "mounts inside a store" || finish
mount_store || exit 1
cd "$mnt" && mkdir -p frozen hidden/below || exit 1
echo old | tee frozen/{a,b} one hidden/below/key open >/dev/null
ln -s hidden/below link && ln -s one alias
state() { grep -r '' . | sort; }
before=$(state)
mount --bind -o ro frozen frozen && mount --bind -o ro one one && mount -t tmpfs none hidden ||
  { skip "mounts inside a store" "needs the right to mount"; finish; }

for key in frozen/a frozen/new one hidden/below/key; do
  fails_with 2 "mounted inside the store" "txn cannot put $key" "$QUORUMFS" txn . put open new put $key new
  fails_with 2 "mounted inside the store" "txn cannot delete $key" "$QUORUMFS" txn . delete $key
  fails_with 2 "mounted inside the store" "import cannot put $key" \
    "$QUORUMFS" import . <(echo "{\"key\":\"open\",\"value\":\"new\"} {\"key\":\"$key\",\"value\":\"new\"}")
done
for key in alias link/key; do
  fails_with 2 "mounted inside the store" "txn does not follow $key there" "$QUORUMFS" txn . put $key new
done
is "$("$QUORUMFS" get --json --recursive . 2>"$work/errors" | jq -r .key | sort | xargs)" \
  "alias frozen frozen/a frozen/b link one open" "get prints the keys that can be seen"
has "$(cat "$work/errors")" "hidden: skipped" "and names the mount"
is_empty "$("$QUORUMFS" get --json --recursive link/ link/key 2>/dev/null || true)" "no link leads get beneath a mount"
passes "txn can check a key in a read-only bind mount" \
  "$QUORUMFS" txn . check frozen/a "$(getfattr --only-values -n user.quorumfs.timestamp frozen/a)"

umount frozen one hidden
is "$(state)" "$before" "no key has changed"

mount --bind frozen frozen && "$QUORUMFS" txn -q . put frozen/a new
is "$? $(cat frozen/a)" "0 new" "a writable bind mount of a directory onto itself allows a change"
umount frozen
mount -t tmpfs none hidden/below && mount --bind hidden hidden || exit 1
is "$("$QUORUMFS" get --json --recursive hidden/.. | jq -r 'select(.key == "hidden/below/key").value')" old \
  "a mount that is covered itself hides nothing"
umount hidden && umount hidden/below

for version in 1 2; do mkdir v$version && echo $version | tee v$version/{a,b} >/dev/null; done
ln -s v1 current && mount -t tmpfs none hidden || exit 1
while [ ! -e "$work/stop" ]; do for version in 1 2; do ln -s v$version next && mv -T next current; done; done &
switcher=$!
mapfile -t pairs < <(printf 'current/a\ncurrent/b\n%.0s' {1..50})
count_values() { "$QUORUMFS" get --json "${pairs[@]}" | jq -s 'map(.value) | unique | length'; }
is "$(for _ in {1..10}; do count_values; done | sort -u)" 1 \
  "get follows links at one point in time although the store has a mount"
touch "$work/stop" && wait $switcher
umount hidden

cd hidden/below && mount -t tmpfs none "$mnt/hidden" || exit 1
fails_with 2 "mounted inside the store" "get refuses a working directory beneath a later mount" \
  "$QUORUMFS" get --json --recursive .
umount "$mnt/hidden"
cd / && unmount_store
finish
