#!/usr/bin/env bash
# lint.sh - checks the formatting of all C and Python files and the line length of all scripts. It runs clang-tidy on
# the C files, shellcheck on the shell scripts, flake8 on the Python files, and mypy on those outside tests/, except for
# the files in tests/lib/lint_exempt.txt. The output is TAP; this is the test `lint` of `tests/run.sh --full`.
# It needs a finished build in build/ or $QUORUMFS_BUILD_DIR. With QUICK=1, as in that tier, clang-tidy and shellcheck
# get only the files that have changed since the last release.
#
# lint.sh --format - formats all C and Python files in place.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
build=$(realpath -m "${QUORUMFS_BUILD_DIR:-$top/build}")
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"
cd "$top" || exit 2

if [[ ! $* =~ ^(--format)?$ ]]; then
  echo "Usage: tests/lint.sh [--format]" >&2
  exit 2
fi
packages_require default llvm || exit 2

columns=120
# The last release, all of whose files have passed.
released=d0457f61

# Prints the files that differ from that release. Fails if git cannot tell, as in a shallow clone.
# A file that has lost its exemption counts too.
list_changes() {
  git diff --name-only --diff-filter=d "$released" -- && git ls-files --others --exclude-standard &&
    git diff "$released" -- tests/lib/lint_exempt.txt | sed -n 's/^-\([a-z]\)/\1/p'
}

