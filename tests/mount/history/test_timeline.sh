#!/usr/bin/env bash
# Goal: `log` lists the versions in snapshots, in the trash and now; `get --at` and `restore --at` accept each row; and
# the advice in an error works.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h,overwrite_wait=60s || exit 1
cd "$mnt" || exit 1
q() { env -u QUORUMFS "$QUORUMFS" "$@"; }
rows() { q log --json "$1" | jq -r ".versions[] | $2" | xargs; }
deadline() { getfattr --only-values -n user.quorumfs.expires "$1" 2>/dev/null; }
# offered WHEN PATH: prints the values that `get --at` offers instead of choosing one.
offered() {
  local at
  for at in $(q get --json --at "$1" "$2" 2>&1 | jq -r '.choices[].at'); do q get --at "$at" "$2"; done | xargs
}
# follow_advice ARGUMENT...: runs a command that fails, and then the command with which its error ends.
follow_advice() {
  local error
  error=$(q "$@" 2>&1 >/dev/null) || eval "q ${error##*: quorumfs }" >/dev/null
}

# ---- The rows ----

echo one >f && q snapshot create first >/dev/null
echo more >>f && sed -i s/more/edited/ f
rm f && q snapshot create gone >/dev/null
echo moved >g && echo last >f && mv g f
is "$(rows f '"\(.change):\(.size):\(.source)"')" \
  "changed:6:now added:5:trash removed:null:snapshot changed:11:trash changed:9:trash changed:4:snapshot" \
  "log merges the snapshots, the trash and the current version"
expected=(moved last "" "one edited" "one more" one)
read -ra versions <<<"$(rows f .at)"
for i in "${!versions[@]}"; do
  is "$(q get --at "${versions[i]}" f 2>/dev/null | xargs)" "${expected[i]}" "get --at prints row $i"
done
is "$(q get --json --at "${versions[1]}" f | jq -c '[.value, .at]')" "[\"last\\n\",\"${versions[1]}\"]" \
  "get --json --at names the version"
fails_with 1 "quorumfs log f" "get --at of a removal says that the key did not exist" q get --at gone f
# Each restore deletes a file of this name, which can push the other entries out of the trash.
for i in 0 4 5 2; do
  q restore --at "${versions[i]}" f >/dev/null
  is "$? $(xargs 2>/dev/null <f)" "0 ${expected[i]}" "restore --at accepts row $i"
done 2>/dev/null
echo other >other && sed -i s/o/O/ other
fails_with 2 "has no trash entry" "the entry of another file is refused" \
  q get --at "$(rows other .at | cut -d' ' -f2)" f
fails_with 2 "quorumfs get --at" "diff names the command that prints an entry" q diff "${versions[4]}" -- f

mkdir -p a && mkdir -m 750 a/b && echo deep >a/b/c && rm -r a
q restore --at "$(rows a/b/c .at | cut -d' ' -f2)" a/b/c >/dev/null
is "$(cat a/b/c) $(stat -c %a a/b)" "deep 750" "an entry returns with its missing parents"
ln -s other link && q snapshot create linked >/dev/null && ln -sfn a/b/c link
fails_with 2 "symbolic link to other;" "get --at does not follow a link that the path had" q get --at linked link

# ---- Times and "previous" ----

has_passed() { [ "$EPOCHSECONDS" -gt "$1" ]; }
next_second() { within 60 has_passed "$EPOCHSECONDS"; }
# Prints a second in which nothing changes.
quiet_time() { next_second && date -u -d "@$EPOCHSECONDS" +%FT%TZ && next_second; }
mkdir current next && echo current >current/f && echo next >next/f
echo ancient >timed && q snapshot create timed >/dev/null && next_second
echo good >timed && echo first >absent && rm absent && between=$(quiet_time) && echo bad >absent && echo bad >timed
read -ra times <<<"$(rows timed .time)"
is "$(offered "${times[0]}" timed), $(offered "$between" timed)" "bad good, good ancient" \
  "a time that no snapshot answers offers the nearest versions"
is "$(q get --json --at "$between" absent 2>&1 | jq -r '.code, .choices[].at' | xargs)" "ambiguous $(rows absent .at)" \
  "a time between two versions is refused with both candidates"
q snapshot create unswapped >/dev/null && mv current old && mv next current
is "$(offered "$between" current/f)" "next current" \
  "a file is not chosen for a time before its directory was moved there"
is "$(q get --at previous timed 2>&1 | xargs)" "quorumfs: get: using the version from before ${times[0]} good" \
  "previous prints its time"
q restore -q --at "$(rows timed .at | cut -d' ' -f2)" timed
is "$? $(cat timed)" "0 good" "restore accepts the name of a version in the trash"
echo oops >timed && q restore -q --at previous timed
is "$? $(cat timed)" "0 good" "previous undoes a redirection"
count=0
# Each of these changes puts nothing into the trash, so that its newest entry is too old.
for change in 'echo more >>$1' 'chmod 600 $1' 'truncate -s 2 $1' 'mv $1 $1~ && echo saved >$1 && rm $1~' \
  'echo x | dd of=$1 conv=notrunc status=none' 'rm $1 && echo again >$1'; do
  file=changed$((++count))
  echo first >$file && echo second >$file && sh -c "$change" - $file && before=$(cat $file)
  q restore --json --at previous $file 2>"$work/error"
  is "$? $(jq -r .code "$work/error") $(cat $file)" "1 ambiguous $before" "previous asks after: $change"
  command=$(jq -r '.choices[-1].command' "$work/error") && eval "q ${command#quorumfs } -q"
  is "$? $(cat $file)" "0 first" "the offered command works"
