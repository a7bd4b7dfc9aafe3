#!/usr/bin/env bash
# Goal: `restore` never leaves less than it found, copies no more than it must, and never makes an expiring key
# permanent.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
lib=$(dirname "$QUORUMFS")/tests/lib
mount_store history=0 || exit 1
q() { "$QUORUMFS" "$@"; }
snap() { q snapshot create "$1" "$mnt" >/dev/null; }
snapshot_field() {
  q snapshot list --json "$mnt" | jq -r --arg name "$1" ".snapshots[] | select(.name == \$name) | $2"
}
deadline() { getfattr --only-values -n user.quorumfs.expires "$1" 2>/dev/null; }

relay_points python3 "$(dirname "$0")/rollback_faults.py" "$QUORUMFS" "$mnt" "$lib/stepfault.so"
cd "$mnt" || exit 1
chmod -R u+w ./* && rm -r ./* && rmdir .quorumfs/snapshots/*

# ---- Space ----

mkdir -p p/data && for i in 1 2 3 4; do random_bytes 4M >p/data/f$i; done
snap full && sums=$(cksum p/data/*)
q config "$mnt" size=25M >/dev/null
mv p/data p/old && chmod -R go= p
has "$(q restore --at full p)" "renamed  $mnt/p/old/ -> $mnt/p/data/" "a renamed directory is renamed back"
is "$(cksum p/data/*) $(stat -c %a p/data/f1)" "$sums 644" "which takes no space, even with changed modes"
for i in 1 2 3 4; do random_bytes 4M >p/data/f$i; done
passes "replacing files needs only the space of one at a time" q restore --at full p
rm p/data/f[123] && random_bytes 12M >p/new
before=$(find p .quorumfs/snapshots/ -maxdepth 1 | sort)
fails_with 1 "needs 12.0 MiB" "a rollback that does not fit is refused" q restore --at full p
is "$(find p .quorumfs/snapshots/ -maxdepth 1 | sort)" "$before" "before it has changed anything"
q config "$mnt" size=0 >/dev/null 2>&1

# ---- Files that a user may still have open ----

mkdir open && echo program | tee open/{setuid,setgid,owner,plain} >/dev/null && chmod 4755 open/setuid &&
  chmod 2755 open/setgid
snap open && chmod 666 open/*
! is_root || chown 5001 open/owner
exec 5>>open/setuid 6>>open/setgid 7>>open/owner 8>>open/plain
q restore --at open open >/dev/null
for fd in 5 6 7 8; do echo late >&$fd; done
exec 5>&- 6>&- 7>&- 8>&-
is "$(cat open/set?id | xargs) $(stat -c %a open/set?id | xargs)" "program program 2755 4755" \
  "a file that gains a set-ID bit is copied"
if needs_root "so is one that gains another owner"; then
  is "$(cat open/owner)" program "so is one that gains another owner"
fi
is "$(xargs <open/plain)" "program late" "any other file is reused"

# ---- A private directory that a wider one has replaced ----

mkdir -m 700 private && echo secret >private/f && snap private
rm -r private && mkdir -m 755 private
fails_with 1 "wider permissions" "a file is not restored into a directory that grants more" \
  q restore --at private private/f
for at in 2 3 4 5 6 7; do
  {
    LD_PRELOAD=$lib/stepfault.so QFS_FAULT_AT=$at QFS_FAULT_KILLS=1 "$QUORUMFS" restore --at private private
  } &>/dev/null
  [ -z "$(ls -A private 2>/dev/null)" ] || stat -c %a private
done >"$work/modes"
is "$(sort -u "$work/modes")" 700 "the directory becomes private before a file appears in it"
rmdir .quorumfs/snapshots/before-restore-*

# ---- Keys that expire ----

mkdir -p app/jobs && echo v1 >app/conf && echo job >app/jobs/1 && echo plain >app/leased
for key in leader session; do q put -q app/$key first --ttl 1h; done
q put -q app/brief x --ttl 1h && original=$(deadline app/leader)
snap leases
rm app/leader && echo v2 >app/conf && mv app/jobs app/moved && mkdir app/new && echo junk >app/new/junk
for key in session leased moved/lock new/lock; do q put -q app/$key second --ttl 2h; done
session=$(deadline app/session)
has "$(q restore --at leases app)" "5 expiring keys skipped" "restore says how many expiring keys it skips"
is "$(find app -type f | sort | xargs)" \
  "app/brief app/conf app/jobs/1 app/leased app/moved/lock app/new/lock app/session" \
  "it neither restores nor removes them, and their directories stay"
is "$(cat app/{conf,leased,session} | xargs) $(deadline app/session)" "v1 secondsecond $session" \
  "it leaves their values and deadlines"
is "$(q restore --json --at leases app | jq -c '[.undo, .failed, (.expiring | length)]')" "[null,0,5]" \
  "which is no failure"
q restore --at leases app/leader >/dev/null
is "$(cat app/leader) $(deadline app/leader)" "first $original" "a key that is named returns with its original deadline"
q restore --at leases app/leased >/dev/null
is "$(cat app/leased) $(deadline app/leased)" "plain " "or without one if it had none"
setfattr -n user.quorumfs.ttl -v 1h app/leased && q restore -q --at leases app/leased
is "$? $(cat app/leased) $(deadline app/leased)" "0 plain " "a new deadline alone counts as a change"

mkdir -p way/{file,tree/x,inside,chain} &&
  for name in file/x tree/x/f inside/x chain/{x,y}; do echo "$name" >way/$name; done
snap way && mv way/chain/{y,z} && for dir in way/*; do mv "$dir"/{x,y}; done
for key in file/x tree/x inside/x/lock chain/x; do q put -q way/$key lease --ttl 1h; done
is "$(q restore --json --at way way 2>/dev/null | jq -r '.kept[]' | sed "s|^$mnt/way/||" | xargs)" \
  "chain/y chain/z file/y inside/y tree/y/f" "a renamed file whose old path an expiring key has taken is kept"
is "$(cat way/{chain/{y,z},file/y,inside/y,tree/y/f} | xargs)" "chain/x chain/y file/x inside/x tree/x/f" \
  "with its data"

# ---- The snapshot that undoes a rollback ----

echo v3 >app/conf && succeeded=$(q restore --json --at leases app/conf | jq -r .undo)
echo v4 >app/conf &&
  failed=$(LD_PRELOAD=$lib/stepfault.so QFS_FAULT_AT=2 "$QUORUMFS" restore --json --at leases app/conf 2>/dev/null |
  jq -r .undo)
snap before-restore-by-hand && echo new >app/later
fails_with 1 "does not exist in snapshot" "a snapshot's name does not make it undo a restore" \
  q restore --at before-restore-by-hand app/later
cd / && unmount_store
printf '%-31d\n' $((6 * 86400)) >"$work/clock"
export QFS_CLOCK=$work/clock
LD_PRELOAD=$lib/clockjump.so mount_store || exit 1
is "$(snapshot_field "$succeeded" '"\(.is_undo) \(.expires != null)"') $(snapshot_field "$failed" .expires)" \
  "true true null" "the snapshot of a restore is kept for six days, even with history=0"
fails_with 1 "deadline of that version has passed" "a key whose deadline has passed does not return" \
  env LD_PRELOAD="$lib/clockjump.so" "$QUORUMFS" restore --at leases "$mnt/app/brief"
unmount_store
printf '%-31d\n' $((8 * 86400)) >"$work/clock"
LD_PRELOAD=$lib/clockjump.so mount_store || exit 1
passes "it expires after a week" within 60 not test -e "$mnt/.quorumfs/snapshots/$succeeded"
is "$(ls "$mnt/.quorumfs/snapshots" | grep ^before | xargs)" "$failed before-restore-by-hand" \
  "unless the restore has failed"
unmount_store
finish
