#!/usr/bin/env bash
# Goal: `diff` and `restore` treat a tree in etcd as they do on one machine, and a compaction never leaves half a
# rollback.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
. "$top/tests/mount/history/renamed_links.sh"
unset S3_SERVER
start_etcd single && mount_host a compact=0 && mount_host b || exit 1
mount_store snapshot_interval=1h || exit 1
a=$work/a b=$work/b
cp "${QUORUMFS%/*}/tests/lib/stepfault.so" "$work" || exit 1
random_bytes 100K >"$work/large"

mark() { readlink "$a/.quorumfs/at/-0s"; }
cd "$a" && check_renamed_links && cd / || exit 1

present() { readlink "$a/.quorumfs/at/-0s"; }
describe() { # DIRECTORY
  (cd "$1" && find . -type d -printf '%p %m\n' -o -printf '%p %y %m %s %n %T@ %l\n' | sort &&
    find . -type f -exec cksum {} + | sort && getfattr -R -h -d -m '^user.taste|acl' . | sort)
}
output() { # MOUNT COMMAND...: prints the changes without the mount point.
  "$QUORUMFS" "${@:2}" 2>/dev/null | grep -F "$1/" | grep -v '^To ' | sed "s|$1/||g"
}
plant() (
  mkdir -p "$1"/{dir/sub,gone,shut/still} && cd "$1" || exit
  for name in dir/{a,sub/b} gone/c shut/still/d linked mode saved type swap{1,2} edit{1,2}; do
    echo "$name" >"$name"
  done
  cp "$work/large" gone/large && truncate -s 1M gone/sparse && echo end >>gone/sparse && truncate -s 2M gone/sparse &&
    ln -s c gone/symlink && ln linked shut/link && setfattr -n user.taste -v sweet gone/c && setfacl -m u:12:r gone/c
)
spoil() (
  cd "$1" && mv dir folder && echo more >>folder/sub/b && rm -r gone && echo more >>linked && chmod 700 mode shut &&
    sed -i s/saved/SAVED/ saved && rm type && mkdir type && echo new >type/new && ln type/new new &&
    mv swap1 t && mv swap2 swap1 && mv t swap2 && mv edit1 t && mv edit2 edit1 && mv t edit2 &&
    echo more | tee -a edit? >/dev/null
)

# ---- the recipe of the guide ----
ln -s a "$work/kv" && mkdir "$a/app" && echo 80 >"$a/app/port" && echo web >"$a/app/name" || exit 1
good=$(present) && echo 8o >"$b/app/port" && rm "$b/app/name" || exit 1
said=$(HOME=$work bash -ec "$(guide=undo.md recipe "Roll a tree back over etcd" | sed "s/ 3m / $good /")")
is "$? $(cat "$a/app/"{port,name} | xargs)" "0 80 web" "the guide rolls a directory back"
has "$said" "$(id -un)@" "the guide shows who made the change"
rm -r "$a/app" || exit 1

# ---- the trash must keep what a rollback discards ----
# With a quota of 64 MiB, the trash takes nothing above 15 MB, and its budget is at most 7.5 MB.
set_quota() { "$QUORUMFS" config -q "$a" "etcd_quota=$1" && within 60 host_shows a "$2"; } # SIZE CONDITION
refuses_for_trash() { # REVISION REASON NAME
  local before
  before=$(describe "$a/app")
  fails_with 1 "$2" "$3" "$QUORUMFS" restore --at "$1" "$a/app"
  is "$(describe "$a/app")" "$before" "and changes nothing"
}
"$QUORUMFS" config -q "$a" gc_delay=1h && mkdir "$a/app" && echo old >"$a/app/z" && small=$(present) || exit 1
for i in {1..8}; do random_bytes 1M >"$work/data" && cp "$work/data" "$a/app/large$i" || exit 1; done
large=$(present) && set_quota 64M '.quota_bytes == 67108864 and .db_used_bytes > 8000000' || exit 1
refuses_for_trash "$small" "its budget in etcd" "restore refuses to discard more than the trash's budget"
mv "$a/app/large"* "$a" && echo precious >"$a/app/z" || exit 1
refuses_for_trash "$large" "the trash takes nothing above" "restore refuses if its own writes would suspend the trash"
"$QUORUMFS" restore -q --at "$small" "$a/app"
is "$? $("$QUORUMFS" get --at previous "$a/app/z")" "0 precious" "a small rollback fits into the same quota"
set_quota 0 '.quota_bytes > 67108864' && mv "$a/large"* "$a/app" || exit 1
"$QUORUMFS" restore -q --at "$small" "$a/app"
is "$? $("$QUORUMFS" undelete -q "$a/app/large1" && ls -m "$a/app")" "0 large1, z" "the large one fits a higher quota"
rm -r "$a/app" || exit 1

