#!/usr/bin/env bash
# Goal: a script that uses `quorumfs watch` handles every change from any host once and in order, or learns that it has
# not.
# shellcheck disable=SC2016 # The shell that watch starts expands the variables.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
options=noatime
! is_root || options+=,allow_other
mount_store "$options" && mount_witness || exit 1
writer=$mnt
! is_over_etcd || writer=$work/witness

put() { "$QUORUMFS" put -q "$writer/$1" x; }
watch() { # Runs as another user if $as_group names a supplementary group.
  local program=("$QUORUMFS")
  [ -z "${as_group-}" ] || program=(setpriv --reuid 65534 --regid 65534 --groups "$as_group" "$work/quorumfs")
  limited "$HANG_SECONDS" "${program[@]}" watch "$@"
}
# Watches DIRECTORY/d in the background and then creates DIRECTORY. The warning shows that the watch has started.
start_watch() { # DIRECTORY ARGUMENT...
  watch "$mnt/$1/d" "${@:2}" >"$work/$1.out" 2>"$work/$1.err" &
  watcher=$!
  passes "watch warns that the parent '$1' is missing" within 60 grep -qs "$1/ does not exist" "$work/$1.err"
  mkdir -m 755 "$writer/$1"
}

watch -n 1 "$mnt/mistyped" >/dev/null 2>"$work/mistyped.err" &
passes "watch remarks that its path is missing" within 60 grep -qs "mistyped does not exist yet" "$work/mistyped.err"
touch "$writer/mistyped"
wait $!

start_watch exec -n 4 --exec 'printf "%s\n" "$QUORUMFS_CHANGE|$QUORUMFS_PATH|$QUORUMFS_NEW_PATH"'
name=exec/d/$'$(exit 1); "a\n\\b\xff'
mkdir "$writer/exec/d"
put elsewhere
put "$name"
mv "$writer/$name" "$writer/exec/d/k"
rm "$writer/exec/d/k"
wait "$watcher"
is "$? $(cat "$work/exec.out")" "0 mkdir|$mnt/exec/d|
put|$mnt/$name|
rename|$mnt/$name|$mnt/exec/d/k
delete|$mnt/exec/d/k|" "--exec runs the command for each change below the path, with exact names"

start_watch failing --exec 'echo "$QUORUMFS_TIMESTAMP"; exit 7'
timestamp=$("$QUORUMFS" put --json "$writer/failing/d" x | jq -r .timestamp)
put failing/d
wait "$watcher"
is "$? $(cat "$work/failing.out")" "1 $timestamp" "a failed command ends the watch"
has "$(cat "$work/failing.err")" "failed for $mnt/failing/d" "the error names the change"
fails_with 2 "empty" "an empty command is refused" watch "$mnt" --exec ''

# ---- resuming ----

take_token() { # DIRECTORY: sets $token to that of the creation of DIRECTORY/d.
  start_watch "$1" -n 1 --since now
  mkdir -m 755 "$writer/$1/d"
  wait "$watcher"
  token=$(tail -n 1 "$work/$1.out" | cut -d ' ' -f 1)
}
take_token resume
first=$token
for i in $(seq 30); do put "resume/d/$i" && put elsewhere; done &
writing=$!
for _ in $(seq 10); do
  watch "$mnt/resume" --since "$token" -n 3 >>"$work/pieces"
  token=$(tail -n 1 "$work/pieces" | cut -d ' ' -f 1)
done
wait "$writing"
is "$(cut -d ' ' -f 4- "$work/pieces")" "$(seq -f 'put resume/d/%g' 30)" "successive watches report each change once"
tokens=$(cut -d ' ' -f 1 "$work/pieces")
is "$(watch "$mnt/resume" --since "$first" -n 30 --json | jq -r .token)" "$tokens" "--json has the same tokens"
is "$(watch "$mnt/resume" --since "$first" -n 30 --exec 'echo $QUORUMFS_TOKEN')" "$tokens" "--exec has the same tokens"
for bad in '' 5 "${token}x" 0000000000000000-0; do
  fails_with 2 "expected the token" "a malformed token is refused" watch "$mnt" --since "$bad"
done
! is_over_etcd || fails_with 1 "another host" "another host refuses the token" watch "$writer" --since "$token"

