#!/usr/bin/env bash
# Goal: bash, zsh and fish complete every command, command option and mount option that --help lists.
. "$(dirname "$0")/../../lib/tap.sh"
root=$work/root
passes "meson install succeeds" env DESTDIR="$root" meson install -C "$(dirname "$QUORUMFS")" --no-rebuild
share=$(find "$root" -type d -path '*/share/bash-completion/completions')
share=${share%/bash-completion/*}
mkdir -p "$work/home" "$work/path"
ln -s "$QUORUMFS" "$work/path/quorumfs"
export HOME=$work/home PATH=$work/path:$PATH

# Each function offers_SHELL prints the shell's completions for the last of the given words, one per line.
# shellcheck disable=SC1090,SC1091
. "$share/bash-completion/completions/quorumfs"
compopt() { [ "$2" != filenames ] || quotes=yes; }
offers_bash() {
  COMP_WORDS=("$@")
  COMP_CWORD=$(($# - 1))
  _quorumfs
  printf '%s\n' "${COMPREPLY[@]}"
}
offers_zsh() { timeout 60 zsh -f "$top/tests/lib/complete.zsh" "$share/zsh/site-functions" "$*"; }
offers_fish() {
  # shellcheck disable=SC2016
  timeout 60 fish -c 'source $argv[1]; complete -C "$argv[2]"' "$share/fish/vendor_completions.d/quorumfs.fish" "$*" |
    cut -f1
}

commands=$("$QUORUMFS" --help | sed -n '/^Keys:/,/^Options:/s/^  \([a-z]*\) .*/\1/p')
mount_options=$("$QUORUMFS" mount --help | sed -n '/^Mount options/,$s/^  //p' | sed 's/  .*//; s/=[^,]*//g; s/,//g')
passes "--help lists commands and mount options" \
  test "$(wc -w <<<"$commands")" -gt 10 -a "$(wc -w <<<"$mount_options")" -gt 10
# missing OFFERED WANTED...: prints the wanted words that are not offered. It ignores a list prefix and any text from
# '=' on.
missing() {
  local offered=$1 word
  shift
  for word in "$@"; do
    sed 's/^sync,//; s/=.*//' <<<"$offered" | grep -qx -e "$word" || printf ' %s' "$word"
  done
}
for shell in bash zsh fish; do
  if ! command -v "$shell" >/dev/null; then
    skip "$shell completion works" "$shell is not installed"
    continue
  fi
  # shellcheck disable=SC2086
  is_empty "$(missing "$(offers_$shell quorumfs "")" $commands)" "$shell completes every command"
  for command in $commands; do
    options=$("$QUORUMFS" "$command" --help | grep -E '^ +-' | grep -oE '^ +-[a-zA-Z]|--[a-z][-a-z]*' |
      tr -d ' ' | sort -u)
    offered=$(offers_$shell quorumfs "$command" - && offers_$shell quorumfs "$command" --)
    # shellcheck disable=SC2086
    is_empty "$(missing "$offered" $options)" "$shell completes every option of $command"
  done
  # shellcheck disable=SC2086
  is_empty "$(missing "$(offers_$shell quorumfs mount -o sync,)" ${mount_options/sync/})" \
    "$shell completes every mount option"
  has "$(offers_$shell quorumfs config "$mnt" hist)" history "$shell completes the names of settings"
  is "$(offers_$shell quorumfs snapshot "$mnt" cr)" create "$shell completes the action after a path"
  is "$(offers_$shell quorumfs nodes "$mnt" 1 u)" up "$shell completes node states"
  is "$(offers_$shell quorumfs nodes 1 u)" up "$shell completes the states of a node without a path"
done
mount_store nodes=3 || exit 1
for shell in bash zsh fish; do
  if command -v "$shell" >/dev/null; then
    is "$(offers_$shell quorumfs nodes "$mnt" "" | sort | tr '\n' ' ')" "1 2 3 " "$shell completes node numbers"
  fi
done
unmount_store
mkdir "$work/dir with space"
is "$(cd "$work" && offers_bash quorumfs umount dir)" "dir with space" "bash completes a directory name with spaces"

mkdir "$work/odd" && cd "$work/odd" || exit 1
# shellcheck disable=SC2016
planted='$(touch ran)'
mkdir -p 'x;y' "p$planted" ".quorumfs/nodes/"{7,"$planted"} && touch a b '[ab]' n$'\n'a
for shell in bash zsh fish; do
  command -v "$shell" >/dev/null || continue
  is "$(offers_$shell quorumfs nodes . "")" 7 "$shell offers only numbers as nodes"
done
passes "no completion has run a name" test ! -e ran
is "$(offers_bash quorumfs delete '[')" '[ab]' "bash does not expand a name"
offers_bash quorumfs delete n >/dev/null
is "${#COMPREPLY[@]} ${COMPREPLY[0]}" $'1 n\na' "bash does not split a name at a newline"
is "$(offers_bash quorumfs mount -o sync,store=x)" 'sync,store=x\;y' "bash quotes the path in a mount option"
is "$(eval "echo $(offers_bash quorumfs mount -o store=p)")" "store=p$planted" "also if it looks like a command"
mkdir bin && install /dev/null 'bin/odd;program' && quotes=no
PATH=$PWD/bin:$PATH offers_bash quorumfs lock key 'odd;' >/dev/null
is "$quotes ${COMPREPLY[*]}" 'yes odd;program' "bash lets readline quote the name of a program"
if command -v fish >/dev/null; then
  is "$(offers_fish quorumfs delete 'x\;')" 'x;y/' "fish completes a name that is partly typed with a backslash"
  is_empty "$(offers_fish quorumfs delete n)" "fish does not offer a part of a name"
fi
cd "$work" || exit 1
finish