# ---- the same results as on one machine ----
plant "$mnt/app" && "$QUORUMFS" snapshot create -q good "$mnt" && spoil "$mnt/app" || exit 1
plant "$a/app" && good=$(present) && described=$(describe "$a/app") && spoil "$a/app" && bad=$(present) || exit 1
spoiled=$(describe "$a/app") changes=$(output "$mnt" diff good -- "$mnt/app")
has "$changes" "renamed    app/dir/ -> app/folder/" "one machine lists the changes"
is "$(output "$b" diff "$good" -- "$b/app")" "$changes" "another host lists the same over etcd"
is "$(output "$b" restore --dry-run --at "$good" "$b/app")" "$(output "$mnt" restore --at good "$mnt/app")" \
  "restore makes the same plan"
undo=$("$QUORUMFS" restore --at "$good" "$b/app" | sed -n 's/^To undo this: *quorumfs //p')
is "$(describe "$a/app")" "$described" "restore rolls the tree back"
is_empty "$(output "$b" diff "$good" -- "$b")" "nothing differs afterwards"
is "$(output "$b" diff "$good" "$bad" "$b/app")" "$changes" "later changes do not affect two revisions"
eval "\"\$QUORUMFS\" $undo -q"
is "$? $(describe "$a/app")" "0 $spoiled" "the printed command undoes the rollback"
before=$(present) && echo more >>"$a/app/folder/a" && after=$(present) && rm -r "$a/app" || exit 1
is "$(output "$b" diff "$before" "$after" "$b")" "changed    app/folder/a" "a change keeps its path after a removal"
undo=$("$QUORUMFS" restore --at "$good" "$b/app" | sed -n 's/^To undo this: *//p')
is "$(describe "$a/app")" "$described" "a removed tree returns"
mv "$a/app" "$a/service" || exit 1
fails_with 1 "does not exist in revision" "restore refuses a path that the revision lacks" \
  "$QUORUMFS" restore --at "$good" "$b/service"
mv "$a/service" "$a/app"
is "$? $(describe "$a/app")" "0 $described" "and leaves it alone"
eval "$undo"
is "$? $(ls "$a")" "0 " "the undo of the returned tree removes it again"
is "$("$QUORUMFS" restore --json --at "$good" "$b/app/dir/a" | jq -c '[.created, .undo]')" "[true,null]" \
  "the JSON names no revision as the undo of a created path"
eval "$("$QUORUMFS" restore --at "$good" "$b/app/gone/c" | sed -n 's/^To undo this: *//p')"
is "$? $(find "$a/app" -type f)" "0 $a/app/dir/a" "the undo of a returned file removes only that file"
rm -r "$a/app" || exit 1
unmount_store

# ---- times ----
store_time() { date -u -d "@$(stat -c %Y "$a/.quorumfs/at/-0s")" +%FT%TZ; }
is_later_than() { [[ $(store_time) > $1 ]]; }
next_second() { within 60 is_later_than "$(store_time)"; }
mkdir "$a/conf" && echo good >"$a/conf/port" && next_second && next_second && quiet=$(store_time) && next_second &&
  next_second && echo bad >"$a/conf/port" || exit 1
is "$(output "$a" diff "$quiet" -- "$a/conf")" "changed    conf/port" "diff accepts a time"
"$QUORUMFS" restore -q --at "$quiet" "$a/conf"
is "$? $(cat "$b/conf/port")" "0 good" "so does restore"
change_in_one_second() { busy=$(store_time) && echo "$busy" >>"$a/conf/port" && [ "$(store_time)" = "$busy" ]; }
# A commit's time is approximate, so one of a few attempts must lead to the question.
asks_about_a_second() {
  change_in_one_second && [[ $("$QUORUMFS" restore --dry-run --at "$busy" "$a/conf" 2>&1) == *"start of that second"* ]]
}
within 60 asks_about_a_second
is $? 0 "restore asks about a second in which the tree changed"
fails_with 2 "in the future" "a future time is refused" "$QUORUMFS" diff 2999-01-01 -- "$a"
fails_with 1 "the oldest time available is" "so is a time before the store" "$QUORUMFS" restore --at 1d "$a/conf"

# ---- a compaction half-way ----
cat >"$work/compact" <<END
etcd_ctl() { etcdctl --endpoints $etcd_endpoints --dial-timeout 60s --command-timeout 60s "\$@"; }
etcd_ctl compact "\$(etcd_ctl put /other x -w json | jq .header.revision)" >/dev/null
END
plant "$a/app" && described=$(describe "$a/app") && good=$(present) && spoil "$a/app" || exit 1
unchanged=0 complete=0 wrong=
for ((lookup = 1; ; lookup += $(sized 100 20) + RANDOM % 20)); do
  spoiled=$(describe "$a/app")
  QFS_LOOKUP_AT=$lookup QFS_LOOKUP_RUNS="sh $work/compact" LD_PRELOAD=$work/stepfault.so \
    "$QUORUMFS" restore -q --at "$good" "$b/app" 2>"$work/errors"
  status=$?
  grep -q stepfault "$work/errors" || break
  if [ $status = 0 ]; then
    complete=$((complete + 1))
    [ "$(describe "$a/app")" = "$described" ] || wrong+=" $lookup"
  else
    unchanged=$((unchanged + 1))
    [ "$(describe "$a/app")" = "$spoiled" ] && grep -q "compact" "$work/errors" || wrong+=" $lookup: $(<"$work/errors")"
    rm -r "$a/app" && plant "$a/app" && described=$(describe "$a/app") || exit 1
  fi
  good=$(present) && spoil "$a/app" || exit 1
