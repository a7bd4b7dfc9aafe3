#!/usr/bin/env bash
# Goal: in a busy store, `undelete DIR` undoes everyday accidents exactly, at once or with one of the commands that it
# offers. If it asks, it has changed nothing.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/choose.sh"
request_timeout_ms=30000
mount_store || exit 1
cd "$mnt" || exit 1
quorumfs() { "$QUORUMFS" "$@"; }
describe() {
  find "$1" -name beat -prune -o -printf '%p %y %m\n' -type f -size +0 -exec cksum {} + 2>/dev/null | LC_ALL=C sort
}
heartbeat() { echo "$2" >"$mnt/new" && mv "$mnt/new" "$1"; }
temporary() { echo temporary >"$1" && rm "$1"; }
mkdir -p elsewhere large/{a,z}
touch large/z/beat # It outlives its successors, so the trash keeps it.
count=0
while [ ! -e "$work/stop" ]; do
  echo >elsewhere/new && mv elsewhere/{new,beat} && temporary "elsewhere/$((++count))" && sleep 0.1
done &
noise=$!

# recover DIRECTORY: runs undelete and, if that asks, the offered command for the largest removal.
recover() {
  local damaged
  damaged=$(describe "$1")
  quorumfs undelete --json "$1" >"$work/said" 2>"$work/error" && return
  [ "$? $(jq -r .code "$work/error") $(describe "$1")" = "1 ambiguous $damaged" ] &&
    eval "$(jq -r '.choices | max_by(.deletions).command' "$work/error") --json" >"$work/said" 2>"$work/error"
}

# ---- Accidents in a directory that has its own heartbeat and temporary files ----

