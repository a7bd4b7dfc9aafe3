#!/usr/bin/env bash
# Goal: a reloader on `watch --batch` always ends with the last value, and no command outlives its watch.
# shellcheck disable=SC2016 # The shell that watch starts expands the variables.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
request_timeout_ms=30000
mount_store noatime && mount_witness || exit 1
writer=$mnt
! is_over_etcd || writer=$work/witness
ln -s "$mnt" "$work/kv"
export HOME=$work
cd "$work" || exit 1

start() { # KEY DURATION COMMAND
  rm -f loaded
  # The tests may run under nohup.
  env --default-signal=HUP quorumfs watch "$mnt/$1" --batch "$2" --exec "$3" 2>errors &
  watcher=$!
}
stop() { kill "$watcher" && wait "$watcher"; }
loads() { within 60 grep -qsx "$1" loaded; }

fails_with 2 "cannot be combined" "--batch excludes --since" quorumfs watch "$mnt" --batch 1s --since now
fails_with 2 "cannot be combined" "--batch excludes --debounce" quorumfs watch "$mnt" --batch 1s --debounce 1s
fails_with 2 "--batch soon" "--batch needs a duration" quorumfs watch "$mnt" --batch soon
is "$(quorumfs watch "$mnt/absent" --batch 1d -n 1 | cut -d' ' -f2-)" "0 batch absent" "the first batch comes at once"
has "$(quorumfs watch "$mnt/absent" --batch 1d -n 1 --json)" '"change":"batch","key":"absent"' "a batch in JSON"
is "$(quorumfs watch "$mnt/a" --batch 1d -n 1 --exec 'echo $QUORUMFS_CHANGE $QUORUMFS_PATH')" "batch $mnt/a" \
  "the command's environment"
fails_with 1 "the command failed" "the last run gives the exit status" \
  quorumfs watch "$mnt" --batch 1d -n 1 --exec false

printf '#!/bin/sh\ngrep -v invalid ~/kv/nginx/main >next && mv next loaded\n' >bin/nginx && chmod +x bin/nginx
mkdir "$writer/nginx" new && echo 0 >"$writer/nginx/main"
quorumfs watch ~/kv/nginx --batch 500ms --exclude .git --exclude '.*.sw?' --exec 'nginx -s reload' 2>errors &
watcher=$!
passes "a reloader loads at the start" loads 0
for i in $(seq "$(scaled 100)"); do
  vim -u NONE -i NONE -N -es -c 'set backupskip= backupcopy=no' -c "s/.*/$i/" -c wq "$writer/nginx/main"
done
passes "it loads the last of many saves in vim" loads "$i"
echo invalid >"$writer/nginx/main"
passes "it reports an invalid file" within 60 grep -q "the command failed" errors
touch new/{1..50} && echo synced >new/main && rsync -a new/ "$writer/nginx"
passes "it goes on, and loads an rsync" loads synced
stop

# ---- retries ----
rm -f loaded runs && echo first >"$writer/retried"
quorumfs watch "$mnt/retried" --batch 1ms -n 2 --exec 'date +%s%3N >>runs; [ -e fixed ] && cat $QUORUMFS_PATH >loaded' \
  2>errors &
watcher=$!
within 60 sh -c '[ "$(wc -l <runs)" -ge 3 ]' && touch fixed
passes "a failed run is retried without a change, beyond --count" loads first
mapfile -t runs <runs
passes "the retries wait for one second and then for two" \
  test $((runs[1] - runs[0] >= 1000 && runs[2] - runs[1] >= 2000)) = 1
rm fixed runs && "$QUORUMFS" put -q "$writer/retried" second
wait "$watcher"
is "$? $(wc -l <runs)" "1 1" "the last run of --count is not retried"

# ---- --exclude ----
fails_with 2 "without '/'" "--exclude takes one name" quorumfs watch "$mnt" --exclude a/b
mkdir -p "$mnt/.git/tree/.git" "$mnt/.git/tree/sub"
quorumfs watch "$mnt/.git/tree" --since now --exclude .git --exclude '*.sw?' -n 4 >events &
within 60 test -s events
(cd "$mnt/.git/tree" && mkdir .git/a sub/.f.swp && mv .git/a .git/b && mkdir .github && mv .git/b c && mv c sub/d.swo &&
  rmdir sub/d.swo && mkdir end)
wait $!
is "$(tail -n +2 events | cut -d' ' -f4- | sed 's,\.git/tree/,,g' | xargs)" \
  "mkdir .github rename .git/b c rename c sub/d.swo mkdir end" \
  "--exclude ignores single names below the path, and a rename only if both paths are excluded"

