#!/usr/bin/env bash
# coverage.sh [ARGUMENT]... - measures which lines of the product the tests execute.
#
# It builds with gcov in build-coverage/, runs tests/run.sh with the given arguments (--full, or
# names of tests), prints the figures for each top-level folder and writes an HTML report. A daemon
# that a test kills with SIGKILL cannot write its counters, so the figures are lower bounds.
set -u

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
build=$(realpath -m "${QUORUMFS_BUILD_DIR:-$top/build}-coverage")
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"
cd "$top" || exit 2
packages_require build default coverage || exit 2

[ ! -d "$build" ] || find "$build" -name '*.gcda' -delete
QUORUMFS_BUILD_DIR=$build \
  QUORUMFS_MESON_ARGS='-Db_coverage=true -Doptimization=0 -Dc_args=-fprofile-update=atomic' tests/run.sh "$@"
status=$?
[ "$status" -ne 2 ] || exit 2

mkdir -p "$build/report"
gcovr --root . --filter '(cluster|fs|storage)/' -j "$(nproc)" --json-summary "$build/report/summary.json" \
  --html-details "$build/report/index.html" "$build" || exit 1
jq -r '
  def share(kind): "\(map(.[kind + "_covered"]) | add) \(map(.[kind + "_total"]) | add)";
  .files | (group_by(.filename | split("/")[0])[] | [(.[0].filename | split("/")[0]), .]), ["total", .]
  | "\(.[0]) \(.[1] | share("line")) \(.[1] | share("branch"))"' "$build/report/summary.json" |
  awk '{ printf "%-8s %5.1f %% of %5d lines, %5.1f %% of %5d branches\n", $1, 100 * $2 / $3, $3, 100 * $4 / $5, $5 }'
echo "report: $build/report/index.html"
exit "$status"