if needs_root "another user resumes with the permissions at the time of each change"; then
  chmod 755 "$work"
  install -m 755 "$QUORUMFS" "$work/quorumfs" # The build directory may be inaccessible.
  export as_group=7
  fails_with 1 "too old" "another user cannot use root's token" watch "$mnt" --since "$token"
  take_token user
  put user/d/public
  chmod 700 "$writer/user/d"
  put user/d/secret
  mv "$writer/user/d/secret" "$writer/user/moved"
  chmod 755 "$writer/user/d"
  is "$(watch "$mnt" --since "$token" -n 4 | cut -d ' ' -f 4-)" \
    $'put user/d/public\nattr user/d\nput user/moved\nattr user/d' \
    "another user resumes with the permissions at the time of each change"
  as_group=8 fails_with 1 "too old" "a token is refused with other groups" watch "$mnt" --since "$token"
  for uid in $(seq 2001 2064); do setpriv --reuid "$uid" cat "$mnt/.quorumfs/public-events"; done
  fails_with 1 "too old" "events are kept for at most 64 users" watch "$mnt" --since "$token"
  unset as_group
fi

# ---- progress ----

take_token quiet
for _ in $(seq 2100); do echo x; done >>"$writer/unrelated"
put quiet/d/k
watch "$mnt/quiet" --since "$token" -n 1 >"$work/progress"
is "$(cut -d ' ' -f 4- "$work/progress" | xargs)" "progress progress put quiet/d/k" \
  "unrelated changes yield progress lines"
is "$(watch "$mnt/quiet" --since "$(sed -n '2s/ .*//p' "$work/progress")" -n 1)" "$(tail -n 1 "$work/progress")" \
  "a watch resumes from a progress line"
is "$(watch "$mnt/quiet" --since "$token" -n 1 --json | jq -r '"\(.token) \(.change)"')" \
  "$(cut -d ' ' -f 1,4 "$work/progress")" "--json has the same progress"
is "$(watch "$mnt/quiet" --since "$token" -n 1 --exec 'echo $QUORUMFS_CHANGE')" put "--exec runs nothing for progress"

# ---- reloading ----

listen() { # NAME ARGUMENT...: starts a watch with --since now, and sets $token from its first line.
  watch "$mnt/reload/$1" --since now "${@:2}" >"$work/$1.out" &
  watcher=$!
  within 60 test -s "$work/$1.out"
  token=$(head -n 1 "$work/$1.out" | cut -d ' ' -f 1)
}
mkdir "$writer/reload"
listen text -n 1
is "$(cut -d ' ' -f 3- "$work/text.out")" "0 progress" "--since now prints a progress line before any change"
put reload/text
wait "$watcher"
is "$(cut -d ' ' -f 4- "$work/text.out" | xargs)" "progress put reload/text" \
  "the next change follows, and only it counts"
is "$(watch "$mnt/reload" --since "$token" -n 1)" "$(tail -n 1 "$work/text.out")" \
  "the first token resumes, without such a line"
listen json -n 1 --json
put reload/json
wait "$watcher"
is "$(jq -r .change "$work/json.out" | xargs)" "progress put" "--json starts with progress too"

describe='printf "%s\n" "$QUORUMFS_CHANGE|${QUORUMFS_PATH##*/}|${QUORUMFS_NEW_PATH##*/}"'
commands_see() { # NAME EXPECTED DESCRIPTION COMMAND...: watches reload/NAME while COMMAND runs in reload.
  listen "$1" -n 1 --exec "$describe"
  (cd "$writer/reload" && "${@:4}")
  wait "$watcher"
  is "$(sed '1s/.* //' "$work/$1.out" | paste -sd ' ')" "progress $2" "$3"
}
mkdir "$writer/reload/directory"
for name in edited source target; do put "reload/$name"; done
ln -s target "$writer/reload/alias"
ln -s target "$writer/reload/pointer"
commands_see edited "put|edited|" "--exec sees sed -i as a put" sed -i s/x/y/ edited
sed -i s/y/z/ "$writer/reload/edited"
rm "$writer/reload/edited"
is "$(watch "$mnt/reload/edited" --since "$token" -n 2 --debounce 1h --exec "$describe" | xargs)" \
  "put|edited| delete|edited|" "--debounce merges such puts, even if the file is gone"