# includer_of HEADER: prints a C file through which clang-tidy sees the header, preferably the one of the same name.
includer_of() {
  local includers other places=(cluster fs storage)
  [[ $1 != tests/* ]] || places=(tests)
  includers=$(grep -rlF --include='*.[ch]' "#include \"$1\"" "${places[@]}" | without_exempt | sort)
  grep -m1 -xF "${1%.h}.c" <<<"$includers" || grep -m1 '\.c$' <<<"$includers" ||
    for other in $includers; do includer_of "$other"; done
}

# Writes the files that the slow linters must check to $work/selected. A changed configuration concerns all files.
select_files() {
  local changes header
  if [ -n "${QUICK-}" ] && changes=$(list_changes 2>/dev/null) &&
    ! grep -qxE '\.clang-tidy|\.shellcheckrc' <<<"$changes"; then
    echo "$changes"
    grep '\.h$' <<<"$changes" | while read -r header; do includer_of "$header"; done
  else
    find .ci mount.sh cluster fs storage tests -type f
  fi >"$work/selected"
}
only_selected() { grep -xFf "$work/selected" || [ $? -eq 1 ]; }

format_c() { find cluster fs storage tests -name '*.[ch]' -exec "clang-format-$llvm_version" "$@" {} +; }

python_files() {
  find cluster fs storage tests -type f \( -name '*.py' -o -path 'tests/lib/bin/*' -o -name quorumfs-extract \)
}

without_exempt() { grep -vxFf tests/lib/lint_exempt.txt; }

# Black puts spaces around the colon of a slice (E203), and an operator at the start of a line (W503).
run_flake8() { python_files | without_exempt | xargs -r flake8 --max-line-length "$columns" --extend-ignore E203,W503; }

run_mypy() { python_files | without_exempt | grep -v ^tests/ | xargs -r -n 1 mypy --strict --cache-dir "$work/mypy"; }

# A stale line would exempt a new file of the same name.
check_exemptions() { grep -v '^#' tests/lib/lint_exempt.txt | xargs ls >/dev/null; }

# Debian 12 and 13 have different versions of Black. In the rare case that they disagree, simplify the statement.
format_python() { python_files | xargs black --quiet --line-length "$columns" "$@"; }

# Black leaves long strings and comments alone, so this covers the Python files too.
check_line_length() {
  local -a files
  mapfile -t files < <(python_files && find mount.sh .ci/run fs tests -regex '.*\.\(ba\|fi\|z\)?sh' -o -path .ci/run)
  LC_ALL=C.UTF-8 grep -nP "^.{$columns}." "${files[@]}"
  [ $? -eq 1 ]
}

run_shellcheck() { xargs -r shellcheck -x --severity=warning; }

# outline_of LIBRARY...: prints a script that only assigns, reads and defines the same names as the libraries,
# one in each line.
outline_of() {
  local code
  code=$(grep -hv '^ *#' "$@")
  grep -oP '(^|[\s;])\K[a-zA-Z_]\w*=\(?' <<<"$code" | sort -u | sed 's/($/()/'
  grep -oP '\bread -r \K\w+' <<<"$code" | sort -u | sed 's/$/=/'
  grep -oP '\$\{?#?\K[a-zA-Z_]\w*' <<<"$code" | sort -u | sed 's/.*/: "$&"/'
  grep -oP '^\w+\(\)' <<<"$code" | sed 's/$/ { :; }/'
}

# with_helpers SCRIPT: prints the script and the scripts that it names.
with_helpers() {
  cat "$1"
  find tests -name '*.sh' | grep -Ff <(grep -oP '/\w+\.sh' "$1") | xargs -r cat
}

# Each name in the outline slows shellcheck, so a script gets only those that it mentions.
check_against_outline() {
  local script result=0
  while read -r script; do
    : >tests/lib/tap.sh # It is one of the helpers.
    with_helpers "$script" | grep -oP '\w+' | sort -u >words
    grep -wFf words outline >tests/lib/tap.sh
    run_shellcheck <<<"$script" || result=1
  done
  return "$result"
}

# A library is analysed again for each script that sources it, which takes ten times as long as a mount test itself.
# Those tests are therefore checked in a copy, against outlines of their libraries.
check_scripts() {
  {
    printf '%s\n' mount.sh .ci/run fs/dist/quorumfs.bash && find fs tests -name '*.sh' ! -path 'tests/mount/*'
  } | only_selected | run_shellcheck || return
  cp -r --parents .shellcheckrc tests/lib tests/mount "$work" || return
  outline_of tests/lib/{tap,etcd}.sh fs/dist/fuse.sh >"$work/outline"
  : >"$work/tests/lib/etcd.sh" # tap.sh sources it.
  (cd "$work" && find tests/mount -name '*.sh' | only_selected | check_against_outline)
}

# The tests compile many files a second time. Those commands are left out, so that each file is checked once. clang
# cannot read the precompiled header, which would also hide a missing include.
list_compile_commands() {
  build_has_modules "$build" etcd metrics || { echo "$build lacks a module; run tests/run.sh --full lint" && return 1; }
  jq 'map(select(.file | test("(^|/)\\.\\./|^/")) | .command |= sub(" -fpch-preprocess -include [^ ]*"; "")) |
    group_by(.file) | map(min_by(.output | startswith("tests/")))' \
    "$build/compile_commands.json" >"$work/compile_commands.json"
}

# run_clang_tidy OPTION...: checks the files that standard input names.
run_clang_tidy() {
  list_compile_commands || return
  xargs -r -n 10 -P "$(nproc)" "clang-tidy-$llvm_version" -p "$work" --quiet "$@" 2>&1 |
    sed -E '/^[0-9]+ warnings? generated|\] Processing file /d'
  return "${PIPESTATUS[0]}"
}

check_product() { find cluster fs storage -name '*.c' | only_selected | run_clang_tidy; }

# A new test is not blamed for the exempt headers that it includes.
check_tests() {
  local headers
  headers=$(find tests -name '*.h' | without_exempt | paste -sd '|')
  find tests -name '*.c' | without_exempt | only_selected | run_clang_tidy --header-filter="(^|/)($headers)$"
}

# check NAME COMMAND...
check() {
  points=$((points + 1))
  if "${@:2}" >"$work/log" 2>&1; then
    echo "ok $points - $1"
  else
    echo "not ok $points - $1"
    head -150 "$work/log" | sed 's/^/# /'
    status=1
  fi
}

if [ "${1-}" = --format ]; then
  format_c -i && format_python
  exit
fi

work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT
renice -n 10 -p $$ >/dev/null 2>&1 # Other tests run at the same time.
points=0 status=0
select_files
check "the C files are formatted (tests/lint.sh --format formats them)" format_c --dry-run --Werror
check "the Python files are formatted (likewise)" format_python --check --diff
check "the scripts keep to $columns columns" check_line_length
check "shellcheck accepts the scripts" check_scripts
check "flake8 accepts the Python files" run_flake8
check "mypy accepts the Python files outside tests/" run_mypy
check "clang-tidy accepts the product" check_product
check "clang-tidy accepts the tests" check_tests
check "every exempt file exists" check_exemptions
echo "1..$points"
exit "$status"
