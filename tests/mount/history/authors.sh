# shellcheck shell=bash disable=SC2034,SC2154
# authors.sh - the part of test_authors.sh and test_etcd_authors.sh that both engines share.
#
# The caller mounts the store, and defines:
#   mounts, hosts   two arrays: the mount points, and the name by which authors know each, or "" for none
#   keep_state      a function that prints a WHEN for the present state of the store
# Seven users take turns, and so do the hosts. Each result is read through the other host.

users=(0 1 2 4001 4002 4003 65534)
cp "$QUORUMFS" "$work/quorumfs" # The build may be in a directory that other users cannot enter.
export q=$work/quorumfs
turn=0
declare -A kept=() # Maps a WHEN to the author of app/key at that time.
# A jq filter that turns an author into UID@HOST.
export word='if . == null then "none" else "\(.uid)@\(.host // "")" end'

as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
author_of() { "$q" get --json "$@" | jq -r ".author | $word"; }
has_author() { [ "$(author_of "${@:2}")" = "$1" ]; }
mark() { "$q" put -q "$here/marks/$1" x; }

# Selects the next user and host, unless the user is given, and sets `uid`, `who`, `here` and `there`.
next_turn() { # [UID]
  turn=$((turn + 1))
  uid=${1-${users[turn % 7]}} who=$uid@${hosts[turn % 2]} here=${mounts[turn % 2]} there=${mounts[1 - turn % 2]}
}

# act SCRIPT: runs the script in the directory app. The marks around it say whose events to expect.
act() {
  mark "$who"
  (cd "$here/app" && as "$uid" bash -ec "$1") >"$work/said" 2>&1 || not_ok "$1" "$(cat "$work/said")"
}

# changes NAME SCRIPT [UID]: checks that the script makes a version of app/key by its user, who owns the file.
changes() {
  next_turn ${3+"$3"}
  local other=$((uid == 4001 ? 4002 : 4001))
  [ ! -e "$here/app/key" ] || { chown "$uid" "$here/app/key" && as $other touch "$here/app/key"; }
  act "$2"
  passes "$1 names its caller" within 60 has_author "$who" "$there/app/key"
  mark end
  kept[$(keep_state)]=$who
}

# deletes NAME SCRIPT: checks that `log` and the trash name the user who deletes app/key.
deletes() {
  next_turn
  act "$2"
  mark end
  is "$("$q" log --json "$there/app/key" | jq -r ".versions[0] | .change, (.author | $word)" | xargs)" \
    "removed $who" "log names the caller of $1"
  is "$("$q" undelete --list --json "$there/app/key" | jq -r ".entries[0].deleted_by | $word")" "$who" \
    "so does undelete --list"
}

only_acts() { next_turn && act "$1" && mark end; } # SCRIPT

# The kernel writes the page back in the name of root.
export write_mapping='
import mmap, os
mapping = mmap.mmap(os.open("key", os.O_RDWR), 0)
mapping[:1] = b"m"
mapping.flush()'

change_in_every_way() {
  changes "a creation" 'echo created >key'
  changes "an overwrite" 'echo overwritten >key'
  changes "an append" 'echo appended >>key'
  changes "a write in place" 'printf w 1<>key'
  changes "a write-back" '/usr/bin/python3 -c "$write_mapping"'
  changes "a deferred truncation" ': >key'
  changes put '"$q" put key put'
  changes "a large put" 'head -c 200000 /dev/zero | "$q" put key -'
  changes truncate 'truncate -s 2 key'
  changes fallocate 'fallocate -l 9 key'
  changes txn '"$q" txn . put key txn put other txn'
  changes import 'echo "{\"key\":\"key\",\"value\":\"import\",\"author\":{\"uid\":9}}" | "$q" import .'
  changes chmod 'chmod 667 key'
  changes setfattr 'setfattr -n user.colour -v blue key'
  changes touch 'touch -d yesterday key'
  changes mv 'mv key moved; mv moved key'
  deletes rm 'rm key'
  changes undelete '"$q" undelete key' 0
  deletes delete '"$q" delete key'
  changes "a first put" '"$q" put key first'
  changes "sed -i" 'sed -i s/first/second/ key'
  is "$("$q" undelete --list --json "$there/app/key" | jq -r ".entries[0].deleted_by | $word")" "$who" \
    "undelete --list names the user who replaced a file"
  local replaced
  replaced=$("$q" undelete --list --json "$there/app/key" | jq -r '.entries[0].at')
  changes restore "\"\$q\" restore --at $replaced key" 0
  deletes txn '"$q" txn . delete key'
  changes "a copy" 'cp other key'
  changes ln 'ln key link'
  changes "a write to a hard link" 'echo linked >>link'
  only_acts 'mkdir directory; ln -s key symlink; mkfifo fifo'
  is "$("$q" get --json -r "$there/app" 2>/dev/null | jq -r "select(.type).author | $word" | xargs)" "$who $who" \
    "get --recursive names the maker of a directory and of a symbolic link"
  only_acts 'rmdir directory; rm symlink fifo'
  changes "the removal of a hard link" 'rm link'
}

