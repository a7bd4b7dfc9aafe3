#!/usr/bin/env bash
# mutations.sh - checks that the simulator detects each deliberately broken rule of the store. See the usage text below.
#
# Each mutation in mutations/*.txt begins with this line (tests/README.md describes the rest):
#   NAME: what the store then does wrong. [HINT]
# The hint is the scenario, or the seed with its options, that detected the mutation in the last run with --hints. It
# only saves time. If the hint no longer detects the mutation, the script tries all scenarios and then random seeds.
set -u

here=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
top=${here%/tests/sim}
tables=("$here"/mutations/*.txt)
sim=${SIM:-}
seeds=1500 jobs=$(nproc) tap='' hints=''
only=()

usage() {
  cat <<END
Usage: tests/sim/mutations.sh [--seeds N] [--jobs J] [--hints] [--tap] [NAME]...

Breaks the rules of cluster/ and storage/, one at a time (tests/sim/mutations), and runs the simulator on each until
something fails that passes with the rule: a scenario that is written out (sim --scenarios), or one of at most N seeds
(default $seeds) of survivable faults and as many of unlimited ones (a fifth of that on SQLite, for rules of storage/).
Prints a line for each with what caught it; the last line is "N mutations, M caught". J of them run at a time. --hints
notes what was found in the mutation's first line.

Exit status: 0 all were caught, 1 not, 2 wrong usage, or an edit does not match the code.
END
}

while [ $# -gt 0 ]; do
  case $1 in
  -h | --help)
    usage
    exit 0
    ;;
  --tap) tap=yes ;;
  --hints) hints=yes ;;
  --seeds) seeds=${2:?a number} && shift ;;
  --jobs) jobs=${2:?a number} && shift ;;
  -*)
    echo "mutations.sh: unknown option '$1'; see --help" >&2
    exit 2
    ;;
  *) only+=("$1") ;;
  esac
  shift
done

mapfile -t names < <(sed -n 's/^\([a-z]\w*\): .*/\1/p' "${tables[@]}")
[ "${#only[@]}" -gt 0 ] || only=("${names[@]}")
if [ -z "$sim" ]; then
  "$here/run.sh" --break "${only[0]}" --seeds 0 >/dev/null || exit 2
  sim=${QUORUMFS_BUILD_DIR:-$top/build}/tests/sim/sim-mutated
fi
# The simulator refuses an unknown name, which must not count as a detection.
for name in "${only[@]}"; do "$sim" --break "$name" --seeds 0 >/dev/null || exit 2; done
work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT

hint_of() { sed -n "s/^$1: .* \[\(.*\)\]\$/\1/p" "${tables[@]}"; }

# try NAME START N OPTION...: searches N seeds for one that fails with the mutation NAME and passes without it.
# Prints "SEED OPTION...: CHECK" for that seed.
try() {
  local name=$1 start=$2 end=$(($2 + $3)) failure seed
  shift 3
  while [ "$start" -lt "$end" ]; do
    failure=$("$sim" --break "$name" --until-failure --tail 0 --timeout 10 --jobs 1 --start "$start" \
      --seeds $((end - start)) "$@" 2>&1 | sed -n '/^# seed [0-9]* FAILED/,/^# replay/p')
    seed=$(sed -n 's/^# seed \([0-9]*\) FAILED.*/\1/p;T;q' <<<"$failure")
    [ -n "$seed" ] || return 1
    if "$sim" --tail 0 --start "$seed" --seeds 1 "$@" >/dev/null 2>&1; then
      printf '%s: %s\n' "$seed${*:+ $*}" "$(grep -v -e '^# replay' -e '^Bail out' <<<"$failure" |
        sed 's/^# seed [0-9]* FAILED: //' | cut -c 1-200 | paste -s -d ' ')"
      return 0
    fi
    start=$((seed + 1))
  done
  return 1
}

# passes_with_all_rules SCENARIO: many mutations share a scenario, so a pass is remembered, and concurrent jobs wait for
# it.
passes_with_all_rules() {
  local passed=$work/passed${1//\//-}
  {
    flock 3
    [ -s "$passed" ] || { "$sim" --scenario "$1" >/dev/null 2>&1 && echo yes >&3; }
  } 3>>"$passed"
}

# try_scenarios NAME SCENARIO...: prints the first scenario that fails with the mutation and passes without it, and its
# failure.
try_scenarios() {
  local name=$1 scenario out
  shift
  for scenario; do
    out=$(ulimit -t 30 && "$sim" --break "$name" --scenario "$scenario" --tap scenarios 2>&1) && continue
    passes_with_all_rules "$scenario" || continue
    printf '%s: %s\n' "$scenario" "$(grep -m 1 -o -E 'assertion failed.*|ERROR:.*' <<<"$out" | cut -c 1-160)"
    return 0
  done
  return 1
}

# catch NAME: searches for a run that detects the mutation. It tries the hint first and then widens the search.
catch() {
  local name=$1 n=$seeds first=60 storage=() hint=()
  read -ra hint < <(hint_of "$name")
  case ${hint[0]-} in
  /*)
    if try_scenarios "$name" "${hint[0]}"; then return 0; fi
    hint=()
    ;;
  ?*) if try "$name" "${hint[0]}" 1 "${hint[@]:1}"; then return 0; fi ;;
  esac
  [ -n "$hints" ] ||
    echo "# the hint for $name is missing or out of date; 'tests/sim/mutations.sh --hints $name' updates it" >&2
  if try_scenarios "$name" "${scenarios[@]}"; then return 0; fi
  # Mutations of the storage layer need SQLite, because the simulator's storage model does not contain them.
  case $name in storage_*) storage=(--storage sqlite) n=$((seeds / 5)) first=20 ;; esac
  [ "$first" -lt "$n" ] || first=$n
  if [ "${#hint[@]}" -gt 0 ] && try "$name" 1 "$n" "${hint[@]:1}"; then return 0; fi
  try "$name" 1 "$first" "${storage[@]}" || try "$name" 1 "$first" --unlimited "${storage[@]}" ||
    try "$name" $((first + 1)) $((n - first)) "${storage[@]}" ||
    try "$name" $((first + 1)) $((n - first)) --unlimited "${storage[@]}"
}

# Newer versions of GLib print the list as TAP comments.
mapfile -t scenarios < <("$sim" --scenarios --list | sed -nE 's|^(# )?/|/|p')
[ -z "$tap" ] || echo "1..${#only[@]}"
caught=0 reported=0
# Reports the results that are available so far, in the order of the names.
report() {
  local name words how
  while [ "$reported" -lt "${#only[@]}" ] && [ -e "$work/${only[reported]}.end" ]; do
    name=${only[reported]} how=$(<"$work/$name.how")
    reported=$((reported + 1))
    if [ -n "$how" ]; then
      caught=$((caught + 1))
      echo "${tap:+ok $reported - }$name: $how"
      [ -z "$hints" ] || sed -i "s,^\($name: .*\.\)\( \[.*\]\)*\$,\1 [${how%%: *}]," "${tables[@]}"
    else
      words=$(sed -n "s/^$name: //p" "${tables[@]}")
      echo "${tap:+not ok $reported - }$name: NOT CAUGHT: $words"
    fi
  done
}
for name in "${only[@]}"; do
  while [ "$(jobs -pr | wc -l)" -ge "$jobs" ]; do wait -n; done
  report
  { catch "$name" >"$work/$name.how"; : >"$work/$name.end"; } &
done
wait
report
echo "${tap:+# }${#only[@]} mutations, $caught caught"
[ "$caught" -eq "${#only[@]}" ]
