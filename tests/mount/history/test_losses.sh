#!/usr/bin/env bash
# Goal: `undelete` exits with 0 only if its result is complete and exact. What the trash has lost is reported after the
# tombstones are gone, also once ranges have replaced the names. `previous` never stands for an older value.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
overwrite_wait=60s
mount_later() { # SECONDS: mounts the store with a clock that is ahead, in place of a pause.
  printf '%-31d\n' "$1" >"$work/clock"
  QFS_CLOCK=$work/clock LD_PRELOAD=$(dirname "$QUORUMFS")/tests/lib/clockjump.so mount_store snapshot_interval=1h
}
mount_later 0 || exit 1
undelete() { "$QUORUMFS" undelete "$@" >"$work/said"; }
names() { (cd "$1" && find . -mindepth 1 -printf '%P\n' | LC_ALL=C sort | xargs); }
count_entries() { "$QUORUMFS" undelete --list --json "$1" | jq '.entries | length'; }
has_entries() { [ "$(count_entries "$2")" = "$1" ]; }
collect() { within 60 is_durable && "$QUORUMFS" gc "$mnt" >/dev/null 2>&1; }
mkdir "$work/into"

# --- what is printed ---
mkdir -p "$mnt/t/sub" && touch "$mnt"/t/{a,b,c,sub/d} && rm -r "$mnt"/t/* && touch "$mnt"/t/{a,b} && undelete "$mnt/t"
is "$(head -n -1 "$work/said")" "skipped (already exists): $mnt/t/a
skipped (already exists): $mnt/t/b
added    $mnt/t/c
added    $mnt/t/sub/
added    $mnt/t/sub/d" "undelete lists what it has restored, and what exists again"
rm "$mnt/t/c"
is "$("$QUORUMFS" undelete --json "$mnt/t/c" | jq -r '.added[]')" "$mnt/t/c" "--json lists it too"

# --- values that were not kept ---
python3 -c 'import sys, time
for value in range(1, 10):
    with open(sys.argv[1], "w") as file: file.write(str(value))
    time.sleep(0.02)' "$mnt/busy"
undelete --into "$work/into" "$mnt/busy" 2>"$work/errors"
passes "--into copies the previous value of a busy key, or asks" \
  grep -qE '^0 8$|^1 .*choose a version' <<<"$? $(cat "$work/into/busy" "$work/errors" 2>/dev/null | grep -v using)"
echo good >"$mnt/edited" && mv "$mnt/edited" "$mnt/edited~" && echo bad >"$mnt/edited" && rm "$mnt/edited~"
fails_with 1 "edited~" "the error mentions the backup that an editor has deleted" \
  undelete --into "$work/into" "$mnt/edited"

# --- hard links ---
mkdir "$mnt/links" && echo old >"$mnt/links/a"
for name in b c d e f g; do ln "$mnt/links/a" "$mnt/links/$name"; done
rm "$mnt"/links/{a,b} && echo new >>"$mnt/links/c" && rm "$mnt"/links/{c,d} && chmod 600 "$mnt/links/e" &&
  rm -r "$mnt/links"
collect && undelete_choosing first "$mnt/links"
is "$? $(cd "$mnt/links" && stat -c %s:%h -- * | xargs) $(stat -c %a "$mnt/links/e")" \
  "0 4:2 4:2 8:2 8:2 8:3 8:3 8:3 600" "each name returns as it was deleted, linked only to the same version"

# --- a tree whose name is used again ---
mkdir -p "$mnt/reused/d" && touch "$mnt/reused/"{x,d/f} && rm -r "$mnt/reused/d" && touch "$mnt/reused/d" &&
  rm -r "$mnt/reused"
undelete_choosing first "$mnt/reused"
is "$? $(names "$mnt/reused")" "0 d d/f x" "a later file does not hide a tree"
touch "$mnt/grown" && rm "$mnt/grown" && mkdir "$mnt/grown" && touch "$mnt/grown/f" && rm "$mnt/grown/f" &&
  undelete_latest "$mnt/grown"
is "$? $(names "$mnt/grown")" "0 f" "an earlier file does not hide the files of a directory"
mkdir -p "$mnt/tree/sub" && touch "$mnt/tree/sub/f" && rm -r "$mnt/tree"
# The shortest-lived directory is displaced, so the later ones must outlive the first.
for _ in 1 2 3; do mkdir -p "$mnt/tree/sub" && sleep 1 && rm -r "$mnt/tree"; done
within 120 has_entries 6 "$mnt/tree"
fails_with 1 "tree: an earlier file or tree" "a tree that later directories have displaced is named" \
  undelete_choosing 'max_by(.lost)' "$mnt/tree"

# --- a file whose name is used again after the removal ---
mkdir "$mnt/leased" && echo permanent | tee "$mnt/leased/a" >"$mnt/leased/b" && rm "$mnt"/leased/{b,a}
"$QUORUMFS" put -q --ttl 1h "$mnt/leased/a" lease && rm "$mnt/leased/a" && undelete_offered "$mnt/leased"
is "$? $(cat "$mnt"/leased/{a,b} | xargs)" "0 permanent permanent" "a key that expires does not hide an earlier file"
mkdir "$mnt/renewed" && echo permanent | tee "$mnt/renewed/a" >"$mnt/renewed/b" && rm "$mnt"/renewed/{a,b}
for _ in 1 2 3 4; do "$QUORUMFS" put -q --ttl 1h "$mnt/renewed/a" lease && sleep 0.3 && rm "$mnt/renewed/a"; done
# The dry run waits for a sweep.
"$QUORUMFS" gc --history --dry-run "$mnt" >/dev/null && undelete_offered "$mnt/renewed"
is "$? $(cat "$mnt"/renewed/{a,b} | xargs)" "0 permanent permanent" "nor do many such keys displace it"

# --- a file that later ones of its name displace ---
mkdir "$mnt/displaced" && echo first | tee "$mnt/displaced/a" >"$mnt/displaced/b" && rm "$mnt"/displaced/{a,b}
# The shortest-lived file is displaced, so the later ones must outlive the first.
for _ in 1 2 3; do echo later >"$mnt/displaced/b" && sleep 1 && rm "$mnt/displaced/b"; done
for _ in 1 2 3 4 5; do touch "$mnt/displaced/lock" && rm "$mnt/displaced/lock"; done
at=$(entry_of 1 "$mnt/displaced/a")
for when in before after; do
  undelete --at "$at" "$mnt/displaced" 2>"$work/errors"
  is "$? $(names "$mnt/displaced") $(grep -o '[a-z]*: an earlier file' "$work/errors")" "1 a b: an earlier file" \
    "a displaced file is reported $when a sweep, unlike those that were created later"
  "$QUORUMFS" gc --history --dry-run "$mnt" >/dev/null
done

# --- a removal that gc --history interrupts ---
mkdir "$mnt/halved" && touch "$mnt"/halved/{a,b} && rm "$mnt/halved/a"
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
rm "$mnt/halved/b"
fails_with 1 "no longer in the trash" "the second half of a removal does not pass for the whole" undelete "$mnt/halved"
is "$(names "$mnt/halved")" b "it returns nevertheless"

# --- while a queue fills the budget ---
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
"$QUORUMFS" config "$mnt" history_size="$(is_over_etcd && echo 5M || echo 15M)" >/dev/null 2>&1
random_bytes 2000000 >"$work/large"
mkdir -p "$mnt"/{queue,report/sub} && echo kept | tee "$mnt"/{memo,report/a} >"$mnt/report/sub/b"
run_jobs() { for job in $(seq "$@"); do cp "$work/large" "$mnt/queue/$job" && rm "$mnt/queue/$job"; done; }
! is_over_etcd || discarded=$(status_number trash_discarded)
run_jobs 1 6 && rm "$mnt/memo" && rm -r "$mnt/report" && run_jobs 7 12
# Over etcd, nothing is discarded while the trash is being listed.
has_lost_jobs() {
  { ! is_over_etcd || [ "$(status_number trash_discarded)" -gt "$1" ]; } &&
    [ "$(count_entries "$mnt/queue")" -lt 12 ]
}
passes "the trash does not keep all jobs" within 120 has_lost_jobs "${discarded:-}"
undelete "$mnt/memo" "$mnt/report"
is "$? $(cat "$mnt"/{memo,report/a,report/sub/b} | xargs)" "0 kept kept kept" "unrelated files return at once"

# --- files that were not kept, or were discarded ---
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
"$QUORUMFS" config "$mnt" history_size=30M tombstone_grace=1s >/dev/null 2>&1
mkdir "$mnt"/{refused,discarded}
for name in refused/large discarded/large over; do echo old >"$mnt/$name" && rm "$mnt/$name"; done
cp "$work/large" "$mnt/discarded/" && touch "$mnt/discarded/small" && rm -r "$mnt/discarded"
"$QUORUMFS" config "$mnt" history_size="$(is_over_etcd && echo 1M || echo 3M)" >/dev/null 2>&1
cp "$work/large" "$mnt/refused/" && touch "$mnt/refused/small" && rm -r "$mnt/refused"
cp "$work/large" "$mnt/over" && echo new >"$mnt/new" && mv "$mnt/new" "$mnt/over"
within 120 has_entries 1 "$mnt/discarded/large"
collect
# From here on, only `gc` may purge a tombstone, because `undelete` asks without one.
"$QUORUMFS" config "$mnt" tombstone_grace=1d >/dev/null 2>&1
kill_daemon
mount_later 0 || exit 1
for name in refused discarded; do
  fails_with 1 "last version is not in the trash" "an older file does not stand in for a $name one" \
    undelete "$mnt/$name/large"
  fails_with 1 "$name/large: no longer in the trash" "--all reports a $name file" \
    undelete --all --into "$work/into" "$mnt/$name"
  fails_with 1 "$name/large: no longer in the trash" "undelete reports a $name file" undelete_most "$mnt/$name"
  is "$(names "$mnt/$name") $(names "$work/into/$name")" "small small" "both restore the rest"
done
echo new >"$mnt/discarded/large" && mkdir "$work/again"
fails_with 1 "discarded/large: an earlier file" "--into reports a lost file whose name exists again" \
  undelete_latest --into "$work/again" "$mnt/discarded"
is "$(names "$work/again/discarded")" small "it does not copy an older one"
asks "choose a version" "--into asks if the file that was renamed over is lost" \
  undelete --into "$work/into" "$mnt/over"
asks "choose a version" "so does previous for a lost deletion" "$QUORUMFS" restore --at previous "$mnt/refused/large"
mkdir "$mnt/outgrown" && echo old >"$mnt/outgrown/f" && rm "$mnt/outgrown/f"
cp "$work/large" "$mnt/outgrown/f" && rm "$mnt/outgrown/f"
asks "not all were kept" "an older file does not stand in for a lost one in a directory" undelete "$mnt/outgrown"
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
fails_with 1 "large: not in the trash" "gc --history deletes the losses" undelete "$mnt/refused/large"

# --- entries that only a snapshot still holds ---
if ! is_over_etcd; then
  mkdir "$mnt/held" && echo old | tee "$mnt/held/a" >"$mnt/outdated" && mkdir "$mnt/.quorumfs/snapshots/keeper"
  # The directory stays. Its times may be stored at any moment, and the snapshot would not hold that new version.
  rm "$mnt/outdated" && echo new | tee "$mnt/held/b" >"$mnt/outdated" && rm "$mnt"/held/{a,b} "$mnt/outdated"
  "$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
  unmount_store
  mount_later 0 || exit 1
  collect
  asks "no longer in the trash" "a held entry does not pass for the last deletion" undelete "$mnt/outdated"
  asks "choose a version" "nor for the previous version" "$QUORUMFS" restore --at previous "$mnt/outdated"
  passes "the file is still missing" test ! -e "$mnt/outdated"
  eval "\"\$QUORUMFS\" $("$QUORUMFS" undelete "$mnt/outdated" 2>&1 | sed -n 's/^ *quorumfs undelete/undelete -q/p')"
  is "$? $(cat "$mnt/outdated")" "0 old" "the offered command restores that entry"
  fails_with 1 "no longer in the trash" "a held entry does not pass for the whole removal" undelete_offered "$mnt/held"
  mkdir "$mnt/fresh" && rmdir "$mnt/fresh"
  passes "a later removal is not affected" undelete "$mnt/fresh"
  rmdir "$mnt/.quorumfs/snapshots/keeper" && "$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
fi

# --- ranges; the simulator tests them over etcd, which keeps small files whatever history_size is ---
if ! is_over_etcd; then
  # flood PATTERN: creates and deletes 1,100 files that the trash refuses.
  flood() {
    python3 -c 'import os, sys
for i in range(1100):
    path = sys.argv[1] % i
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file: file.write(b"x" * 60000)
    os.unlink(path)' "$1"
  }
  reports_range() {
    "$QUORUMFS" undelete --all --into "$(mktemp -d -p "$work")" "$1" 2>&1 | grep -q "at about that time"
  }
  "$QUORUMFS" config "$mnt" history_size=150K >/dev/null 2>&1
  mkdir "$mnt"/{flooded,other} && touch "$mnt"/{flooded,other}/during "$mnt"/{flooded,other}/after
  flood "$mnt/flooded/%d" && mkdir -p "$mnt/flooded/d/sub" && rm -r "$mnt"/{flooded,other}/during "$mnt/flooded/d"
  passes "a range replaces the losses of a directory" within 120 reports_range "$mnt/flooded"
  passes "it does not affect another directory" undelete "$mnt/other"
  passes "nor a file that has an entry" undelete --into "$work/into" "$mnt/flooded/during"
  passes "nor a tree in that directory" undelete --into "$(mktemp -d -p "$work")" "$mnt/flooded/d"
  # An offer may name a loss, which the next sweep deletes because the range covers it. An entry stays.
  undelete --at "$(entry_of 1 "$mnt/flooded/during")" "$mnt/flooded" 2>"$work/errors"
  is "$? $(names "$mnt/flooded")" "1 after d d/sub during" "a removal in the range fails, and the rest of it returns"
  touch "$mnt/other/during" && flood "$mnt/many/%d/file" && rm "$mnt/other/during"
  passes "a range for the whole store replaces the losses of many directories" within 120 reports_range "$mnt/other"
  unmount_store
  mount_later 30 || exit 1
  for name in flooded other; do
    rm "$mnt/$name/after"
    passes "a later removal in the $name directory is outside the ranges" undelete_latest "$mnt/$name"
  done
fi

# --- a removal at the edge of the history period ---
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
"$QUORUMFS" config "$mnt" history_size=30M >/dev/null 2>&1
printf '%-31d\n' 90000 >"$work/tomorrow"
undelete_tomorrow() { QFS_CLOCK=$work/tomorrow LD_PRELOAD=$(dirname "$QUORUMFS")/tests/lib/clockjump.so undelete "$@"; }
mkdir "$mnt/edge" && touch "$mnt"/edge/{first,second} && rm -r "$mnt/edge" && undelete_tomorrow "$mnt/edge"
is "$? $(names "$mnt/edge")" "0 first second" "the age of a complete removal is no reason to fail"
is_over_etcd || printf '%-31d\n' 60 1<>"$work/clock"

# --- history is raised after a part of a removal has expired; the simulator tests that over etcd ---
if ! is_over_etcd; then
  mkdir "$mnt/cut" && touch "$mnt"/cut/{first,second,third} && rm "$mnt/cut/first"
  mkdir "$mnt/.quorumfs/snapshots/between" && rm "$mnt"/cut/{second,third}
  "$QUORUMFS" config "$mnt" history=1s >/dev/null 2>&1
  within 120 has_entries 2 "$mnt/cut" && "$QUORUMFS" gc --history --dry-run "$mnt" >/dev/null
  "$QUORUMFS" config "$mnt" history=1d >/dev/null 2>&1
  unmount_store
  mount_later 120 || exit 1
  passes "a single file of a partly expired removal returns" undelete "$mnt/cut/third"
  undelete "$mnt/cut" 2>"$work/errors"
  is "$? $(grep -c "no longer in the trash" "$work/errors")" "1 1" "the removal is reported although history was raised"
  is "$(names "$mnt/cut")" "second third" "the rest of it returns"
fi

unmount_store
finish
