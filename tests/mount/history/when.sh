# shellcheck shell=bash disable=SC2154
# when.sh - gives every form of WHEN to every command that takes one. Run it in a directory of the store.
#
# The key app/a has had the values 1, 2 and 3. A cell of a table is the value that the command has read or would
# restore, or else the code of its error. Most rows have one result. These differences are intended:
#
# - `previous` and a trash entry are versions of one file, so a command for a tree refuses them.
# - `diff` compares two states, and takes the last snapshot before a time even if the path has changed since. The
#   other commands ask. Its first state cannot be `now`.
# - `undelete` has nothing to restore from `now`.
# - Over etcd, `undelete` reads no revisions, and an unknown name is taken for a snapshot.
. "$top/tests/mount/history/undo_offers.sh"

# answer FILTER ARGUMENT...: prints what jq makes of the results of a command, or the code of its error.
answer() {
  local out
  if out=$(q "$2" --json "${@:3}" 2>"$work/error"); then
    jq -rs "$1" <<<"$out"
  else
    jq -rs 'map(.code // empty)[-1]' "$work/error"
  fi
}
# These commands do not show the value, so it is read from the state that they name.
value_at() { if [[ $1 == at=* ]]; then q get --at "${1#at=}" app/a; else echo "$1"; fi; }

row() {
  local into
  into=$(mktemp -d -p "$work")
  answer '.[0].value' get --at "$1" app/a
  answer '.[0].value' get --at "$1" app/a app/b
  answer '.[0].value' get --at "$1" --recursive app
  value_at "$(answer '"at=" + .[0].from' diff "$1" -- app)"
  value_at "$(answer '"at=" + .[0].at' restore --dry-run --at "$1" app/a)"
  value_at "$(answer '"at=" + .[0].at' restore --dry-run --at "$1" app)"
  answer empty undelete --at "$1" --into "$into" app/a && cat "$into/a" 2>/dev/null
}

list_versions() { q log --json app/a | jq -c '[.versions[] | del(.at, .source)]' && q undelete --list --json app; }

# prepare_forms MARK: makes the history. The command MARK prints the name of the present state.
prepare_forms() {
  declare -gA forms=([previous]=previous [now]=now [age]=0s [future]=2999-01-01 [unknown]=nonsense [path]=../x)
  mkdir app && echo 1 >app/a && echo same >app/b && forms[name]=$("$1") && forms[time]=$(quiet_time) &&
    echo 2 >app/a && forms[gap]=$(quiet_time) && echo 3 >app/a || return 1
  forms[local]=$(date -d "${forms[time]}" +%FT%T)
  forms[entry]=$(q log --json app/a | jq -r '[.versions[] | select(.source == "trash")][0].at')
  "$1" >/dev/null && lists=$(list_versions)
}

# check_forms MOUNT TABLE: checks each line of TABLE, which has a form and the cells of its row.
check_forms() {
  local form cells
  while read -r form cells; do
    is "$(row "${forms[$form]}" </dev/null | xargs)" "$(xargs <<<"$cells")" "$1: $form"
  done < <(tail -n +2 <<<"$2")
  is "$(list_versions)" "$lists" "$1: log and undelete --list show the same versions"
}