before_repository() { git init -q --template= "$1" && git -C "$1" add . && git -C "$1" status >/dev/null; }
by_repository() { rm -rf "$1"; }
before_git_clean() { before_repository "$1"; }
by_git_clean() { git -C "$1" clean -qfdx && git -C "$1" status >/dev/null; }
before_spool() { for job in 1 2 3 4 5 6 7; do temporary "$1/job$job"; done; }
by_spool() { rm -rf "$1"; }
by_glob() { rm "$1"/*.conf; }
by_rsync() { mkdir -p "$work/empty" && rsync -r --delete "$work/empty/" "$1"; }
by_find() { find "$1" -type f -exec rm {} \;; }
by_xargs() { find "$1" -type f -print0 | xargs -0 -n 2 -P 4 rm; }
by_threads() {
  python3 -c 'import concurrent.futures, glob, os, sys
list(concurrent.futures.ThreadPoolExecutor(4).map(os.unlink, glob.glob(sys.argv[1] + "/**/*.conf", recursive=True)))' \
    "$1"
}
by_two_steps() { rm -r "${1:?}"/* && sleep 2.1 && rm -r "$1"; } # The pause ends the first removal.
by_service() { rm -r "$1" && mkdir "$1"; }
for accident in repository git_clean spool glob rsync find xargs threads two_steps service; do
  mkdir -p $accident/{sub,empty} && for name in .env a.conf data sub/b.conf; do echo $name >$accident/$name; done
  for i in 1 2; do heartbeat $accident/beat $i && temporary $accident/before$i; done
  ! declare -F before_$accident >/dev/null || before_$accident $accident
  for name in {c,d,sub/e,sub/f}.conf; do echo "$name" >"$accident/$name"; done
  expected=$(describe $accident)
  # The deletions of several processes count as one removal only if the files are older than the pauses.
  case $accident in find | xargs) sleep 2 ;; esac
  by_$accident $accident
  [ ! -d $accident ] || for i in 3 4 5; do heartbeat $accident/beat $i && temporary $accident/after$i; done
  recover $accident
  status=$?
  # These accidents delete the heartbeat, whose name is then taken again.
  case $accident in rsync | find | xargs | service) wanted=1 ;; *) wanted=0 ;; esac
  is "$status $(grep -c "/beat: another file" "$work/error") $(describe $accident)" "$wanted $wanted $expected" \
    "the accident $accident is undone"
done
eval "$(grep -o 'quorumfs restore --at [^"]*' "$work/error") -q"
is "$? $(cat service/beat)" "0 2" "a file whose name is taken again gives status 1, and the command that restores it"

# ---- When it asks ----

mkdir demo && echo blue >demo/colour && rm -rf demo && quorumfs undelete -q demo
is "$? $(cat demo/colour)" "0 blue" "a single removal is undone at once, however busy the rest of the store is"
mkdir "two ways" "$work/in to" && touch "two ways"/{first,second} && rm "two ways/first" && rm "two ways/second" &&
  temporary "two ways/lock"
quorumfs undelete "two ways" --into "$work/in to" 2>"$work/error"
is "$? $(ls "$work/in to")" "1 " "the deletions of several processes are not joined unasked"
eval "$(grep -A 1 'deleted .: first' "$work/error" | tail -n 1) -q"
is "$? $(ls -m "$work/in to/two ways")" "0 first, second" "the printed command is quoted, and repeats --into"
mkdir edited && echo 1 >edited/f && sed -i s/1/2/ edited/f && mv edited/{f,g} && rm -r edited &&
  quorumfs undelete -q edited
is "$? $(ls edited)" "0 g" "a file that was renamed over raises no question"
mkdir twice && echo old | tee twice/{a,f} >/dev/null
python3 -c 'import os, pathlib, shutil
os.remove("twice/f"); pathlib.Path("twice/f").write_text("new"); shutil.rmtree("twice")'
undelete_choosing last twice
is "$? $(cat twice/f)" "0 new" "the second file of a name is offered if one process deleted both"
mkdir again && echo precious >again/f && rm -r again && mkdir again && echo stale >again/f && rm -r again
asks "choose a moment" "a second removal does not hide the first" quorumfs undelete again
undelete_choosing first again
is "$? $(cat again/f)" "0 precious" "the removals are offered in the order of time"
mkdir reset && echo precious >reset/conf && rm -r reset && mkdir reset && echo default >reset/conf
temporary reset/lock
asks "deleted 1: conf" "a removal is offered although all its names are in use again" quorumfs undelete reset
mkdir swapped next && echo old | tee swapped/{index,old} >/dev/null && echo new | tee next/{index,new} >/dev/null
rm -r swapped && mv next swapped && rm -r swapped && undelete_choosing first swapped
is "$? $(grep -r . swapped | sort | xargs)" "0 swapped/index:old swapped/old:old" \
  "a returning directory brings no file of the one that replaced it"

by_tree() { rm -r tree && mv staged tree && undelete_offered tree "$@"; }
by_files() { rm files/* && mv staged/* files && quorumfs undelete -q files "$@"; }
for swap in tree files; do
  mkdir $swap staged && echo old | tee $swap/{a,upload,z} >/dev/null && touch staged/{a,z} && expected=$(describe $swap)
  by_$swap --into "$work/in to"
  is "$? $(cd "$work/in to" && describe $swap)" "0 $expected" "a removal is copied whole after the new $swap moved in"
done

# ---- A long removal, during which state files are replaced more often than the trash keeps versions ----

files=$(scaled 10000)
(cd large/a && seq "$files" | xargs touch)
expected=$(describe large)
python3 -c 'import os
for count, name in enumerate(os.listdir("large/a")):
    os.unlink(f"large/a/{name}")
    if count % 100 == 0:
        os.system("touch large/z/new && mv large/z/new large/z/beat")
os.unlink("large/z/beat")
for name in "large/a", "large/z", "large":
    os.rmdir(name)'
recover large
is "$? $(describe large | cksum) $(ls large/z)" "0 $(cksum <<<"$expected") beat" \
  "a removal of $files files is undone with its state file"

touch "$work/stop" && wait $noise
cd / && unmount_store
finish
