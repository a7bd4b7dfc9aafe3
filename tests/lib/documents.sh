# shellcheck shell=bash
# documents.sh - runs the commands in the documentation exactly as they are written. A test sources this file first.
#
#   . "$(dirname "$0")/../../lib/documents.sh"       # restarts the test in a copy of this system, and sources tap.sh
#   play_section fs/doc/undo.md "Move a store"  # runs the code blocks below this heading
#
# In the copy, HOME is /home/me. A ```sh block is a script, which must succeed. A ```console block is a session: lines
# that begin with "$ " are commands, and the other lines are their expected output. In that output, "..." matches any
# text, and a process ID or a number of ten or more digits matches any other such number. A command whose comment says
# "seconds later" is repeated until its output matches. A block that follows the comment "<!-- not run: WHY -->" is
# skipped.

if [ -z "${IN_COPY-}" ]; then
  top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/../.." && pwd)
  QUORUMFS=$(readlink -f "${QUORUMFS:-$top/build/quorumfs}")

  # Creates the copy of the system as an overlay in memory. It disappears with the namespace, however the test ends.
  make_copy() {
    local root=/mnt/root directory
    umount --lazy --all -t fuse.quorumfs 2>/dev/null # Inherited mounts would keep other tests' stores in use.
    mount -t tmpfs -o size=4g none /mnt && mkdir /mnt/upper /mnt/work $root &&
      mount -t overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work overlay $root &&
      mount --rbind /dev $root/dev && mount --rbind /sys $root/sys && mount -t proc proc $root/proc &&
      mount -t tmpfs -o mode=1777 none $root/tmp || return
    for directory in "$top" "${QUORUMFS%/*}"; do # The checkout and the build may be on other filesystems.
      [ -e "$root$directory/meson.build" ] || [ -e "$root$directory/build.ninja" ] ||
        { mkdir -p "$root$directory" && mount --rbind "$directory" "$root$directory"; } || return
    done
    [ "${QUORUMFS%/*}" = "$top/build" ] ||
      { mkdir -p "$root$top/build" && mount --bind "${QUORUMFS%/*}" "$root$top/build"; } || return
    command -v sudo >/dev/null || printf '#!/bin/sh\nexec "$@"\n' >"$root/usr/local/bin/sudo"
    chmod 755 "$root/usr/local/bin/sudo" 2>/dev/null
    mkdir -p $root/home/me
    for directory in 1 2 3 4 5; do
      mkdir "$root/disk$directory" && mount -t tmpfs -o size=1g none "$root/disk$directory" || return
    done
  }
  # shellcheck disable=SC2016
  in_copy='make_copy && exec chroot /mnt/root env -u TMPDIR -u XDG_DATA_HOME \
    IN_COPY=yes HOME=/home/me QUORUMFS="$QUORUMFS" bash "$1" || exit 77'
  if [ "$(id -u)" -ne 0 ] || ! unshare --mount --pid --fork --mount-proc true 2>/dev/null; then
    printf 'ok 1 - what the documents say # SKIP only root can make a copy of the system\n1..1\n'
    exit 0
  fi
  export top QUORUMFS
  unshare --mount --propagation private --pid --fork --kill-child --mount-proc \
    bash -c "$(declare -f make_copy); $in_copy" bash "$(readlink -f "$0")"
  status=$?
  [ "$status" -ne 77 ] || printf 'ok 1 - what the documents say # SKIP no overlay can be mounted here\n1..1\n'
  [ "$status" -ne 77 ] || status=0
  exit "$status"
fi

. "$(dirname "${BASH_SOURCE[0]}")/tap.sh"
mkdir "$work/blocks"
cd "$top" || exit 1

# blocks FILE [HEADING]: extracts the code blocks below HEADING, or all code blocks of FILE, into $work/blocks/NN.sh and
# $work/blocks/NN.console.
blocks() {
  rm -f "$work"/blocks/*
  awk -v wanted="${2-}" -v dir="$work/blocks" '
    !code && /^#+ / { title = $0; sub(/^#+ /, "", title); within = wanted == "" || title == wanted }
    code && /^```/ { code = 0; next }
    /^```/ {
      code = 1
      file = within && previous !~ /^<!-- not run: / && /^```(sh|console)$/ ? \
        sprintf("%s/%02d.%s", dir, ++count, substr($0, 4)) : ""
      next
    }
    code && file != "" { print >file }
    !code { previous = $0 }' "$top/$1"
}

# manual_example HEADING: extracts the example below this heading of the man page into $work/blocks/example.sh.
manual_example() {
  sed 's/\\-/-/g; s/\\(ti/~/g; s/\\(aq/'\''/g; s/\\e/\\/g' "$top/fs/doc/quorumfs.1" | awk -v wanted="$1" '
    /^\.S[HS] / { within = substr($0, 5) == wanted }
    /^\.EE/ { code = 0 }
    code && within
    /^\.EX/ { code = 1 }' >"$work/blocks/example.sh"
  [ -s "$work/blocks/example.sh" ] || not_ok "the man page has an example below '$1'"
}

play_manual() { # HEADING...
  local heading
  for heading; do
    manual_example "$heading"
    play "$work/blocks/example.sh"
  done
}

# Normalises the output that differs between runs: the times of events, timestamps, process IDs and the prefix of bash's
# error messages.
alike() {
  sed -E 's/^[0-9-]{10}T[0-9:]{8}Z ([0-9]{10,})/TIME \1/
    s/[0-9]{10,}(-[0-9a-f]{16})?/N/g; s/(process|-CONT|-9) [0-9]+/\1 N/g; s/^[^ ]+: (eval: )?line [0-9]+: /bash: /'
}

said_as() { # EXPECTED
  local pattern
  pattern=$(alike <<<"$1" | sed 's/[][*?\\]/\\&/g; s/\.\.\./*/g')
  # shellcheck disable=SC2053
  [[ $(alike <"$work/said") == $pattern ]]
}

run_and_compare() { # COMMAND EXPECTED
  eval "$1" >"$work/said" 2>&1 </dev/null
  said_as "$2"
}

step() { # COMMAND EXPECTED
  local wait_s=0
  [ -n "$1" ] || return
  [[ $1 != *"# "*" seconds later"* ]] || wait_s=60
  if within $wait_s run_and_compare "$1" "$2"; then
    ok "\$ ${1//$'\n'/; }"
  else
    not_ok "\$ ${1//$'\n'/; }" "said     $(cat "$work/said")
expected $2"
  fi
}

play() { # BLOCK
  local line command='' expected='' status=0
  case $1 in
  *.sh)
    bash -e "$1" >"$work/said" 2>&1 </dev/null || status=$?
    is "$status" 0 "$(grep -v '^#' "$1" | head -n 1) ..."
    [ "$status" -eq 0 ] || diag "$(tail "$work/said")"
    ;;
  *)
    while IFS= read -r line; do
      case $line in
      '$ '*)
        step "$command" "${expected%$'\n'}"
        command=${line#\$ } expected=
        ;;
      *) expected+=$line$'\n' ;;
      esac
    done <"$1"
    step "$command" "${expected%$'\n'}"
    ;;
  esac
}

# Plays the session on standard input, which has the form of a ```console block.
play_session() {
  cat >"$work/session.console"
  play "$work/session.console"
}

play_section() { # FILE [HEADING]
  local block
  blocks "$@"
  for block in "$work"/blocks/*; do
    if [ -e "$block" ]; then play "$block"; else not_ok "$1 has commands below '${2-}'"; fi
  done
}
