#!/usr/bin/env bash
# Goal: `quorumfs status` prints a short summary that fits a terminal of 80 by 24, and the details only with -v. Its
# verdict depends on where the nodes are, and not on how their directories were configured.
. "$(dirname "$0")/../../lib/tap.sh"
export NO_COLOR=1 # The checks on a terminal compare plain text.
request_timeout_ms=30000
one_disk="HEALTHY: all 5 nodes are up; any 2 may fail (warning: all nodes share one disk)"

verdict() { "$QUORUMFS" status "$mnt" | sed -n 1p; echo "${PIPESTATUS[0]}"; }
# Prints the summary as it appears on a terminal with 80 columns.
on_terminal() {
  python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' sh \
    -c 'stty rows 99 cols 80; "$0" status "$1"' "$QUORUMFS" "$mnt" </dev/null |
    tr -d '\r'
}

mount_store || exit 1
is "$(verdict)" "$one_disk"$'\n0' \
  "with the default directories, status warns that all nodes share one disk and exits with 0"
is "$(status_number shared_disk_nodes)" 5 "status.json counts the nodes on the shared disk"
summary=$("$QUORUMFS" status "$mnt") details=$("$QUORUMFS" status -v "$mnt")
has "$summary" "put at most 2 nodes on each disk" "the summary explains how to survive a disk failure"
is "$(grep -cE '^(space |[1-5] +up +yes)' <<<"$summary")" 6 "the summary shows the space and the nodes"
is "$(grep -cE '^(epoch|log) ' <<<"$summary") $(grep -cE '^(epoch|log) ' <<<"$details")" "0 2" \
  "the details appear only with -v"
passes "the summary fits in 24 lines" test "$(on_terminal | wc -l)" -lt 24

set_state 2 down
on_terminal >"$work/terminal"
# A path cannot be wrapped, so only a line that contains one may be too long.
is_empty "$(set -o pipefail && matching -v / "$work/terminal" | matching -E '.{81}')" \
  "on a terminal, status wraps its lines to 80 columns"
passes "the wrapped command that status suggests can be pasted into a shell" \
  bash -c "$(sed -n '/^To fix: /,/^$/p' "$work/terminal" | sed '1s/.* with://')"
passes "the suggested command starts the node" within 60 is_up 2
unmount_store

store=$work/other-store
mkdir "$work/nodes"
mount_store "$(for i in 1 2 3 4 5; do echo "node$i=$work/nodes/$i"; done | paste -sd ,)" || exit 1
is "$(verdict)" "$one_disk"$'\n0' "with explicit directories on one disk, the verdict and the exit status are the same"
has "$("$QUORUMFS" status "$mnt")" "directory: $work/nodes/3" \
  "status shows a directory that is outside the store's directory"

odd=$work/$'u\xff\x1f'
"$QUORUMFS" mount -q -o "store=$work/odd-store,timeout=${request_timeout_ms}ms" "$odd" || exit 1
"$QUORUMFS" nodes "$odd" 2 down
"$QUORUMFS" status --json "$odd" >"$work/odd.json"
is "$?" 1 "status --json exits with 1 for a degraded store whose mount point is not valid UTF-8"
passes "status --json is valid JSON if a remedy names a mount point with invalid UTF-8 and a control character" \
  python3 -c 'import json, sys; assert r"u\xff\x1f" in json.load(open(sys.argv[1], encoding="utf-8"))["remedies"][0]' \
  "$work/odd.json"
"$QUORUMFS" umount "$odd" >/dev/null

spaced="$work/a b"
"$QUORUMFS" mount -q -o "store=$work/odd-store,timeout=${request_timeout_ms}ms" "$spaced" || exit 1
killed=$("$QUORUMFS" status --json "$spaced" | jq .pid)
kill -9 "$killed" && within 60 dead "$killed"
said=$("$QUORUMFS" status "$spaced" 2>&1)
passes "the command that status suggests for a dead mount can be pasted, even if the path contains a space" \
  sh -c "${said##* with: }"
"$QUORUMFS" umount "$spaced" >/dev/null
finish