has "$(watch "$mnt/reload/edited" --since "$token" -n 1)" " rename reload/sed" "the printed change remains a rename"
commands_see 'a\b c' 'put|a\b c|' "--exec sees a link to the path as a put" ln source 'a\b c'
commands_see alias "put|alias|" "--exec sees a file that replaces a symbolic link as a put" sed -i s/x/y/ alias
commands_see moved "rename|directory|moved" "a directory that arrives remains a rename" mv directory moved
commands_see switched "rename|pointer|switched" "a symbolic link that arrives remains a rename" mv pointer switched
commands_see target "rename|target|away" "a file that leaves remains a rename" mv target away

# ---- debouncing ----

take_token save
echo 1 >>"$writer/save/d/a"
echo 1 >>"$writer/save/d/b"
put elsewhere
echo 2 >>"$writer/save/d/a"
chmod 600 "$writer/save/d/a"
chmod 700 "$writer/save/d"
mkdir "$writer/save/d/end"
debounced() { watch "$mnt/save" --debounce 1h --since "$@"; }
debounced "$token" -n 4 >"$work/merged"
is "$(cut -d ' ' -f 4- "$work/merged" | xargs)" "put save/d/a put save/d/b attr save/d mkdir save/d/end" \
  "--debounce merges the changes of each path, and another event releases them in order"
is "$(head -n 1 "$work/merged" | cut -d ' ' -f 2-3)" \
  "$(grep 'attr save/d/a$' "$mnt/.quorumfs/events" | tail -n 1 | cut -d ' ' -f 1-2)" \
  "a merged change has its last timestamp"
