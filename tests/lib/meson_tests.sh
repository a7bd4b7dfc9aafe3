# shellcheck shell=bash
# meson_tests.sh - lists and runs the tests of a meson build directory. tests/run.sh and
# tests/sanitize.sh source this file.

count_cpu=$(realpath -- "$(dirname -- "${BASH_SOURCE[0]}")/count_cpu.py")

# list_tests BUILD TIER...: prints the names of the tests of these tiers, one per line.
list_tests() {
  jq -r '.[] | select(.suite[0] | ltrimstr("quorumfs:") | IN($ARGS.positional[])) | .name' \
    "$1/meson-info/intro-tests.json" --args "${@:2}"
}

# list_tests_of_file BUILD FILE TIER...: like list_tests, but prints only the tests that run FILE, which
# is a script or the source of a test program, relative to the top of the checkout. If a script runs on both engines
# in these tiers, only its run on the embedded engine is printed.
list_tests_of_file() {
  jq -r --arg file "/${2%.c}" '
    map(select((.suite[0] | ltrimstr("quorumfs:") | IN($ARGS.positional[])) and any(.cmd[]; endswith($file))) | .name) |
    (.[] | select(startswith("mount-"))) // .[]' "$1/meson-info/intro-tests.json" --args "${@:3}"
}

# list_targets BUILD NAME...: prints the ninja targets that these tests depend on, one per line.
list_targets() {
  jq -r --arg build "$1/" --slurpfile targets "$1/meson-info/intro-targets.json" '
    [.[] | select(.name | IN($ARGS.positional[])) | .depends[]] as $ids |
    $targets[0][] | select(.id | IN($ids[])) | .filename[] | ltrimstr($build)' \
    "$1/meson-info/intro-tests.json" --args "${@:2}"
}

# run_tests BUILD LOG JOBS NAME...: runs these tests, JOBS at a time, and prints a line as each one
# ends. The results go to the file LOG, which tests/lib/report.py reads; there is no exit status.
# If results are missing, meson's own output remains in LOG.output.
# While the tests run, LOG.pid holds the PID of meson, which stops all of them on SIGTERM.
run_tests() {
  local logbase=run-$BASHPID wrapper="python3 -IS ${count_cpu@Q}"
  {
    echo "$BASHPID" >"$2.pid"
    # Unless MALLOC_PERTURB_ is set, meson gives it a random value, which would slow every tool.
    MALLOC_PERTURB_=0 QUORUMFS_PERTURB_HEAP=1 exec meson test -C "$1" --no-rebuild --logbase "$logbase" \
      --wrapper "$wrapper" --num-processes "$3" "${@:4}" 2>&1
  } | {
    trap '' HUP INT TERM # Meson cannot stop its tests if its output is closed.
    tee --output-error=warn "$2.output" | sed -unE 's,^( *[0-9]+/[0-9]+) (quorumfs:)?[a-z]+ [/-] (quorumfs:)?,\1 ,p'
  }
  rm -f "$2.pid"
  # Meson adds the name of the wrapper to that of the log.
  mv "$1/meson-logs/$logbase-python3.json" "$2" 2>>"$2.output" && [ "$(wc -l <"$2")" -ge $(($# - 3)) ] && rm "$2.output"
  rm -f "$1/meson-logs/$logbase"-*
}
