# complete.zsh DIRECTORY LINE - prints the completions that zsh offers at the end of LINE, one per line. The completion
# functions are loaded from DIRECTORY.
#
# Completion works only in a line editor, so the script starts a second zsh on a terminal of its own. That shell prints
# a NUL before and after the completions. Its index of the completion functions is cached in $HOME for the next call.
zmodload zsh/zpty
zpty z zsh -f -i
setup=$(mktemp)
cat >$setup <<END
PROMPT= fpath=(${(q)1} \$fpath)
autoload compinit
compinit -u
END
cat >>$setup <<'END'
bindkey ^M undefined
bindkey ^J undefined
bindkey ^I complete-word
mark() { echo -E - $'\0' }
compprefuncs=(mark)
comppostfuncs=(mark exit)
zstyle ':completion:*' insert-tab false
compadd() {
  if [[ ${@[1,(i)(-|--)]} == *-(O|A|D)\ * ]]; then
    builtin compadd "$@"
    return
  fi
  local -a hits
  builtin compadd -A hits "$@"
  (( $#hits )) && print -rl -- $hits
}
echo ready
END
zpty -w z "source $setup"
until [[ $line == ready* ]]; do zpty -r z line || exit 2; done
rm $setup
zpty -w -n z "$2"$'\t'
integer marks=0
while zpty -r z line; do
  line=${line//[$'\r\n']/}
  if [[ $line == *$'\0'* ]]; then
    (( ++marks == 2 )) && exit 0
  elif (( marks )) && [[ -n $line ]]; then
    print -r -- $line
  fi
done
