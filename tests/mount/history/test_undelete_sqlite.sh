#!/usr/bin/env bash
# Goal: after `undelete`, an SQLite database has all committed rows and no others. A journal, write-ahead log or index
# of that log returns only with the version of the database to which it belongs, or if it is named.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
lib=$(dirname "$QUORUMFS")/tests/lib
mount_store snapshot_interval=1h || exit 1
undelete() { "$QUORUMFS" undelete "$@" >"$work/said"; }
names() { (cd "$1" && find . -mindepth 1 -printf '%P\n' | LC_ALL=C sort | xargs); }

# sql DATABASE STATEMENT...: prints the rows. The statement "kill" ends the process as a crash would, and "unlink"
# deletes the database.
sql() {
  python3 -c 'import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for statement in sys.argv[2:]:
    if statement == "kill":
        os._exit(0)
    if statement == "unlink":
        os.unlink(sys.argv[1])
        continue
    for row in db.execute(statement):
        print(*row)
db.close()' "$@"
}
rows() { sql "$1" 'pragma integrity_check' 'select count(*), sum(n) from t' 2>&1 | xargs; }
committed="ok 40 40"
# create DIRECTORY JOURNAL_MODE [STATEMENT...]: commits 40 rows to DIRECTORY/db, and then runs the statements.
create() {
  mkdir -p "$1" && sql "$1/db" "pragma journal_mode=$2" 'create table t(n, padding)' \
    'with recursive c(i) as (values(1) union all select i + 1 from c where i < 40)
      insert into t select 1, zeroblob(3000) from c' \
    "${@:3}" >/dev/null
}
# The small cache makes SQLite write uncommitted pages.
crash() { create "$1" "$2" 'pragma cache_size=2' begin 'update t set n = 2, padding = randomblob(3000)' kill; }

# ---- A journal whose deletion was a commit ----

create "$mnt/clean" delete && rm -r "$mnt/clean" && undelete "$mnt/clean"
is "$? $(names "$mnt/clean")" "0 db" "the journal of a committed transaction stays in the trash"
is "$(rows "$mnt/clean/db")" "$committed" "so the commit stays too"
read -ra advice < <(sed -n 's/^skipped .*db-journal; .*run: quorumfs undelete //p' "$work/said")
undelete "${advice[@]}"
is "$? $(names "$mnt/clean")" "0 db db-journal" "it is listed with a command that restores it"
rm "$mnt/clean/db-journal" && undelete "$mnt/clean/db-journal"
is "$? $(names "$mnt/clean")" "0 db db-journal" "a named sidecar returns"
rm "$mnt/clean/db-journal"

# ---- A database that was killed in a transaction ----

