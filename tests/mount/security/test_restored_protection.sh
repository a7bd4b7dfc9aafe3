#!/usr/bin/env bash
# Goal: a restored file is open to no more users than the original was, whoever restores it and whatever has its
# directory's name.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
needs_root "restoring the files of other users" || finish
request_timeout_ms=30000
chmod 755 "$work"
mount_store allow_other,snapshot_interval=1h || exit 1
cd "$mnt" || exit 1

# --- owners that cannot be kept ---
without_chown() { setpriv --bounding-set=-chown --groups 5003 "$QUORUMFS" "$@"; }
modes() { (cd "$1" && stat -c '%n:%a:%u:%g' -- * | xargs); }
mkdir -p tools/directory "$work/into" && mkfifo tools/fifo && ln -s program tools/link
for name in program private member own; do echo x >"tools/$name"; done
ln tools/program tools/second
chown -h 5001:5001 tools/{directory,fifo,link,program,private} && chown 5001:5003 tools/member
chmod 6755 tools/{directory,fifo,program,own} && chmod 2750 tools/{member,private}
"$QUORUMFS" snapshot create tools "$mnt" >/dev/null
safe="directory:755:0:0 fifo:755:0:0 link:777:0:0 member:750:0:5003 own:6755:0:0 private:700:0:0"
safe+=" program:755:0:0 second:755:0:0"
rm -r tools
without_chown undelete tools --into "$work/into" >/dev/null 2>"$work/errors"
is "$? $(grep -c 'without its owner' "$work/errors")" "1 6" "undelete reports each owner that it cannot keep"
is "$(modes "$work/into/tools")" "$safe" "those files lose their set-ID bits, and another group gains nothing"
is "$(stat -c %h "$work/into/tools/program")" 2 "their hard links are kept"
fails_with 1 "without its owner" "restore reports it too" without_chown restore --at tools tools/program
is "$(modes tools)" program:755:0:0 "restore also clears the set-ID bits"

# --- a directory that restore cannot finish ---
for mode in 755 750; do
  mkdir -p srv$mode/app && "$QUORUMFS" put -q --ttl 1h srv$mode/app/leader me && chown -R 2001:2001 srv$mode
  chmod $mode srv$mode && "$QUORUMFS" snapshot create srv$mode "$mnt" >/dev/null && chown -R 2002:2002 srv$mode
  "$QUORUMFS" restore -q --at srv$mode srv$mode 2>"$work/errors"
  is "$? $(grep -c "were not restored" "$work/errors")" "1 2" "an expiring key keeps a directory from its old owner"
done
is "$(stat -c %u:%a srv755{,/app} | xargs)" "2002:755 2002:755" "a public directory returns to the owner that it had"
is "$(stat -c %u srv750)" 0 "any other stays with the caller"

# --- directories that another user has created again ---
as() { setpriv --reuid "$1" --regid "$1" --clear-groups env PATH=/usr/bin:/bin "${@:2}"; }
undelete() { "$QUORUMFS" undelete "$@" >/dev/null 2>"$work/errors"; }
mkdir -m 1777 shared "$work/public" && mkdir "$work"/{last,all}
as 5002 sh -c 'mkdir -m 700 shared/d && mkdir shared/d/sub && echo salary | tee shared/d/secret >shared/d/sub/secret'
"$QUORUMFS" snapshot create private "$mnt" >/dev/null
as 5002 rm -r shared/d && as 5001 mkdir -m 700 shared/d "$work/public/d"
for arguments in shared/d shared shared/d/secret shared/d/sub/secret "--all shared/d --into $work/public" \
  "--at $(entry_of 1 shared/d) shared/d" "--at private shared/d" "--at private shared/d/sub/secret" \
  "shared/d --into $work/public"; do
  # shellcheck disable=SC2086
  undelete $arguments
  is "$? $(find shared/d "$work/public/d" -mindepth 1)" \
    "1 " "undelete ${arguments/$work/} leaves the planted directory empty"
  has "$(cat "$work/errors")" --into "the error names --into"
done
undelete shared/d --into "$work/last" && undelete --all shared/d --into "$work/all"
is "$(stat -c %a:%u "$work"/{last,all}/d | xargs) $(cat "$work"/{last,all}/d/sub/secret | xargs)" \
  "700:5002 700:5002 salary salary" "--into restores the files inside their own directory"

