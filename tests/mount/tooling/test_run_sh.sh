#!/usr/bin/env bash
# Goal: tests/run.sh takes the name or the path of a test, builds only what that test needs, and prints the command for
# a test of another tier.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/meson_tests.sh"
mkdir "$work/copy" && cp -r "$top"/{fs,cluster,storage,tests,mount.sh,meson.build,README.md,LICENSE} "$work/copy" &&
  cd "$work/copy" || exit 1
unset QUORUMFS_BUILD_DIR QUORUMFS_MESON_ARGS
listed() { "$work/copy/tests/run.sh" --list "$@" | xargs; }

passes "a test runs by its path" tests/run.sh tests/unit/test_tiers.py
is_empty "$(find build -name '*.o')" "a test that needs no program compiles nothing"
is "$(list_targets "$PWD/build" unit-hash sim-busy | sort | xargs)" "tests/sim/sim tests/unit/storage/test_hash" \
  "other tests need their own programs"
is "$(listed tests/unit/storage/test_hash.c)" unit-hash "the source of a unit test selects it"
is "$(listed mount-harness unit-hash)" "mount-harness unit-hash" "a test of --full needs no tier"
is "$(cd tests/mount/commands && listed --full test_put.sh)" mount-put "a path is relative to the current directory"
is "$(listed 'mount-*' | grep -c mount-harness)" 0 "a wildcard that matches default tests selects only those"
for test in mount-bench tests/mount/tooling/test_bench.sh; do
  fails_with 2 "sudo tests/run.sh --system mount-bench" "$test prints its command" tests/run.sh "$test"
done
fails_with 2 "tests/run.sh --release sim-mutations" "a test of --release prints its command" tests/run.sh sim-mutations
is_empty "$(set -o pipefail && tests/run.sh --full --list | matching -vxFf <(tests/run.sh --release --list))" \
  "--release has every test of --full"
fails_with 2 "there is no test" "an unknown name is refused" tests/run.sh mount-absent
fails_with 2 "no such file" "an unknown path is refused" tests/run.sh tests/test_absent.sh
fails_with 2 "there is no test" "a file that is no test is refused" tests/run.sh tests/lib/tap.sh

touch tests/mount/files/test_forgotten.sh
passes "a script without a tier fails a check" not tests/run.sh source-tiers
cd /
finish
