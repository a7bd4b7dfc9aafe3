#!/usr/bin/env bash
# Goal: nobody can read a file in the copy of `quorumfs sync` who cannot read its key, and in root's copy everybody else
# can.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/sync.sh"
needs_root "other users" || finish
request_timeout_ms=30000
umask 022
cd "$work" && chmod 755 . && cp "$QUORUMFS" quorumfs || exit 1
mount_store allow_other || exit 1

users=(1001 1002 1003 1004)
# The user N is in the group N, and 1001 and 1002 share the group 2000.
as() { setpriv --reuid "$1" --regid "$1" --groups "$(($1 <= 1002 ? 2000 : $1))" "${@:2}"; }
reads() { as "$1" cat "$2" &>/dev/null; }
once() { quorumfs sync -q --once "$@"; }
shows() { within 60 holds "local/current/$1" "$2"; }

mkdir -p mnt/above/app && echo 1 | tee mnt/above/app/{key,secret,program} >/dev/null
chmod 600 mnt/above/app/secret && chmod 6777 mnt/above/app/program
once mnt/above/app local
passes "a new LOCAL keeps other users out" not reads 1001 local/current/key
chmod 755 local
passes "chmod admits a service" reads 1001 local/current/key
passes "but not to a private key" not reads 1001 local/current/secret
is "$(stat -c %a local/current/program)" 755 "set-ID bits and the right of others to write are dropped"
setfacl -d -m u:1001:rwx local && chgrp 2000 local && chmod g+s local && chmod 640 mnt/above/app/secret
once mnt/above/app local
passes "LOCAL passes on neither its ACL nor its group" not reads 1001 local/current/secret
chmod 604 mnt/above/app/secret && setfacl -m u:1001:w mnt/above/app/secret && once mnt/above/app local
passes "an ACL whose mask only permits writing still denies" not reads 1001 local/current/secret
setfacl -b mnt/above/app/secret && chmod 600 mnt/above/app/secret

# ---- Keys and links of other users ----

mkdir -p mnt/home/app/sub && echo good | tee mnt/home/app/{key,denied} >/dev/null && chown -R 1001 mnt/home
chmod 700 mnt/home && chmod 600 mnt/home/app/key && once mnt/home/app local
passes "the owner of a private key reads its copy" reads 1001 local/current/key
is_empty "$(find local/copy.* ! -user 0 && as 1001 find local/current/ "$(realpath local/current/..)" -writable)" \
  "but neither owns nor may change any file or gate"
chmod 755 mnt/home && chmod 004 mnt/home/app/denied && once mnt/home/app local
passes "an owner who may not read a key cannot read its copy" not reads 1001 local/current/denied
passes "although others can" reads 1002 local/current/denied
mkdir plain && mount -t ramfs -o mode=755 none plain && once mnt/home/app plain
is "$(stat -c %u:%a plain/current/{key,denied} | xargs)" "0:600 0:400" "without ACLs, a copy has fewer readers"
umount plain

echo precious | tee precious own >/dev/null && chown 1001 own && ln -s "$work" mnt/home/app/exit
for target in "$work/precious" "$work/absent" exit/precious; do
  as 1001 ln -sfn "$target" mnt/home/app/link
  fails_with 1 "belongs to user 1001" "another user's link to ${target#"$work/"} is refused" \
    once --check 'echo rendered >link' mnt/home/app local
done
is "$(cat precious && existing absent)" precious "and the check writes nothing through it"
as 1001 ln -sfn "$work/own" mnt/home/app/link
passes "a link to that user's own file is copied" once mnt/home/app local

# ---- Rights that change ----

start_sync --batch 10ms "$mnt/above/app" local
within 60 is_idle
before=$(realpath local/current) && echo 2 >mnt/above/app/key && shows key 2 && within 60 is_idle
passes "the previous copy stays readable after a new value" reads 1001 "$before/key"
before=$(realpath local/current) && chmod 600 mnt/above/app/key
passes "a key that becomes private does so in the copy" within 60 not reads 1001 local/current/key
passes "and in the previous one" within 60 not reads 1001 "$before/key"
chmod 700 mnt/above
passes "so does a directory above DIR" within 60 not reads 1001 local/current/program
setfacl -m u:1001:x mnt/above
passes "whose ACL can admit one user" within 60 reads 1001 local/current/program
passes "and no other" not reads 1002 local/current/program
stop_sync
setfacl -b mnt/above && chmod 755 mnt/above

chmod 644 mnt/above/app/key
start_sync --batch 10ms "$mnt/above/app" local --exec "[ ! -e fatal ] || kill -KILL \$PPID"
within 60 is_idle && echo 3 >mnt/above/app/key && shows key 3 && within 60 is_idle
touch fatal && chmod 600 mnt/above/app/key && reap "$syncer"
is "$(count_copies local) $(as 1001 cat local/copy.*/keys/key 2>/dev/null)" "3 " \
  "all earlier copies are closed before the hook runs"