# ---- standard output and signals ----
rm -f loaded && echo before >"$writer/logout"
python3 - "$mnt/logout" >watcher <<'END'
import pty, subprocess, sys
terminal = pty.openpty()[1]
command = ["quorumfs", "watch", sys.argv[1], "--batch=1ms", "--exec", "echo && cat $QUORUMFS_PATH >loaded"]
print(subprocess.Popen(command, stdout=terminal, stderr=terminal).pid)
END
loads before && sleep 0.5 && echo after >"$writer/logout"
passes "a closed terminal does not end a watch with --exec" loads after
kill "$(cat watcher)"
quorumfs watch "$mnt/logout" --exec true 2>errors | true
is "${PIPESTATUS[0]} $(grep -c "output was closed" errors)" "1 1" "a closed pipe ends it with an error"
is "$(env --ignore-signal=HUP,INT,TERM quorumfs watch "$mnt" --batch 1d -n 1 \
  --exec 'for s in HUP INT TERM; do kill -$s $$ $PPID; done; echo alive')" alive "ignored signals stay ignored"
if is_root; then
  rm -f loaded
  unshare -pf --mount-proc quorumfs watch "$mnt/logout" --batch 1d --exec 'echo run >loaded' &
  loads run && within 60 not pgrep -P "$(pgrep -P $!)" && kill "$(pgrep -P $!)"
  within 60 dead $! && wait $!
  is $? 143 "a watch ends at SIGTERM as process 1"
fi

missed=0
for i in $(seq "$(scaled 50)"); do
  start raced 1ms 'cat $QUORUMFS_PATH >loaded'
  sleep "0.0$((i % 3))$((i % 10))"
  echo "$i" >"$writer/raced"
  loads "$i" || missed=$i
  stop
done
is "$missed" 0 "a start that races a write ends with its value"

mkdir -p "$writer"/top/{a,b} && echo a >"$writer/top/a/f" && echo b >"$writer/top/b/f" && ln -s a "$writer/top/current"
start top/current/f 1ms 'cat $QUORUMFS_PATH >loaded || echo none >loaded'
loads a && ln -sfn b "$writer/top/current"
passes "a switched link causes a batch" loads b
echo c >"$writer/top/b/f"
passes "so does a change of its new target" loads c
mv "$writer/top" "$writer/away"
passes "so does a renamed parent" loads none
mv "$writer/away" "$writer/top" && loads c && rm -r "$writer/top"
passes "so does a removal" loads none
stop

# More unrelated events than fit into one read precede the removal, so the watch resolves its path too early.
deep=$mnt/$(printf '%0250d/' {1..12})
mkdir -p "$deep" "$mnt/target"
for option in --batch=1ms --since=now; do
  rm -f loaded resumed && echo old >"$mnt/target/f" && ln -s target "$mnt/link"
  quorumfs watch "$mnt/link/f" "$option" \
    --exec 'cat ~/kv/link/f >loaded || echo none >loaded; echo; until [ -e resumed ]; do sleep 0.1; done' \
    >"started$option" 2>errors &
  watcher=$!
  within 60 test -s "started$option" && { [ -e loaded ] || chmod 600 "$mnt/target/f"; } && loads old &&
    touch "$deep/$option"{1..30} && rm "$mnt/link" && touch resumed
  passes "a watch with $option that has fallen behind notices the removal of a link" loads none
  stop
done

start nginx 200ms 'ls $QUORUMFS_PATH | wc -l >>loaded; until [ -e go ]; do sleep 0.1; done'
loads 51 && rm "$writer"/nginx/{1..50} && ls "$mnt/nginx" >/dev/null && touch go && loads 1
is "$(paste -s loaded)" $'51\t1' "50 changes during a run cause one more run"
deadline=$((SECONDS + 60))
until grep -qx 2 loaded || ((SECONDS > deadline)); do echo x >"$writer/nginx/steady"; done
passes "a steady writer does not starve the command" grep -qx 2 loaded
stop

for signal in TERM HUP; do
  start nginx 1ms \
    '(trap "sleep 1; echo ended >loaded; exit" TERM HUP; echo runs >loaded; while :; do sleep 0.1; done) & wait'
  loads runs && kill "-$signal" "$watcher"
  wait "$watcher" 2>/dev/null
  is "$(kill -l $?) $(cat loaded)" "$signal ended" \
    "SIG$signal reaches the whole process group, and the watch waits for it"
done
has "$(echo yes | timeout 60 script -qec \
  "quorumfs watch '$mnt' --batch 1s -n 1 --exec 'read -r a </dev/tty; echo got \$a'" /dev/null)" \
  "got yes" "a command can prompt at the terminal"

start nginx 1d 'echo run >>loaded'
loads run && echo last >"$mnt/nginx/main" && sleep 0.5
kill_daemon
wait "$watcher"
is "$? $(cat loaded)" "1 run" "a pending batch does not run after the daemon has died"

mount_store noatime || exit 1
start nginx 1ms 'echo run >>loaded; until [ -e detached ]; do sleep 0.1; done'
loads run && echo last >"$mnt/nginx/main" && fusermount3 -uz "$mnt" && touch detached
wait "$watcher"
is "$? $(cat loaded)" "1 run" "nor after a lazy unmount"

reap "$daemon"
mount_store noatime || exit 1
start nginx 1ms 'echo run >>loaded'
loads run && exec 7<"$mnt" && fusermount3 -uz "$mnt"
passes "an idle watch ends when its mount is detached, so that it can start again on the next" within 60 dead "$watcher"
wait "$watcher"
is $? 1 "its status says so"
exec 7<&-
finish
