# shellcheck shell=bash
# choose.sh - answers the question of `undelete DIR` for a test.

# undelete_choosing FILTER ARGUMENT...: runs undelete. If that asks, runs the command of the choice that the jq filter
# picks.
undelete_choosing() {
  local errors status=0 command
  errors=$("$QUORUMFS" undelete "${@:2}" 2>&1 >/dev/null) || status=$?
  if [[ $errors != *"choose a moment"* ]]; then
    [ -z "$errors" ] || echo "$errors" >&2
    return $status
  fi
  command=$("$QUORUMFS" undelete --json "${@:2}" 2>&1 | jq -r ".choices | $1 | .command")
  eval "\"\$QUORUMFS\" ${command#quorumfs }" >/dev/null
}
undelete_most() { undelete_choosing 'max_by(.restores + .lost)' "$@"; }
undelete_latest() { undelete_choosing 'max_by(.at | split("-")[2] | tonumber)' "$@"; }