resumed() { watch "$mnt/save" --since "$(sed -n "$1s/ .*//p" "$work/merged")" -n 1 | cut -d ' ' -f 4-; }
is "$(resumed 1), $(resumed 2), $(resumed 3)" "put save/d/b, attr save/d, mkdir save/d/end" \
  "each token precedes the oldest pending change"
token=$(tail -n 1 "$work/merged" | cut -d ' ' -f 1)
put save/d/a
is "$(watch "$mnt/save" --debounce 50ms --since "$token" -n 1 --exec 'echo $QUORUMFS_CHANGE')" put \
  "a quiet path is released"
for _ in $(seq 1000); do echo x; done >>"$writer/unrelated"
rm "$writer/save/d/a"
is "$(debounced "$token" -n 1 | head -n 1 | cut -d ' ' -f 1,4)" "$token progress" \
  "progress does not pass a pending change"
watch "$mnt/save/d/busy" --debounce 200ms -n 1 >"$work/busy" &
watcher=$!
until dead "$watcher"; do echo x; done >>"$writer/save/d/busy"
has "$(cat "$work/busy")" "put save/d/busy" "a path that is never quiet is released too"
for bad in '' 0 5 -1s 2d; do
  fails_with 2 "--debounce" "a bad duration is refused" watch "$mnt" --debounce "$bad"
done

# ---- symbolic links ----

has_lines() { [ "$(wc -l <"$work/$1.out")" -ge "$2" ]; }
reports() { # NAME EVENT COMMAND...: checks the next line of the watch NAME after COMMAND.
  local lines
  lines=$(wc -l <"$work/$1.out")
  "${@:3}"
  within 20 has_lines "$1" $((lines + 1))
  is "$(tail -n "+$((lines + 1))" "$work/$1.out" | cut -d ' ' -f 3- | tr '\t' '>')" "$2" "$1: the watch reports '$2'"
}
switch() { ln -s "$1" "$2.new" && mv -T "$2.new" "$2"; }
put_each() { for key; do put "$key"; done; }
mkdir -p "$writer"/v{1,2}
watch "$mnt/current/k" >"$work/link.out" 2>"$work/link.err" &
watcher=$!
within 60 test -s "$work/link.err"
reports link "symlink current" ln -s v1 "$writer/current"
reports link "put v1/k" put_each v2/k v1/k
reports link "rename current.new>current" switch v2 "$writer/current"
reports link "put v2/k" put_each v1/k v2/k
reports link "delete current" rm "$writer/current"
ln -s v1 "$writer/stable"
reports link "symlink current" ln -s stable "$writer/current"
reports link "rename stable.new>stable" switch v2 "$writer/stable"
reports link "put v2/k" put_each v1/k v2/k
reports link "rename stable.new>stable" switch "$work" "$writer/stable"
wait "$watcher"
is "$? $(grep -c 'outside the watched store' "$work/link.err")" "1 1" "a watch fails when its path leaves the store"

ln -s "$mnt/v0" "$work/outside"
watch "$work/outside/k" -n 2 >"$work/outside.out" 2>"$work/outside.err" &
within 60 test -s "$work/outside.err"
reports outside "lost 0" switch "$mnt/v1" "$work/outside"
reports outside "put v1/k" put_each v2/k v1/k

# ---- gaps ----

take_token gap
deep=gap/d$(printf '/%0250d' $(seq 12))
mkdir -p "$writer/$deep"
flood() { for _ in $(seq "$1"); do echo x; done >>"$writer/$deep/k"; } # Each write makes an event of 3 KB.
slow="echo \$QUORUMFS_CHANGE \$QUORUMFS_TOKEN \${QUORUMFS_PATH##*/}; until [ -e '$work/go' ]; do sleep 0.1; done"
token=$(watch "$mnt/$deep" --since "$token" -n 1 | tail -n 1 | cut -d ' ' -f 1)
flood 30 # The first read of the next watch ends within a line.
watch "$mnt" --since "$token" --exec "$slow" >"$work/strict" 2>"$work/strict.err" &
strict=$!
start_watch lenient -n 3 --exec "$slow"
put lenient/d
within 60 test -s "$work/strict" -a -s "$work/lenient.out"
flood 400
put lenient/d
has_arrived() { tail -n 1 "$mnt/.quorumfs/events" | grep -q 'put lenient/d'; }
within 60 has_arrived
touch "$work/go"
wait "$strict"
is "$? $(grep -c 'fell behind' "$work/strict.err")" "1 1" "a watch with --since fails when it falls behind"
is "$(cut -d ' ' -f 1,3 "$work/strict" | uniq)" "put k" "the command never gets a truncated path"
wait "$watcher"
is "$(cut -d ' ' -f 1 "$work/lenient.out" | xargs)" "put lost put" "without --since, the command is told of the loss"
fails_with 1 '"too-old"' "a token is refused once a later change is discarded" watch "$mnt" --json --since "$token"
token=$(tail -n 1 "$work/lenient.out" | cut -d ' ' -f 2)
put next
has "$(watch "$mnt" --since "$token" -n 1)" "put next" "tokens are exact after a loss"

# ---- paths that are too long ----

# Creates LEVELS + 1 nested directories in the new directory TOP, and prints a line. For each line of
# input, creates a directory of that name at the bottom and then in TOP. The tree grows at its top,
# 50 levels at a time, which is much faster than changes at its bottom.
dig() { # TOP LEVELS NAME
  exec python3 -c '
import os, sys
top, levels, name = sys.argv[1], int(sys.argv[2]), sys.argv[3]
os.umask(0o022)
os.mkdir(top)
os.chdir(top)
os.mkdir(name)
bottom = os.open(name, os.O_PATH)
for _ in range(levels // 50):
    os.makedirs("/".join(["new"] + ["d"] * 49))
    os.rename(name, "/".join(["new"] + ["d"] * 49 + [name]))
    for above in range(48, -1, -1) if name != "d" else ():
        parent = "new/" + "d/" * above
        os.rename(parent + "d", parent + name)
    os.rename("new", name)
print(flush=True)
for line in sys.stdin:
    os.mkdir(line.strip(), dir_fd=bottom)
    os.mkdir(top + "/" + line.strip())
    print(flush=True)' "$mnt/$1" "${@:2}"
}
start_digging() { # TOP LEVELS NAME
  coproc digger { dig "$@"; }
  digging=$!
  read -r -u "${digger[0]}"
}
change_bottom() { echo "$1" >&"${digger[1]}" && read -r -u "${digger[0]}"; }
stop_digging() { kill "$digging" && wait "$digging"; }
is_polling() { grep -qs poll /proc/"$1"/wchan; }
watch_bottom() { # NAME ARGUMENT...: sets $seen to the status and output of a watch during change_bottom.
  "${launcher[@]}" "$QUORUMFS" watch "${@:2}" >"$work/bottom" 2>&1 &
  watcher=$!
  within 60 is_polling "$watcher"
  change_bottom "$1"
  within 60 dead "$watcher" || kill "$watcher"
  wait "$watcher"
  seen="$? $(sed -E 's/^([0-9a-f-]+ )?[^ ]*Z [0-9]+ //' "$work/bottom" | cut -c 1-200 | paste -sd ,)"
}
check_lost_change() { # TOP LEVELS NAME
  start_digging "$@"
  launcher=()
  watch_bottom plain "$mnt/$1" -n 2
  is "$seen" "0 lost 1,mkdir $1/plain" "$1: a watch reports the change as lost and continues"
  watch_bottom exec "$mnt/$1" -n 2 --exec 'echo "$QUORUMFS_CHANGE $QUORUMFS_PATH"'
  is "$seen" "0 lost $mnt/$1,mkdir $mnt/$1/exec" "$1: so does --exec"
  watch_bottom since "$mnt/$1" --since now
  has "$seen" "1 progress,quorumfs: watch: the token is too old: the path" "$1: --since ends"
  watch_bottom other "$mnt/$1/other" --since now -n 1 --exec 'echo "$QUORUMFS_CHANGE"'
  seen=${seen/quorumfs: watch: * does not exist yet,/}
  is "$seen" "0 progress,mkdir" "$1: --since ignores a lost change that lies elsewhere"
  if needs_root "$1: another user's watch reports the loss"; then
    launcher=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    QUORUMFS=$work/quorumfs watch_bottom user "$mnt/$1" -n 2
    is "$seen" "0 lost 1,mkdir $1/user" "$1: another user's watch reports the loss"
  fi
  stop_digging
}
check_lost_change long 250 "$(printf '\1%.0s' $(seq 255))"
check_lost_change deep 4100 d

# With a small stack, the environment is limited to 128 KiB.
start_digging wide 100 "$(printf '%0190d' 0)"
launcher=(prlimit --stack=524288 env -i "PADDING=$(printf '%0120000d' 0)")
watch_bottom exec "$mnt/wide" -n 2 --exec 'echo "$QUORUMFS_CHANGE"'
is "$seen" "0 lost,mkdir" "a path that does not fit in the environment counts as lost"
watch_bottom since "$mnt/wide" --since now --exec :
has "$seen" "too long for the command's environment" "with --since, such a path ends the watch"
stop_digging

mkdir "$mnt"/{one,other}
put one/k
ln "$mnt/one/k" "$mnt/other/k"
start_watch unmount --debounce 1h
put unmount/d
has_pending() { grep -q 'put unmount/d' "$mnt/.quorumfs/events"; }
within 60 has_pending
"$QUORUMFS" umount "$mnt" >/dev/null
unmount_store
wait "$watcher"
is "$? $(cut -d ' ' -f 3- "$work/unmount.out")" "1 put unmount/d" "an unmount releases the pending changes"
mount_store "$options" || exit 1
fails_with 1 "earlier mount" "a token does not outlive the mount" watch "$mnt" --since "${token%-*}-0"

# ---- names that no process has looked up ----

take_token unseen
echo x >>"$mnt/one/k"
fails_with 1 "path of a change is unknown" "a write is lost for an unknown hard link" \
  watch "$mnt/other" --since "$token"
take_token seen
stat "$mnt/other/k" >/dev/null
echo x >>"$mnt/one/k"
"$QUORUMFS" delete -q "$writer/absent/directory/k"
put other/last
is "$(watch "$mnt/other" --since "$token" -n 2 | cut -d ' ' -f 4- | xargs)" "put other/k put other/last" \
  "nothing is lost if all names are known, or for a deletion in an absent directory"

"$QUORUMFS" mount -q -o store="$work/source-store" "$work/source"
(umask 022 && cd "$work/source" && mkdir -p copied/{a,b,private} && chmod 700 copied/private &&
  echo x >copied/a/k && ln copied/a/k copied/b/k && echo x >copied/private/secret)
"$QUORUMFS" umount "$work/source" >/dev/null
! is_root || as_group=7 take_token user-copy
user_token=$token
take_token own-copy
"$QUORUMFS" delete -q "$writer/absent/directory/k"
"$QUORUMFS" copy "$work/source-store" "$writer" >/dev/null 2>&1
put copied/last
until_last() {
  watch "$mnt/copied" --since "$1" \
    --exec 'echo $QUORUMFS_CHANGE ${QUORUMFS_PATH##*/}; [ ${QUORUMFS_PATH##*/} != last ]' 2>/dev/null
}
files_in() { until_last "$1" | grep -v '^mkdir\|^attr' | sort | xargs; }
is "$(files_in "$token")" "link k put k put last put secret" "the files and links that copy brings are reported"
if needs_root "another user sees the permitted files that copy brings"; then
  is "$(as_group=7 files_in "$user_token")" "link k put k put last" \
    "another user sees the permitted files that copy brings"
fi

finish
