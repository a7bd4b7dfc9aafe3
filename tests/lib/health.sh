# shellcheck shell=bash
# health.sh - checks that all reports of a store's health agree. Source it after tap.sh.
: "${work:?source tap.sh first}" "${mnt:?}"

health_names=(healthy degraded cannot-write)
metric() { sed -n "s/^quorumfs_$1 //p" "$mnt/.quorumfs/metrics"; }

# reports LEVEL WORDS: succeeds if the exit status, the JSON and the metric give LEVEL, and the verdict contains WORDS.
reports() {
  "$QUORUMFS" status "$mnt" >"$work/status" 2>&1
  [ $? -eq "$1" ] && head -1 "$work/status" | grep -qF "$2" &&
    [ "$("$QUORUMFS" status --json "$mnt" | jq -r .health) $(metric health)" = "${health_names[$1]} $1" ]
}

# expect_health LEVEL WORDS NAME: checks that the store comes to report this.
expect_health() {
  if within 60 reports "$1" "$2"; then ok "$3"; else not_ok "$3" "$(cat "$work/status")"; fi
}

# health_is LEVEL WORDS NAME: checks that the store reports this at once.
health_is() {
  if reports "$1" "$2"; then ok "$3"; else not_ok "$3" "$(cat "$work/status")"; fi
}

# write_synced NAME [SOURCE]: writes and syncs a file of the store, by default with a short text.
write_synced() { dd if="${2:-/proc/version}" of="$mnt/$1" bs=1M conv=fsync status=none; }