# --- directories that were private at the deletion ---
mkdir -m 700 young old && mkdir old/sub && echo secret | tee young/f >old/sub/f
rm young/f && chmod 755 young
"$QUORUMFS" snapshot create closed "$mnt" >/dev/null
rm old/sub/f && chmod 755 old && touch old/index
for arguments in "undelete young" "undelete young/f" "undelete old" "undelete old/sub/f" "undelete --at closed old" \
  "restore --at previous old/sub/f" "restore --at closed old/sub/f"; do
  # shellcheck disable=SC2086
  "$QUORUMFS" $arguments &>"$work/errors"
  is "$? $(find young old -name f)" "1 " "$arguments does not publish a file whose directory was opened"
done
passes "--into returns it" undelete --into "$(mktemp -d -p "$work")" young/f
chmod 700 old
passes "it also returns once its directory is private again" undelete old/sub/f
mkdir closed_later always_public && mkdir -m 700 given cover && mkdir cover/moved
"$QUORUMFS" snapshot create open "$mnt" >/dev/null
chmod 700 closed_later
for dir in closed_later given cover/moved always_public; do echo secret >$dir/f && rm $dir/f; done
chmod 755 closed_later && chown 5001 given && mv cover/moved . && touch -d yesterday always_public
for dir in closed_later given moved; do
  "$QUORUMFS" undelete $dir/f &>"$work/errors"
  is "$? $(ls $dir)" "1 " "undelete does not publish a file in the directory $dir"
done
passes "new times of a public directory do not count as an opening" undelete always_public/f
is_empty "$("$QUORUMFS" diff open now closed_later)" "diff ignores that a directory was closed and opened again"

# --- directories that were private at an overwrite ---
mkdir -m 700 widened sold && mkdir -m 700 widened/inner && mkdir sold/sub
secrets=(widened/{f,own,mode,inner/f} sold/sub/{f,removed})
echo secret | tee "${secrets[@]}" >widened/same && chmod 600 widened/own
"$QUORUMFS" snapshot create secret "$mnt" >/dev/null
echo public | tee widened/{f,own,inner/f} >sold/sub/f && rm sold/sub/removed && chmod 600 widened/mode
chmod 755 widened && chown 5001 sold
for arguments in {previous,secret}" "{widened/f,sold/sub/f,sold/sub/removed} "secret widened/mode" "secret sold/sub"; do
  # shellcheck disable=SC2086
  fails_with 1 "a directory above it" "restore --at $arguments is refused" "$QUORUMFS" restore -q --at $arguments
done
for arguments in "previous widened/own" "secret widened/inner/f" "secret widened/same"; do
  # shellcheck disable=SC2086
  "$QUORUMFS" restore -q --at $arguments
  is "$? $(cat "${arguments#* }")" "0 secret" "restore --at $arguments shows nobody more, and works"
done
is_empty "$(as 5001 grep -s secret "${secrets[@]}" || true)" "no other user can read a secret"
"$QUORUMFS" restore -q --at secret widened
is "$? $(stat -c %a widened) $(cat widened/f)" "0 700 secret" "restoring the directory returns the value"

# replaced OLD NEW: prints the status of undelete after a directory with the ACL OLD has given way to one with NEW.
replaced() {
  local d
  d=$(mktemp -d -p .) && setfacl -m "$1" "$d" && touch "$d/f" && rm -r "$d" && mkdir -m 700 "$d" && setfacl -m "$2" "$d"
  undelete "$d"
  echo $?
}
if command -v setfacl >/dev/null; then
  while read -r expected old new; do
    is "$(replaced "$old" "$new")" "$expected" "undelete exits with $expected if the ACL $old has become $new"
  done <<'END'
0 u:5001:rx u:5001:rx
0 u:5001:rwx u:5001:x
0 u:5001:rx,g::rx g::-
0 g::rx,o::rx u:5001:rx
1 u:5001:rx u:5002:rx
1 u:5001:rx g::rx
1 g::rx g:5001:rx
1 u:5001:-,g::rx,o::rx g::rx,o::rx
1 g:5001:-,g::rx,o::rx g::rx,o::rx
1 u:5001:rwx,m::rx u:5001:rwx
END
  mkdir denying && setfacl -m u:5001:- denying && mkdir -m 705 grouped && chgrp 5001 grouped
  echo secret | tee {denying,grouped}/f >/dev/null && "$QUORUMFS" snapshot create denied "$mnt" >/dev/null
  echo public | tee {denying,grouped}/f >/dev/null && setfacl -b denying && chmod 755 grouped
  for arguments in {previous,denied}" "{denying,grouped}/f; do
    # shellcheck disable=SC2086
    fails_with 1 "a directory above it" "restore --at $arguments is refused" "$QUORUMFS" restore -q --at $arguments
  done
else
  skip "directories with ACLs" "needs setfacl"
fi

cd / && unmount_store
finish