done
is "$wrong" "" "after a compaction, the rollback is complete or has changed nothing"
passes "both happen ($complete complete, $unchanged unchanged)" test $((complete * unchanged)) -gt 0

# interrupt_restore COMMAND...: rolls $a/few back, and runs COMMAND after the first file has returned, but before the
# large file is removed. Sets $status and $said.
interrupt_restore() {
  local good pid
  rm -rf "$a/few" && mkdir "$a/few" && echo old | tee "$a"/few/{1,2,3} >/dev/null && good=$(present) &&
    echo new | tee "$a"/few/{1,2,3} >/dev/null && random_bytes 2M >"$a/few/large" || exit 1
  QFS_PAUSES=1 LD_PRELOAD=$work/stepfault.so "$QUORUMFS" restore --at "$good" "$b/few" &>"$work/said" &
  pid=$!
  within 120 resume_until grep -q old "$a/few/1" && "$@"
  within 120 resume_until has_ended "$pid" || kill -KILL "$pid"
  wait "$pid"
  status=$? said=$(<"$work/said")
}
resume_until() { "$@" || { kill -CONT "$pid" && false; }; }
interrupt_restore sh "$work/compact"
is "$status $(grep -c 'To undo this' <<<"$said")" "0 0" "restore does not offer an undo that was compacted"
has "$said" "quorumfs undelete --list $b/few" "it points to the trash instead"
"$QUORUMFS" restore -q --at previous "$b/few/1"
is "$? $(cat "$a/few/1")" "0 new" "which has the replaced file"
shrink_trash() {
  "$QUORUMFS" config -q "$b" history_size=1M && within 60 host_shows b '.history_size_bytes == 1048576'
}
history_size=$(host_status b .history_size_bytes)
interrupt_restore shrink_trash
has "$status $said" "1 quorumfs: restore: the trash ran out of space" "restore reports a file that the trash refuses"
"$QUORUMFS" config -q "$b" "history_size=$history_size" || exit 1

next_second && next_second || exit 1
for command in "diff $quiet --" "restore --at $quiet" "restore --at $bad"; do
  # shellcheck disable=SC2086 # The command has several words.
  error=$("$QUORUMFS" $command "$a/conf" 2>&1)
  has "$? ${error##*, as in: }" "1 quorumfs config $a compact=" "${command%% *} names the setting if it comes too late"
done
oldest=$(sed -n 's/.*the oldest time available is \([^;]*\);.*/\1/p' <<<"$error")
passes "the oldest time that it names works" "$QUORUMFS" diff "$oldest" -- "$a/conf"
fails_with 1 "has compacted" "the second before does not" \
  "$QUORUMFS" diff "$(date -u -d "$oldest - 1 second" +%FT%TZ)" -- "$a/conf"

# ---- a store with several pages of names ----
put_keys() { jq -nc --arg value "$1" "$2"' | {key: "\(.)", $value}' | "$QUORUMFS" import -q "$a/wide"; } # VALUE NAMES
put_keys old 'range(1000; 3100)' && good=$(present) && put_keys new 'range(1001; 3200; 700), 999, 3100' &&
  rm "$a"/wide/{1990..2010} || exit 1
is "$(output "$b" diff "$good" -- "$b" | xargs)" "$(echo "changed wide/"{1001,1701} "removed wide/"{1990..2010} \
  "changed wide/2401" "added wide/"{3100,3101,999})" "diff compares all pages"
"$QUORUMFS" restore -q --at "$good" "$b/wide"
is "$? $("$QUORUMFS" get --json --recursive "$a/wide" | grep -c '"value":"old"') $(find "$a/wide" -type f | wc -l)" \
  "0 2100 2100" "restore rolls a large tree back"
unmount_host b

# ---- the old data of a large file is gone ----
# The host b is mounted afterwards, so that it has nothing in its cache.
"$QUORUMFS" config -q "$a" history=0 && within 60 host_shows a '.history_s == 0' || exit 1
mkdir "$a/data" && random_bytes 200K >"$a/data/large" && good=$(present) && rm "$a/data/large" &&
  "$QUORUMFS" gc "$a" >/dev/null && mount_host b || exit 1
for option in --dry-run --quiet; do
  fails_with 1 "the old data of a large file" "restore $option refuses a file whose data is gone" \
    "$QUORUMFS" restore "$option" --at "$good" "$b/data"
done
unmount_host b
unmount_host a
finish
