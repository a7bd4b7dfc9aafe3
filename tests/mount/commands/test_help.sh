#!/usr/bin/env bash
# Goal: every help text fits an 80-column terminal, and a mistyped command or option gets a suggestion.
. "$(dirname "$0")/../../lib/tap.sh"

commands=$("$QUORUMFS" --help | sed -n '/^Commands:/,/^$/s/^  \([a-z]*\) .*/\1/p')
passes "--help lists the commands" test "$(wc -w <<<"$commands")" -gt 10
is "$("$QUORUMFS" --help | grep '.\{81\}')" "" "the main help fits in 80 columns"
for command in $commands; do
  is "$("$QUORUMFS" "$command" --help | grep '.\{81\}')" "" "the help of $command fits in 80 columns"
  is "$("$QUORUMFS" "$command" --verison 2>&1)" "quorumfs: $command: unknown option '--verison'; did you mean '--version'?" \
    "$command suggests a correction for a mistyped option"
  fails_with 2 "unknown command '${command}x'; did you mean '$command'?" "a mistyped $command gets a suggestion" "$QUORUMFS" "${command}x"
done

fails_with 2 "did you mean 'put'?" "the command 'set' gets the suggestion put, not get" "$QUORUMFS" set
fails_with 2 "unknown option '--hepl'; did you mean '--help'?" "a mistyped option before the command gets a suggestion" "$QUORUMFS" --hepl
fails_with 2 "unknown option '--timestmap=5'; did you mean '--timestamp'?" "a mistyped option with a value gets a suggestion" \
  "$QUORUMFS" put "$mnt/k" v --timestmap=5
fails_with 2 "unknown option '-json'; did you mean '--json'?" "a long option with one dash gets a suggestion" "$QUORUMFS" get -json "$mnt/k"
fails_with 2 "unknown command 'wibble'; see 'quorumfs --help'" "an unrelated command gets no suggestion" "$QUORUMFS" wibble
fails_with 2 "unknown option '--pats'; see 'quorumfs gc --help'" "a hidden option is never suggested" "$QUORUMFS" gc --pats "$mnt"
fails_with 2 "'--history'" "the former name of gc --history leads to the new one" "$QUORUMFS" gc --past
fails_with 2 "'scrub --quick'" "the former command repair leads to the new one" "$QUORUMFS" repair
finish
