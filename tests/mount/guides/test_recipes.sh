#!/usr/bin/env bash
# Goal: the recipes in fs/doc/scripting.md for using quorumfs in a project's own tests work as written.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/fs/dist/packages.sh"
export TMPDIR=$work/tmp
mkdir "$TMPDIR" "$work/recipes" "$work/bin"
is_clean() { [ -z "$(ls -A "$TMPDIR")" ] && ! grep -q " $TMPDIR/" /proc/self/mountinfo; }

# Extract each code block that begins with the comment "# NAME" into the file NAME.
awk -v dir="$work/recipes/" '
  /^```/ { file = ""; first = $0 != "```"; next }
  first && /^# [A-Za-z_]+(\.[a-z]+)?$/ { file = dir $2 }
  { first = 0 }
  file != "" { print >file }' "$top/fs/doc/scripting.md"
is "$(ls "$work/recipes" | tr '\n' ' ')" "Dockerfile colour.bats conftest.py test_colour.py " \
  "scripting.md contains the four recipes"
ln -s "$QUORUMFS" "$work/bin/quorumfs"
export PATH=$work/bin:$PATH PYTHONDONTWRITEBYTECODE=yes
cd "$work/recipes" || exit 1

# --- pytest ---
output=$(pytest-3 -q -p no:cacheprovider 2>&1)
is "$? $(tail -1 <<<"$output" | sed 's/ in .*//')" "0 2 passed" "the pytest recipe passes"
passes "the pytest recipe leaves no file or mount behind" is_clean
cat >test_killed.py <<'END'
import os

def test_killed(kv):
    (kv / "colour").write_text("blue")
    os.kill(os.getpid(), 9)
END
{ pytest-3 -q -p no:cacheprovider test_killed.py; } >"$work/killed" 2>&1
is "$?" 137 "a test kills pytest with SIGKILL"
passes "a killed pytest leaves no file or mount behind" within 60 is_clean
printf '#!/bin/sh\nexit 125\n' >"$work/no-store"
chmod +x "$work/no-store"
ln -sf "$work/no-store" "$work/bin/quorumfs"
has "$(pytest-3 -q -p no:cacheprovider test_colour.py 2>&1)" "2 errors" \
  "pytest runs no test if the store cannot be mounted"
ln -sf "$QUORUMFS" "$work/bin/quorumfs"

# --- bats ---
output=$(quorumfs with bats --tap colour.bats 2>&1)
is "$? $(grep -c '^ok' <<<"$output")" "0 2" "the bats recipe passes"
passes "the bats recipe leaves no file or mount behind" is_clean
sed 's/= blue/= red/' colour.bats >wrong.bats
quorumfs with bats wrong.bats >"$work/wrong" 2>&1
is "$?" 1 "'quorumfs with' returns the exit status of a failed bats run"

# --- the container recipe, checked without a container runtime ---
# With an empty PATH, packages_missing lists all packages that the build needs.
wanted=$(unset -f command_not_found_handle &&
  PATH=/nonexistent packages_missing build 2>"$work/none" | sort | tr '\n' ' ')
given=$(sed -n '/apt-get install/,/[^\\]$/p' Dockerfile | tr -s ' \\' '\n' |
  grep -xE 'gcc|fuse3|meson|ninja-build|pkg-config|lib.*-dev' | sort | tr '\n' ' ')
is "$given" "$wanted" "the Dockerfile installs the packages that the build needs"
built=$(sed -n '/meson setup/,$p' Dockerfile | tr -d '\\\n' | tr -s ' ' |
  sed 's/.*cd .src && //; s,/build,build-install,g')
installed=$(grep -E '^(meson setup|sudo meson install) ' "$top/fs/doc/operations.md" | sed 's/sudo //; 1s/$/ \&\&/' |
  paste -sd ' ')
is "$built" "$installed" "the Dockerfile uses the build commands of fs/doc/operations.md"

# Imitates a container runtime, with separate namespaces, the default capabilities plus SYS_ADMIN, and only a few
# devices.
in_container() {
  local device
  mkdir "$work/dev" && mount -t tmpfs -o dev,mode=755 none "$work/dev" || return
  for device in null zero full random urandom fuse; do
    touch "$work/dev/$device" && mount --bind "/dev/$device" "$work/dev/$device" || return
  done
  ln -s /proc/self/fd "$work/dev/fd"
  mount --rbind "$work/dev" /dev || return
  capabilities=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+net_raw
  exec setpriv --bounding-set="$capabilities,+sys_chroot,+mknod,+audit_write,+setfcap,+sys_admin" \
    pytest-3 -q -p no:cacheprovider test_colour.py
}
if [ "$(id -u)" -ne 0 ] || ! unshare --mount --pid --fork --mount-proc --ipc --uts true 2>/dev/null; then
  skip "the tests pass with the capabilities of a container" "only root can make namespaces"
else
  export work
  output=$(unshare --mount --propagation private --pid --fork --mount-proc --ipc --uts bash \
    -c "$(declare -f in_container); in_container" 2>&1)
  is "$? $(tail -1 <<<"$output" | sed 's/ in .*//')" "0 2 passed" "the tests pass with the capabilities of a container"
fi
passes "no file or mount remains after all recipes" is_clean
cd "$top" || exit 1
finish