for mode in delete wal; do
  files=$([ $mode = wal ] && echo "db db-shm db-wal" || echo "db db-journal")
  for path in "" db; do
    d=$mnt/killed-$mode-$path
    crash "$d" $mode && rm -r "$d" && undelete "$d/$path"
    is "$? $(names "$d")" "0 $files" "$mode: the sidecars of a killed database return with '${path:-its directory}'"
    is "$(rows "$d/db")" "$committed" "$mode: it has exactly the committed rows"
  done

  d=$mnt/listed-$mode
  crash "$d" $mode && rm "$d"/* && read -ra paths <<<"${files//db/$d/db}"
  mkdir -p "$work/$mode"/{empty,taken/"${d##*/}"} && create "$work/$mode/taken/${d##*/}" $mode
  undelete --all --into "$work/$mode/empty" "$d"
  is "$? $(rows "$work/$mode/empty/${d##*/}/db")" "0 $committed" "$mode: --all --into copies them too"
  undelete --into "$work/$mode/taken" "$d" 2>/dev/null
  is "$(names "$work/$mode/taken/${d##*/}")" db "$mode: but not next to another database"
  passes "$mode: the database and its sidecars can all be named" undelete "${paths[@]}"

  d=$mnt/recreated-$mode
  crash "$d" $mode && touch "$d/other" && rm "$d"/* && create "$d" $mode && undelete "$d" 2>/dev/null
  is "$? $(names "$d")" "1 db other" "$mode: no sidecar returns to a database that was created again"

  # Each change fails in turn. The copies are made one after the other, so the fault is deterministic.
  d=$mnt/failing-$mode
  crash "$d" $mode && rm "$d"/*
  for ((step = 1; step < 100; step++)); do
    mkdir "$work/$mode/$step"
    LD_PRELOAD=$lib/stepfault.so QFS_FAULT_AT=$step "$QUORUMFS" undelete \
      --into "$work/$mode/$step" "$d/db" &>"$work/said"
    grep -q stepfault "$work/said" || break
    [ ! -e "$work/$mode/$step/db" ] || [ "$(names "$work/$mode/$step")" = "$files" ] || echo "$step"
  done >"$work/incomplete"
  is "$((step > 2 && step < 100)) $(cat "$work/incomplete")" "1 " \
    "$mode: the database never appears without its sidecars"
done

# ---- Every source keeps the files of a database together ----

snapshot() { mkdir "$mnt/.quorumfs/snapshots/$1"; }
newest_entry() { "$QUORUMFS" log "$1" | grep -o 'trash-[0-9-]*' | head -n 1; }
restore() { "$QUORUMFS" restore "$@" >"$work/said"; }
for mode in delete wal; do
  d=$mnt/foreign-$mode
  # The second database commits without journals, which would push the first one's out of the trash.
  crash "$d" $mode && rm "$d"/* && create "$d" "${mode/delete/memory}" 'delete from t' "pragma journal_mode=$mode" \
    begin 'insert into t values (5, 5)' kill && rm "$d/db"
  before=$(names "$d")
  fails_with 1 "from another time" "$mode: a database does not return next to the sidecar of another" \
    undelete --at "$(entry_of 2 "$d/db")" "$d/db"
  is "$(names "$d")" "$before" "$mode: nothing is added"

  d=$mnt/stayed-$mode
  crash "$d" $mode && rm "$d/db" && mkdir "$work/$mode/stayed" && undelete --into "$work/$mode/stayed" "$d/db"
  is "$? $(rows "$work/$mode/stayed/db")" "0 $committed" "$mode: --into copies a sidecar that was not deleted"
  undelete "$d/db"
  is "$? $(rows "$d/db")" "0 $committed" "$mode: the database returns next to that sidecar"

  d=$mnt/source-$mode
  crash "$d" $mode && rm "$d"/* && restore --at "$(newest_entry "$d/db")" "$d/db"
  is "$? $(rows "$d/db")" "0 $committed" "$mode: restore of a trash entry brings the sidecars"
  is_over_etcd && continue
  d=$mnt/snapshot-$mode
  crash "$d" $mode && snapshot $mode && rm "$d"/*
  for way in "restore --at $mode $d/db" "undelete --at $mode $d/db" \
    "undelete --at $mode $d" "undelete --at $mode $d/db $d/db-${mode/delete/journal}"; do
    $way
    is "$? $(rows "$d/db")" "0 $committed" "$mode: ${way//$mnt/} brings the sidecars"
    rm -f "$d"/*
  done
  create "$d" $mode 'update t set n = 3' && undelete --at $mode "$d" 2>/dev/null
  is "$(names "$d") $(grep -c "could damage.*--at $mode $d/db-[jw]" "$work/said")" "db 1" \
    "$mode: the sidecar in a snapshot is skipped if the database exists"
  fails_with 1 "restore its directory" "$mode: restore does not replace a database without its sidecar" \
    restore --at $mode "$d/db"
  snapshot clean-$mode && sql "$d/db" 'update t set n = 4' begin 'update t set n = 5' kill
  fails_with 1 "restore its directory" "$mode: nor under a later sidecar" restore --at clean-$mode "$d/db"
  rm "$d/db"
  fails_with 1 "from another time" "$mode: nor does undelete --at" undelete --at clean-$mode "$d"
  restore --at $mode "$d"
  is "$? $(rows "$d/db")" "0 $committed" "$mode: the whole directory can be restored"
  rmdir "$mnt/.quorumfs/snapshots/"*
done

# ---- Doubts ----

create "$mnt/restarted" wal kill && rm -r "$mnt/restarted" && create "$mnt/restarted" wal 'delete from t' kill
undelete_choosing first "$mnt/restarted" 2>"$work/errors"
is "$? $(grep -c "/db: another file" "$work/errors")" "1 1" "a new database with only another log is another file"

mkdir "$work/running" && create "$mnt/running" wal unlink 'insert into t values (1, 1)' kill
undelete "$mnt/running/db" 2>"$work/errors"
is "$? $(names "$mnt/running")" "1 db-shm db-wal" "a database does not return next to a log that has changed since"
has "$(cat "$work/errors")" "leave it where it is, and use --into" "the advice keeps that log"
undelete --into "$work/running" "$mnt/running/db" 2>"$work/errors"
is "$? $(grep -c "db-wal: .*may not match" "$work/errors")" "1 1" "--into states the doubt"
is "$(rows "$work/running/db")" "ok 41 41" "and copies the log with all commits"
crash "$mnt/tidied" delete && rm "$mnt/tidied/db-journal" && rm -r "$mnt/tidied" && undelete "$mnt/tidied"
is "$? $(grep -c "^skipped.*db-journal" "$work/said")" "0 1" \
  "a journal that another process deleted first counts as a commit"
crash "$mnt/hot" delete # It is removed after the pause below.

# ---- A database that was written after its log was deleted ----

create "$mnt/written" wal && create "$work/backup" wal 'delete from t where rowid > 10'
touch -d yesterday "$work/backup/db" && cp -p "$work/backup/db" "$mnt/written/db" && rm -r "$mnt/written"
undelete --json "$mnt/written"
is "$? $(names "$mnt/written") $(rows "$mnt/written/db")" "0 db ok 10 10" \
  "an older log does not return, whatever the mtime is"
is "$(jq -r '.sidecars[]' "$work/said" | sed 's|.*/||' | xargs)" "db-journal db-shm db-wal" \
  "--json lists the skipped sidecars"

# ---- Files that only have such names ----

mkdir -p "$mnt/text/db-shm" && echo "this is no database at all" | tee "$mnt"/text/{db,db-journal,lone-wal} >/dev/null
rm "$mnt/text/db-journal" && rm -r "$mnt/text" && undelete_choosing first "$mnt/text"
is "$? $(names "$mnt/text")" "0 db db-journal db-shm lone-wal" "without SQLite's header, the names mean nothing"

# ---- Removals at different times ----

create "$mnt/busy" delete && touch "$mnt/busy/logo" && rm "$mnt/busy/logo"
crash "$mnt/late" delete && rm "$mnt/late/db"
create "$mnt/early" wal && touch "$mnt/early/logo"
if is_over_etcd; then
  sleep 11 # The store's clock is not this host's.
else
  unmount_store && printf '%-31d\n' 11 >"$work/clock"
  QFS_CLOCK=$work/clock LD_PRELOAD=$lib/clockjump.so mount_store snapshot_interval=1h || exit 1
fi
sql "$mnt/busy/db" 'update t set n = 2' && undelete "$mnt/busy"
is "$? $(names "$mnt/busy")" "0 db logo" "a removal that consists only of a commit is passed over"
rm "$mnt/late/db-journal" && undelete "$mnt/late"
is "$? $(rows "$mnt/late/db")" "0 $committed" "a hot journal returns even if it was deleted much later"
rm -r "$mnt/early" && mkdir "$work/early" && undelete --all --into "$work/early" "$mnt/early"
is "$? $(names "$work/early/early")" "0 db logo" "--all leaves out the sidecars of earlier removals"
rm "$mnt"/hot/db{-journal,}
fails_with 1 "database may be incomplete" "a hot journal that was deleted before its database is a doubt" \
  undelete "$mnt/hot"
undelete "$mnt/hot/db-journal"
is "$(rows "$mnt/hot/db")" "$committed" "naming that journal completes the database"
unmount_store
finish
