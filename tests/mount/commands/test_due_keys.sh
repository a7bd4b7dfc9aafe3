#!/usr/bin/env bash
# Goal: a key is gone at its deadline, whether or not the reaper has deleted it yet. A backlog of older deadlines keeps
# the reaper busy.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export QUORUMFS
mount_store || exit 1
for subject in reads changes directories descriptors; do
  passes "due keys: $subject" python3 "$top/tests/mount/commands/due_keys.py" "$mnt/$subject" $subject
done

"$QUORUMFS" put -q "$mnt/lease" x --ttl 1h && "$QUORUMFS" put -q "$mnt/plain" x
is "$(date +%s.%3N -d "$("$QUORUMFS" get --json "$mnt/lease" | jq -r .expires)")" \
  "$(getfattr --absolute-names --only-values -n user.quorumfs.expires "$mnt/lease")" "get --json shows the deadline"
later=$(($(date +%s) + 3600))
for given in "$later $later.000" "$later.5 $later.500" "$later.123456789 $later.123"; do
  setfattr -n user.quorumfs.expires -v "${given% *}" "$mnt/lease"
  is "$(getfattr --absolute-names --only-values -n user.quorumfs.expires "$mnt/lease")" "${given#* }" \
    "a deadline can have any number of decimal places"
done
for mistake in 3600 0.5 20270106 "${later}000"; do
  fails_with 1 "Invalid argument" "a lifetime, a date or a time in milliseconds is no deadline" \
    setfattr -n user.quorumfs.expires -v "$mistake" "$mnt/plain"
done
is "$("$QUORUMFS" get --json "$mnt/plain" | jq 'has("expires")')" false "a key without one has no such member"

"$QUORUMFS" watch --json -n 1 "$mnt/mark" >"$work/mark" &
has_token() { touch "$mnt/mark" && [ -s "$work/mark" ]; }
within 60 has_token
token=$(jq -r .token "$work/mark")
watch() { "$QUORUMFS" watch --since "$token" -n 4 "$mnt/w" "$@"; }
"$QUORUMFS" put -q "$mnt/w" x --ttl 1h && rm "$mnt/w" && put_brief "$mnt/w" x
within 60 test ! -e "$mnt/w"
is "$(watch --json | jq -r '"\(.change):\(.expired)"' | xargs)" "put:null delete:null put:null delete:true" \
  "watch --json distinguishes an expiry from a deletion"
is "$(watch --exec 'echo "$QUORUMFS_CHANGE:$QUORUMFS_EXPIRED"' | xargs)" "put: delete: put: delete:1" "so does --exec"
is "$(watch | grep -c ' delete w$') $(grep -c ' delete w$' "$mnt/.quorumfs/events")" "2 2" "as text, both are a delete"
finish