done
echo more >>changed4
has "$(q restore --at previous changed4 2>&1)" "changed4~' (deleted" "it mentions an editor's backup"
for change in 'sed -i s/good/oops/ $1' 'echo oops >new && mv new $1' 'cp other $1' 'rm $1' \
  'truncate -s 0 $1' '"$0" put -q $1 oops'; do
  file=changed$((++count))
  echo good >$file && sh -c "$change" "$QUORUMFS" $file && q restore -q --at previous $file
  is "$? $(cat $file)" "0 good" "previous undoes: $change"
done
for name in previous now 2h -2h 1w 1d12h trash-1-2; do
  fails_with 2 "is reserved" "a snapshot cannot be named $name" q snapshot create -- $name
  fails_with 1 "Invalid argument" "nor can mkdir name one $name" mkdir "$mnt/.quorumfs/snapshots/$name"
done
for name in 2001-02-03 2001-02-03T04:05:06Z 2 trash-day; do
  q snapshot create -q $name
  is "$(q get --at $name timed)" good "a snapshot named $name answers to that name"
  q snapshot delete -q $name "$mnt"
done
fails_with 1 "not a file with a previous version" "a directory has no previous version" q restore --at previous current
ln -s timed switched && rm switched
has "$(q get --at previous switched 2>&1 >/dev/null)" "symbolic link to timed;" "a link in the trash names its target"

database() { printf 'SQLite format 3\0' >"$1" && echo first >"$1-wal"; }
mkdir -p {site,staged}/sub && echo old | tee site/sub/f racing >/dev/null && database removed.db
q snapshot create unstaged >/dev/null && echo new >staged/sub/f && database busy.db && database idle.db
between=$(quiet_time) && mv site retired && mv staged site && echo second | tee -a {busy,removed}.db-wal >/dev/null
has "$(q get --at "$between" site/sub/f 2>&1 >/dev/null)" "not certain" \
  "a time at which another directory may have had the path is refused"
is "$(offered 0s site/sub/f)" "new old" "so is a time after the move, until a snapshot has it"
asks "not certain" "a time does not select a database with later commits" \
  q restore --at "$between" busy.db
rm {idle,removed}.db* && at=$(q restore --json --at "$between" idle.db 2>&1 | jq -r '.choices[0].at') &&
  q restore -q --at "$at" idle.db
is "$? $(cat idle.db-wal)" "0 first" "it offers one that was only deleted"
q restore -q --at previous removed.db
is "$? $(xargs <removed.db-wal)" "0 first second" "the previous version of a database has its last log"
next_second && mkdir .quorumfs/snapshots/racing && echo new >racing
taken=$(jq -r '.snapshots[] | select(.name == "racing").time' .quorumfs/status.json)
passes "the time of a snapshot never selects a later version" \
  grep -qE '^old$|not certain' <<<"$(q get --at "$taken" racing 2>&1)"

# ---- Advice ----

echo good >edited && sed -i s/good/oops/ edited
follow_advice undelete edited
is "$(cat edited)" good "the advice of undelete for an overwritten file works"
mkdir tree && echo leaf >tree/leaf && rm -r tree
follow_advice restore --at "$(rows tree .at | cut -d' ' -f2)" tree
is "$(cat tree/leaf)" leaf "so does that of restore for a deleted directory"
echo precious >log && rm log && echo new >>log && q snapshot create logged >/dev/null && sed -i s/n/N/ log
follow_advice undelete log
is "$(cat log)" precious "and that of undelete for a file that was created again"
echo renamed >before && mv before after && mkdir "$work/into"
fails_with 1 "no other version" "--into is not advised when it has just failed" q undelete --into "$work/into" after
fails_with 1 "the store has no version" "log is not advised for a path that it does not know" \
  q restore --at first unknown

# ---- Keys that expire ----

mkdir app && echo conf >app/conf && q put -q app/leader me --ttl 1h && original=$(deadline app/leader)
q snapshot create leases >/dev/null
for source in "" "--at leases"; do
  rm -r app
  # shellcheck disable=SC2086 # The source may be two words or none.
  {
    has "$(q undelete $source app)" "1 expiring key skipped" "undelete $source says that it skips an expiring key"
    is "$(ls app)" conf "which stays away"
    # The restored directory has replaced the deleted one, whose entries are now only offered.
    if [ -z "$source" ]; then undelete_offered app/leader; else q undelete $source app/leader >/dev/null; fi
  }
  is "$(cat app/leader) $(deadline app/leader)" "me $original" "a key that is named returns with its deadline"
done
rm app/leader && mkdir copies
q undelete --into copies app/leader >/dev/null
is "$(cat copies/leader):$(deadline copies/leader)" me: "--into copies its bytes"
printf '%-31d\n' 7200 >"$work/clock"
fails_with 1 "--into DIR" "a key whose deadline has passed does not return" \
  env QFS_CLOCK="$work/clock" LD_PRELOAD="$(dirname "$QUORUMFS")/tests/lib/clockjump.so" "$QUORUMFS" undelete app/leader

cd / || exit 1
unmount_store
finish
