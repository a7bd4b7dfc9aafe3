#!/usr/bin/env bash
# Goal: this repository can be cloned, checked, configured and built inside the mount. The built programs run there and
# pass tests, and a second build rebuilds only what is needed.
. "$(dirname "$0")/../../lib/tap.sh"

# The long timeout tolerates nodes that are slow under load, which is not the subject of this test.
mount_store timeout=30000ms || exit 1
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory GIT_CONFIG_VALUE_0='*'
export GIT_AUTHOR_NAME=t GIT_AUTHOR_EMAIL=t@example.org GIT_COMMITTER_NAME=t GIT_COMMITTER_EMAIL=t@example.org
source=$top
if ! git -C "$top" rev-parse HEAD >/dev/null 2>&1; then # The source tree was unpacked from an archive.
  source=$work/source
  mkdir "$source"
  (cd "$top" && tar -cf - --exclude='./build*' --exclude=./.git .) | tar -C "$source" -xf -
  git -C "$source" init -q && git -C "$source" add . && git -C "$source" commit -q -m all
fi

# step NAME COMMAND...: checks that the command succeeds, and reports how long it took.
step() {
  local name=$1 started status=0
  shift
  started=$(now_ms)
  limited 600 "$@" >"$work/said" 2>&1 || status=$?
  if [ "$status" -eq 0 ]; then ok "$name"; else not_ok "$name" "$status: $(tail -n 20 "$work/said")"; fi
  diag "$name: $(($(now_ms) - started)) ms"
}
repo=$mnt/repo
step "git clones the repository into the mount" git clone -q --no-local "$source" "$repo"
is "$(git -C "$repo" rev-parse HEAD)" "$(git -C "$source" rev-parse HEAD)" \
  "the clone is at the same commit as the source"
step "git fsck finds no error in the clone" git -C "$repo" fsck --full --strict
is_empty "$(git -C "$repo" status --porcelain)" "git status is clean"
step "meson configures a build in the mount" meson setup -Doptimization=0 "$repo/build" "$repo"
units=(cluster/test_{hybrid_clock,linked} storage/test_{record,replica} fs/test_xattrs)
targets=(quorumfs "${units[@]/#/tests/unit/}")
step "ninja builds the project in the mount" ninja -C "$repo/build" "${targets[@]}"
has "$(ninja -C "$repo/build" "${targets[@]}")" "no work to do" "a second build has nothing to do"
is "$("$repo/build/quorumfs" --version)" "$("$QUORUMFS" --version)" "the program that was built in the mount runs"
for unit in "${units[@]}"; do
  step "$unit passes when built and run in the mount" "$repo/build/tests/unit/$unit"
done
touch "$repo/fs/util/errno_map.c"
is "$(ninja -C "$repo/build" -n "${targets[@]}" | grep -c 'Compiling C object')" 1 \
  "only the touched source file needs recompiling"
step "ninja cleans the build directory" ninja -C "$repo/build" -t clean
step "rm -rf of the clone succeeds" rm -rf "$repo"
passes "the clone is gone after rm -rf" test ! -e "$repo"
within 30 is_durable
agreement 3 "all replicas have the same rows"
finish
