#compdef quorumfs
# zsh completion for quorumfs, installed as _quorumfs. It covers the commands, options and mount options that --help
# lists.

_quorumfs_commands() {
  local line
  local -a commands
  for line in ${(f)"$(_call_program commands $program --help)"}; do
    [[ $line =~ '^  ([a-z]+) +(.*)' ]] && commands+=("$match[1]:$match[2]")
  done
  _describe -t commands command commands
}

_quorumfs_mount_options() {
  local line name value
  local -a values
  for line in ${(f)"$(_call_program mount-options $program mount --help | sed -n '/^Mount options/,$p')"}; do
    [[ $line == '  '[a-z]* ]] || continue
    for name in ${(s:, :)${${line##  }%%  *}}; do
      value=${name#*=} name=${name%%=*}
      case $name=$value in
      ...*) ;;
      $name=$name) values+=("$name") ;;
      (store|node<->)=*) values+=("${name}:$value:_directories") ;;
      *=FILE) values+=("${name}:$value:_files") ;;
      engine=*) values+=("${name}:$value:(embedded etcd)") ;;
      *) values+=("${name}:$value: ") ;;
      esac
    done
  done
  _values -s , 'mount option' $values
}

_quorumfs_settings() {
  local -a names=(${(f)"$(_call_program settings $program config --help | sed -n 's/^  \([a-z][a-z_]*\)[=,].*/\1/p')"})
  compadd -S = -a names
}

# Completes the node numbers of the store that the first argument names. If that argument is
# itself a node number, because the path was omitted, completes the states.
_quorumfs_nodes() {
  if [[ $line[1] == <-> ]]; then
    compadd up down crash evict replace
    return
  fi
  local -a nodes=(${(Q)line[1]}/.quorumfs/nodes/<->(N:t))
  compadd -a nodes
}

_quorumfs() {
  local program=$words[1] command=$words[2] line what value long short
  local -a match mbegin mend specs
  if (( CURRENT == 2 )); then
    if [[ $PREFIX == -* ]]; then
      _arguments '(-h --help)'{-h,--help}'[show the help]' '(-V --version)'{-V,--version}'[show the version]'
    else
      _quorumfs_commands
    fi
    return
  fi
  for line in ${(f)"$(_call_program options $program ${(q)command} --help 2>/dev/null)"}; do
    [[ $line =~ '^  (-([a-zA-Z]), )?--([a-z-]+)(=([A-Z]+))? +(.*)$' ]] || continue
    short=$match[2] long=$match[3] value=$match[5] what=${${match[6]//\[/(}//\]/)}
    case $value in
    '') ;;
    OPTIONS) value=":mount option:_quorumfs_mount_options" ;;
    SOURCE) value=":source:_directories" ;;
    *) value=":$value: " ;;
    esac
    [[ -z $short ]] || specs+=("(--$long)-$short${value:++}[$what]$value")
    specs+=("(${short:+-$short})--$long${value:+=}[$what]$value")
  done
  shift words
  (( CURRENT-- ))
  case $command in
  nodes) specs+=('1:store:_directories' '2:node:_quorumfs_nodes' '*:state:(up down crash evict replace)') ;;
  config) specs+=('1: : _alternative "stores:store:_directories" "settings:setting:_quorumfs_settings"'
    '*:setting:_quorumfs_settings') ;;
  partition) specs+=('1:store:_directories' '2:groups:(heal)') ;;
  put | delete | watch | log | restore) specs+=('1:key:_files') ;;
  snapshot)
    [[ $words[2] != *[/.]* ]] || specs+=(':store:_directories')
    specs+=(':action:(create list delete)' '*:store:_directories')
    ;;
  txn) specs+=('(-)1:directory:_directories' '*:step:(check put load delete ttl mode)') ;;
  import) specs+=('1:directory:_directories' '2:file:_files') ;;
  diff) specs+=('1:snapshot:' '*:path:_files') ;;
  get | undelete) specs+=('*:key:_files') ;;
  copy | sync) specs+=('1:source:_directories' '2:target:_directories') ;;
  takeover) ;;
  lock) specs+=('(-)1:key:_files' '2:command:_command_names -e' '*:argument:_files') ;;
  with) specs+=('(-)1:command:_command_names -e' '*::argument:_normal') ;;
  *) specs+=('1:store:_directories') ;;
  esac
  _arguments $specs
}

_quorumfs "$@"
