#!/usr/bin/env bash
# Goal: common programs work in the mount as on any filesystem, for root and for an ordinary user. programs.sh runs tar,
# rsync, cp, git, sqlite3 in two journal modes, vim, make, the compiler, xargs -P, python, find, du and rm.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
chmod 755 "$work"
mount_store "$allow_other" || exit 1
cp "$(dirname "$0")/programs.sh" "$work/programs.sh"

# report WHO: converts the output of programs.sh into test points.
report() {
  local line
  while IFS= read -r line; do
    case $line in
    "ok - "*) ok "$1: ${line#ok - }" ;;
    "not ok - "*) not_ok "$1: ${line#not ok - }" ;;
    *) diag "$line" ;;
    esac
  done
  # A run that ended early has too few test points.
  local name="$1: programs.sh runs to its end"
  if [ "$((points - before))" -ge 82 ]; then ok "$name"; else not_ok "$name" "$((points - before)) points"; fi
}
before=0
mkdir "$mnt/own" "$work/own"
report "owner" < <(bash "$work/programs.sh" "$mnt/own" "$work/own" "${FILES:-$(sized 100 1000)}" 2>&1)
if [ "$(id -u)" -eq 0 ]; then
  before=$points
  mkdir "$mnt/user" "$work/user"
  chown 65534:65534 "$mnt/user" "$work/user"
  report "user" \
    < <(setpriv --reuid 65534 --regid 65534 --clear-groups bash "$work/programs.sh" "$mnt/user" "$work/user" \
      "$(sized 100 400)" 2>&1)
else
  skip "the programs work for a second, ordinary user" "only root can become somebody else"
fi
within 60 is_durable
agreement 3 "all replicas agree after the programs have run"
finish
