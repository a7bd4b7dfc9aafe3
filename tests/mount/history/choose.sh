# shellcheck shell=bash
# choose.sh - answers the question of `undelete DIR` for a test.

# undelete_choosing FILTER ARGUMENT...: runs undelete. If that asks, runs the command of the choice that the jq filter
# picks from the choices, oldest first. The name of a trash entry ends with its sequence number.
undelete_choosing() {
  local errors status=0 command
  errors=$("$QUORUMFS" undelete "${@:2}" 2>&1 >/dev/null) || status=$?
  if [[ $errors != *"choose a moment"* ]]; then
    [ -z "$errors" ] || echo "$errors" >&2
    return $status
  fi
  command=$("$QUORUMFS" undelete --json "${@:2}" 2>&1 |
    jq -r '.choices | sort_by(.at | split("-") | last | tonumber) | '"$1 | .command")
  eval "\"\$QUORUMFS\" ${command#quorumfs }" >/dev/null
}
undelete_most() { undelete_choosing 'reverse | max_by(.deletions)' "$@"; }
undelete_latest() { undelete_choosing last "$@"; }

# undelete_offered ARGUMENT...: runs the only offer of an undelete that must ask, as after `gc` has purged a tombstone.
undelete_offered() {
  local at
  at=$("$QUORUMFS" undelete --json "$@" 2>&1 | jq -er '.choices | select(length == 1)[0].at') &&
    "$QUORUMFS" undelete --at "$at" "$@" >/dev/null
}

# asks PART NAME COMMAND...: checks that the command exits with 1, says PART and offers a command.
asks() {
  local errors status=0
  errors=$("${@:3}" 2>&1 >/dev/null) || status=$?
  if [[ $status = 1 && $errors = *"$1"*$'\n    quorumfs '* ]]; then ok "$2"; else not_ok "$2" "$status: $errors"; fi
}

# entry_of N PATH: prints the name of entry N of PATH in the trash, where 1 is the newest.
entry_of() { "$QUORUMFS" undelete --list --json "$2" | jq -r ".entries[$1 - 1].at"; }