check_events() {
  local wrong
  # Prints each mark that is followed by no event, or by one of another author.
  wrong=$(jq -rs "reduce (.[] | select(.key)) as \$event ([];
      if \$event.key | startswith(\"marks/\") then . + [{mark: \$event.key[6:], seen: []}]
      elif length > 0 then .[-1].seen += [\$event.author | $word] else . end)
    | (map(select(.mark | contains(\"@\"))) | length),
      (.[] | select((.mark | contains(\"@\")) and (.seen | unique) != [.mark]))" "$1")
  is "$wrong" "$turn" "each event of $turn turns names its caller"
}

check_kept_versions() { # OCCASION
  local when found=() expected=()
  for when in "${!kept[@]}"; do
    found+=("$when=$(author_of --at "$when" "${mounts[0]}/app/key")") expected+=("$when=${kept[$when]}")
  done
  is "${found[*]}" "${expected[*]}" "all ${#kept[@]} kept versions have their authors $1"
}

all_authors() { "$q" get --json -r "$1" | jq -r ".key + \"=\" + (.author | $word)" | xargs; } # DIRECTORY
log_of() { "$q" log --json "$1" | jq -r ".versions[] | .change + \"=\" + (.author | $word)" | xargs; } # PATH

check_all_ways() {
  local a=${mounts[0]} b=${mounts[1]} watcher
  umask 0
  mkdir "$a/app" "$a/marks"
  "$q" watch --json --since now "$b" >"$work/events" &
  watcher=$!
  passes "a watch listens" within 60 test -s "$work/events"
  change_in_every_way
  mark finished
  passes "it sees the last change" within 60 grep -q marks/finished "$work/events"
  kill $watcher
  check_events "$work/events"
  check_kept_versions "at first"
}

check_what_is_shown() {
  local a=${mounts[0]} b=${mounts[1]} at=${hosts[0]:+@${hosts[0]}} token
  token=$(head -1 "$work/events" | jq -r .token)
  as 1 "$q" put -q "$a/app/shown" one && as 4001 "$q" put -q "$a/app/shown" two
  is "$("$q" log "$b/app/shown" 2>/dev/null | awk 'NR > 1 { print $(NF - 1) }' | xargs)" "4001$at $(id -nu 1)$at" \
    "log shows a user's name, or else the number"
  is "$("$q" undelete --list "$b/app/shown" | awk 'NR > 1 { print $2 }')" "4001$at" "so does undelete --list"
  is "$("$q" get --json --at previous "$b/app/shown" 2>/dev/null | jq -r .author.user)" "$(id -nu 1)" "and get --json"
  is "$("$q" watch --since "$token" -n 2 --exec 'echo $QUORUMFS_AUTHOR' "$b/app/shown" | xargs)" \
    "$(id -nu 1)$at 4001$at" "and watch --exec"
  is "$("$q" watch --since "$token" -n 1 "$b/app/shown" | cut -d ' ' -f 4-)" "put app/shown" \
    "plain lines show no author"
  is "$(grep -a app/shown "$b/.quorumfs/events" | cut -d ' ' -f 3- | xargs)" "put app/shown put app/shown" \
    "nor does the file of events"

  cat "$a/app/shown" >/dev/null
  is "$(author_of "$b/app/shown")" "4001@${hosts[0]}" "a read changes no author"
  is_empty "$(getfattr --absolute-names -d -m - "$b/app/shown")" "the author is no extended attribute"
  passes "it cannot be read as one" not getfattr -n '!who' "$b/app/shown"
  passes "it cannot be set as one" not setfattr -n '!who' -v x "$b/app/shown"

  as 4002 "$q" put -q "$a/app/lease" one && as 4002 "$q" put -q "$a/app/lease" two
  as 4003 setfattr -n user.quorumfs.expires -v 1000000000 "$a/app/lease"
  is "$("$q" watch --json --since "$token" -n 4 "$b/app/lease" 2>/dev/null | tail -1 | jq -c '[.expired, .author]')" \
    '[true,null]' "the event of an expiry says so, and names no user"
  is "$("$q" log "$b/app/lease" 2>/dev/null | awk 'NR == 2 { print $(NF - 2), $(NF - 1) }')" "removed expiry" \
    "so does log"
  mkdir -m 777 "$a/shared" && as 4001 touch "$a/shared/file" && as 4002 rm -f "$a/shared/file"
  is "$(log_of "$a/shared" | cut -d ' ' -f 1 | cut -d = -f 2)" none \
    "log does not blame the maker of a directory for a change of its names"
}

# The user 4001 writes, and root then changes something else.
check_credits() {
  local dir=${mounts[0]}/credits writer=4001@${hosts[0]} later n=0
  mkdir "$dir" && cd "$dir" || exit 1
  as 4001 "$q" put -q replaced one && as 4001 "$q" txn -q . put replaced two put added one
  is "$(log_of added | cut -d ' ' -f 1 | cut -d = -f 2)" "$writer" \
    "log names the author of a key that a transaction adds while it replaces another"
  for later in 'chmod 644 $1' 'chown 4002 $1' 'setfacl -m u:12:r $1' 'setfattr -n user.a -v b $1' 'touch $1' \
    'touch -m $1' 'ln $1 $1.link' 'mv $1 moved && mv moved $1'; do
    n=$((n + 1))
    echo old >$n && as 4001 sh -c "echo new >$n" && sh -c "$later" sh $n
    is "$(log_of $n | cut -d ' ' -f 1)" changed=none "log does not credit the content to the caller of: $later"
  done
  as 4001 sh -c 'echo old >edited && sed -i s/old/new/ edited'
  is "$(log_of edited | cut -d ' ' -f 1)" "changed=$writer" "log names a user who saves a file by renaming"
  as 4001 mkdir directory && chmod 700 directory
  is "$(log_of directory | xargs -n 1 | tail -1 | grep -c '=0@')" 0 \
    "log does not credit a directory to the caller of chmod"
  cd /
}

# check_what_lasts FUNCTION: the function mounts the store again.
check_what_lasts() {
  local a=${mounts[0]} authors log
  authors=$(all_authors "$a/app") log=$(log_of "$a/app/shown")
  is "$(xargs -n 1 <<<"$log" | cut -d = -f 2 | xargs)" "4001@${hosts[0]} 1@${hosts[0]}" \
    "log knows who wrote each version"
  "$1" || exit 1
  is "$(all_authors "$a/app")" "$authors" "the authors survive $1"
  is "$(log_of "$a/app/shown")" "$log" "so do those in the log"
  check_kept_versions "after $1"
  mv "$a/app" "$a/renamed"
  is "$(all_authors "${mounts[1]}/renamed")" "$authors" "they survive the renaming of their directory"
  mv "$a/renamed" "$a/app"
}

check_copy() {
  local a=${mounts[0]} target=$work/target
  mkdir "$target"
  local daemon
  store_options=store=$work/target-store mnt=$target mount_store || exit 1
  passes "the store is copied" "$q" copy "$a" "$target"
  is "$(all_authors "$target/app")" "$(all_authors "$a/app")" "a copy keeps the authors"
  is "$("$q" copy --json "$a" "$target" | jq .copied)" 0 "a second copy finds no change"
  mnt=$target unmount_store
}