# ---- Ordinary callers, and directories that others have prepared ----

install -d -o 1001 theirs
fails_with 1 "belongs to another user" "root refuses another user's LOCAL" once mnt/above/app theirs
fails_with 1 "belongs to another user" "and one in their directory" once mnt/above/app theirs/new
ln -s ../local theirs/ours
fails_with 1 "belongs to another user" "and root's link there" once mnt/above/app theirs/ours
install -d -m 775 -g 2000 shared && install -d -m 775 private
fails_with 1 "could replace" "and one in a directory that a group can change" once mnt/above/app shared/new
passes "unless that group is the caller's private one" once mnt/above/app private/new
setfacl -m u:1001:rwx private
fails_with 1 "could replace" "and no ACL adds a user" once mnt/above/app private/new
mkdir victim && as 1001 ln -s ../victim theirs/link && as 1001 ln -s "$mnt/above/app" theirs/app
fails_with 1 "link" "and their link to one" once mnt/above/app theirs/link
fails_with 1 "link" "and their link to DIR" once theirs/app local
fails_with 1 "Permission denied" "a partly unreadable DIR publishes nothing" \
  as 1001 ./quorumfs sync --once mnt/above/app theirs/copy
is_empty "$(ls victim && existing theirs/copy/current {theirs,shared}/new)" "nothing was written"
passes "unless those keys are excluded" \
  as 1001 ./quorumfs sync --once --exclude key --exclude secret mnt/above/app theirs/copy

# ---- Random rights ----

pick() { picked=${*:$((1 + RANDOM % $#)):1}; }
scramble() { # PATH: most files stay readable by 1001, whose copy would otherwise be refused.
  local rights=(7 5 5 5 5 1 4 0) mode='' entry
  pick 0 "${users[@]}" 1001 && chown "$picked" "$1"
  pick 0 2000 2000 1003 && chgrp "$picked" "$1"
  for _ in owner group others; do pick "${rights[@]}" && mode+=$picked; done
  setfacl -b "$1" && chmod "$mode" "$1"
  ((RANDOM % 2)) || return 0
  pick u:1002 u:1003 u:1004 g:2000 g:1004 && entry=$picked
  pick rx rx - w && entry+=:$picked
  pick rx rwx && setfacl -m "$entry,m::$picked" "$1"
}
readable() { # USER DIRECTORY
  # shellcheck disable=SC2016
  as "$1" bash -c 'for name in {,sub/}{a,b,c} link; do ! { : <"$0/$name"; } 2>/dev/null || echo "$name"; done' "$2"
}
tree=mnt/outer/inner/top
mkdir -p $tree/sub && touch $tree/{,sub/}{a,b,c} && ln -s sub/a $tree/link
chmod 755 theirs/copy
differences='' leaks='' copies=0
for round in $(seq "$(sized 8 80)"); do
  for path in mnt/outer{,/inner} $tree{,/sub} $tree/{,sub/}{a,b,c}; do scramble "$path"; done
  once $tree local || differences+="round $round failed; "
  for user in "${users[@]}"; do
    [ "$(readable "$user" $tree)" = "$(readable "$user" local/current)" ] || differences+="round $round, user $user; "
  done
  # The caller needs all keys, and gets them without a change to the rights of anybody else.
  for path in mnt/outer{,/inner} $tree{,/sub} $tree/{,sub/}{a,b,c}; do
    as 1001 test -r "$path" -a -x "$path" || { chown 1001 "$path" && chmod u+rx "$path"; }
  done
  as 1001 ./quorumfs sync -q --once $tree theirs/copy && copies=$((copies + 1))
  for user in "${users[@]:1}"; do
    gained=$(comm -13 <(readable "$user" $tree | sort) <(readable "$user" theirs/copy/current | sort))
    leaks+=${gained:+"round $round, user $user: $gained; "}
  done
  [ "$(readable 1001 theirs/copy/current | wc -l)" = 7 ] || leaks+="round $round: the caller lacks a key; "
done
is "$differences" "" "root's copy has the readers of the keys"
is "$copies $leaks" "$round " "an ordinary user's copy has no others"

# ---- Mounts that keep others out ----

unmount_store
for option in noatime allow_root; do
  mount_store $option || exit 1
  has "$(quorumfs sync --once mnt/above/app local 2>&1)" "without allow_other" "with $option, sync says who can read"
  passes "and the copy is as private as the mount" not reads 1001 local/current/program
  unmount_store
done
mkdir -m 700 home && mnt=$work/home/kv && mkdir "$mnt" && mount_store allow_other && once "$mnt/above/app" local
passes "a private directory above the mount point counts too" not reads 1001 local/current/program
finish
