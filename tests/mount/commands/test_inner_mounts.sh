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

# The first reply exceeds a pipe, so the session waits with an open store while the mount appears.
mkdir -p app/sub && echo old | tee app/sub/{a,b} >/dev/null && head -c 2M /dev/zero | tr '\0' x >app/wide
# statuses_after REQUEST MOUNT-ARGUMENT...: sends the request for two keys, each in the place of its %s.
statuses_after() {
  printf '%s\n' '{"get":"wide","recursive":true}' "${1/\%s/sub/a}" "${1/\%s/sub/b}" >"$work/lines"
  "$QUORUMFS" session app <"$work/lines" | {
    read -r -N 1 && mount "${@:2}" || exit
    tail -n +2 | jq .status | xargs
    umount "${@: -1}"
  }
}
get='{"get":"%s"}' put='{"txn":[{"key":"%s","value":"new"}]}'
for dir in app app/sub; do
  is "$(statuses_after "$get" -t tmpfs none $dir)" "2 2" "a busy session reads no key beneath a new mount on $dir"
  is "$(statuses_after "$put" -t tmpfs none $dir)" "2 2" "it changes no key there"
  is "$(statuses_after "$put" --bind -o ro $dir $dir)" "2 2" "nor through a new read-only bind mount"
done
is "$(statuses_after "$get" --bind -o ro app/sub app/sub)" "0 0" "it reads through such a mount below DIR"
is "$(cat app/sub/{a,b} | xargs)" "old old" "the session has changed no key"

cd hidden/below && mount -t tmpfs none "$mnt/hidden" || exit 1
fails_with 2 "mounted inside the store" "get refuses a working directory beneath a later mount" \
  "$QUORUMFS" get --json --recursive .
umount "$mnt/hidden"
cd / && unmount_store
finish
