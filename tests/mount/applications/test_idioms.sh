#!/usr/bin/env bash
# Goal: common idioms of shells, Python, Perl and coreutils give the same output, exit status and files in a mount as in
# a plain directory. The idioms are in idioms.txt.
#
# IDIOMS=PATTERN selects idioms by name.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=60000
mount_store || exit 1
export PING=$work/ping PONG=$work/pong
mkfifo "$PING" "$PONG"

# outcome DIRECTORY LANGUAGE PROGRAM: runs the program in a new directory, and prints everything that can be observed.
outcome() (
  mkdir "$1" && cd "$1" || exit
  printf 'one\ntwo\nthree\n' >f
  echo a >a.txt
  echo b >b.txt
  printf 'starting\nready\n' >log
  ulimit -f 4096 # This ends a filter that reads its own output.
  case $2 in
  python) python3 -Sc "import os, subprocess; from pathlib import Path; $3" ;;
  perl) perl -e "$3" ;;
  *) "$2" -c "$3" ;;
  esac 2>&1 </dev/null
  echo "exit status $?"
  find . -mindepth 1 -printf '%p %y %m %l\n' -type f -printf '%p %s bytes, %n links\n' -exec cksum {} + | sort
)

while read -r name languages program; do
  # shellcheck disable=SC2053
  [[ $name == [!#]* && $name == ${IDIOMS:-*} ]] || continue
  [ "$languages" != sh ] || languages="bash dash"
  for language in $languages; do
    expected=$(outcome "$work/$name-$language" "$language" "$program")
    got=$(outcome "$mnt/$name-$language" "$language" "$program")
    if [[ $expected != *"exit status "[0-3]$'\n'* || $expected == *Traceback* ]]; then
      not_ok "$name runs in $language in a plain directory" "$expected"
    else
      is "$got" "$expected" "$name in $language"
    fi
  done
done <"$top/tests/mount/applications/idioms.txt"
finish
