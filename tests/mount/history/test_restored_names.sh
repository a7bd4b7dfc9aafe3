#!/usr/bin/env bash
# Goal: `restore` leaves the unchanged names of a hard link alone, and fails if an expiring key keeps another file from
# returning.
. "$(dirname "$0")/../../lib/tap.sh"
history_option=snapshot_interval=1h
! is_over_etcd || history_option=compact=0
mount_store "$history_option" && cd "$mnt" || exit 1
q() { "$QUORUMFS" "$@"; }
mark() { # Prints the argument of --at for the present state.
  local name=mark$SRANDOM
  if is_over_etcd; then readlink .quorumfs/at/-0s; else q snapshot create -q $name "$mnt" && echo $name; fi
}

# ---- Hard links ----

# relinks NAME COMMANDS CHANGES: app/a and app/dir/log are one file, and the commands leave the second name alone.
relinks() {
  local at plan changes='[.added, .changed | map(sub(".*/"; ""))]'
  mkdir -p app/dir && echo one >app/a && ln app/a app/dir/log && cp -p app/a app/equal
  at=$(mark) && (cd app && eval "$2") && exec 3>>"$(echo app/*/log)"
  plan=$(q restore --dry-run --json --at "$at" app | jq -c "$changes")
  is "$(q restore --json --at "$at" app | jq -c "$changes") $plan" "$3 $3" "restore and its dry run undo only $1"
  echo two >&3 && exec 3>&-
  is "$(cat app/{a,dir/log,equal} | xargs)" "one two one two one" "a program that has the file open can go on"
  rm -rf app outside
}
relinks "a removal" "rm a" '[["a"],[]]'
relinks "a replacement" "echo new >new && mv new a" '[[],["a"]]'
relinks "a replacement by an equal copy" "cp -p a new && mv new a" '[[],["a"]]'
relinks "a link over an equal file" "ln -f a equal" '[[],["equal"]]'
relinks "a move out of the tree" "mv a ../outside" '[["a"],[]]'
relinks "a removal and the renaming of a directory" "rm a && mv dir moved" '[["a"],[]]'
relinks "a removal, after an earlier restore has made a copy" \
  'rm a dir/log && q restore -q --at "$at" . && rm a' '[["a"],[]]'

# ---- Expiring keys ----

# is_blocked NAME COMMANDS COUNT: after the commands, an expiring key keeps COUNT paths from being restored.
is_blocked() {
  local at option
  mkdir -p app/dir && echo good >app/conf && echo bad >app/conf.new && echo old | tee app/dir/file >app/other
  at=$(mark) && (cd app && echo new >other && eval "$2")
  for option in --dry-run ""; do
    q restore $option --json --at "$at" app >"$work/result" 2>"$work/errors"
    is "$? $(jq .failed "$work/result") $(jq -r .reason "$work/errors" | sort -u)" "1 $3 expiring-key" \
      "restore ${option:+$option }fails for $1"
  done
  is "$(cat app/other)" old "it restores the other files"
  fails_with 1 "expiring key" "-q does not hide the failure" q restore -q --at "$at" app
  rm -r app
}
is_blocked "a file that cannot move back" "mv conf.new conf && q put -q conf.new draft --ttl 1h" 1
is_blocked "a directory whose name is taken" "rm -r dir && q put -q dir lease --ttl 1h" 1
is_blocked "a file whose name a directory has taken" "rm conf && q put -q conf/lock lease --ttl 1h" 1
cd /
finish
