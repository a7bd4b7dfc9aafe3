#!/usr/bin/env bash
# Goal: `quorumfs sync` publishes only whole, checked states, keeps the last one after any failure, and catches up.
# shellcheck disable=SC2016 # The shells that sync starts expand the variables.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/sync.sh"
request_timeout_ms=30000
mount_store noatime && mount_witness || exit 1
writer=$mnt
! is_over_etcd || writer=$work/witness
cd "$work" && ln -s "$mnt" kv || exit 1
umask 022
once() { quorumfs sync --once "$@"; }

# ---- One copy ----

mkdir -p kv/app/{sub,hollow} && echo 80 >kv/app/port && : >kv/app/empty && echo odd >kv/app/sub/$'a\nb $(x) \xff'
random_bytes 3000000 >kv/app/sub/large && ln -s ../port kv/app/sub/link && ln kv/app/port kv/app/twin
quorumfs put -q --ttl 1h kv/app/lease held
is "$(once kv/app local)" "published 7 keys in $work/local/current" "a copy is published"
passes "it has all values, links, directories and expiring keys" diff -r --no-dereference kv/app/ local/current/
is "$(stat -c %a local)" 700 "a new LOCAL is private"
is "$(once --json --exclude sub --exclude 'e*' kv/app local | jq -c '[.path, .keys]')" "[\"$work/local/current\",3]" \
  "the result in JSON"
is "$(cd local/current && echo *)" "hollow lease port twin" "--exclude omits names"
once -q kv/app local --check 'sed s/^/port=/ "$PWD/port" >rendered; echo 1 >>twin' --exec 'cp local/current/rendered .'
is "$(cat rendered local/current/port) $(count_copies local)" $'port=80\n80 2' "the check renders, and the hook follows"
is "$(stat -c %a local/current/rendered)" 600 "a rendered file is private"
is "$(once --json --check 'echo a' --exec 'echo b' kv/app local 2>said | jq .keys) $(xargs <said)" "7 a b" \
  "the output of both commands stays out of the JSON"
mv local moved
is "$(cat moved/current/port)" 80 "LOCAL can be read at another path, as in a container"
mv moved local
once -q kv whole
is "$(ls -A whole/current)" app "the whole store can be copied"

ln -s "$mnt/app/port" kv/app/sub/absolute && ln -s ../app/port kv/app/around && ln -s /etc/passwd kv/app/system
ln -s "$work/kv/app/sub" kv/app/given && once -q kv/app local
is "$(cd local/current && readlink sub/absolute around given system | xargs)" "../port port sub /etc/passwd" \
  "a link to a key of DIR leads to its copy"
mkdir -p kv/links/v2/bin && echo right >kv/links/v2/x && echo wrong >kv/links/x && ln -s v2/bin kv/links/bin
ln -s "$mnt" alias && ln -s "$work/alias/links/x" kv/links/aliased && ln -s "$mnt/links/bin/../x" kv/links/back
ln -s later kv/links/rendered && ln -s /dev/stdout kv/links/log && ln -s /no/such/file kv/links/dangling
once -q --check 'echo made >later' kv/links links | cat && echo unchecked >kv/links/x
is "$(cat links/current/{aliased,back,rendered} | xargs)" "wrong right made" \
  "also through an alias of the mount, after another link, or if the check creates it"
rm kv/app/{sub/*,around,system,given,twin,lease,empty,port} && echo 80 >kv/app/port && once -q kv/app local

# ---- Refusals ----

good=$(readlink local/current)
fails_with 2 "the command is empty" "an empty check is refused" once --check '' kv/app new
fails_with 2 "cannot be combined" "so is --batch with --once" once --batch 1s kv/app new
fails_with 2 "not in a mounted" "and a DIR outside a store" once "$work" new
fails_with 2 "local disk" "and a LOCAL inside one" once kv/app kv/new
is_empty "$(existing new kv/new)" "they create nothing"
fails_with 1 "No such file" "a missing DIR publishes nothing" once kv/absent local
fails_with 1 "Not a directory" "nor does a key" once kv/app/port local
fails_with 1 '"empty-source"' "nor an empty DIR" once --json kv/app/hollow local
fails_with 1 "has no keys" "nor one whose keys are excluded" once --exclude port kv/app local
mkfifo kv/app/pipe
fails_with 1 "special file" "nor one with a FIFO" once kv/app local
rm kv/app/pipe
ln -s .. kv/app/sub/up && ln -s /etc kv/exit
for target in ../other "$mnt/other" sub/up/../other sub/up/../../outside absent/../../other "$work/alias/other" \
  "$work/alias/exit/passwd"; do
  ln -sfn "$target" kv/app/link
  fails_with 1 "the copy would lack" "nor one with a link to ${target##"$work/"}" once kv/app local
done
for target in link "$mnt/app/link"; do
  ln -sfn "$target" kv/app/link && once -q kv/app looping
  is "$? $(readlink looping/current/link)" "0 link" "a loop through ${target##"$work/"} stays a loop within the copy"
done
rm kv/app/{link,sub/up}
fails_with 1 "the check failed" "nor a failed check" once --check 'mkdir -p a/b; chmod 0 a/b a; false' \
  --exec 'touch ran' kv/app local
is "$(readlink local/current) $(count_copies local) $(existing ran)" "$good 1 " "the good copy stays, and nothing else"
fails_with 4 "--exec failed" "a failed hook has the status 4" once --exec false kv/app local

mkdir -p used/copy.backup linked && ln -s /etc linked/current && mkdir -m 777 open
fails_with 1 "contains copy.backup" "a LOCAL with other files is refused" once kv/app used
fails_with 1 "contains current" "so is one with another link" once kv/app linked
fails_with 1 "chmod go-w" "and one that others can change" once kv/app open
fails_with 1 "chmod +t" "or replace" once kv/app open/new
is "$(find used linked open -mindepth 1 | paste -sd " ")" "used/copy.backup linked/current" "they stay as they were"
chmod +t open
passes "a sticky directory above LOCAL is accepted" once kv/app open/new
mkdir outside && touch outside/precious
once -q --check "ln -s $work/outside out" kv/app local && once -q kv/app local && once -q kv/app local
is "$(ls outside)" precious "the removal of a copy follows no link"

# ---- A failure at each step ----

state_of() { cat "$1"/{a,sub/b,link} | xargs; }
mkdir -p kv/steps/sub && ln -s a kv/steps/link
round=0
# Interrupts the Nth system call of a kind, for every N. An error in a call that only cleans up may be ignored.
interrupt_each() { # FAULT CALL
  local n status wrong=''
  for ((n = 1; ; n++)); do
    round=$((round + 1))
    quorumfs txn -q kv/steps put a "$round"$'\n' put sub/b "$round"$'\n'
    { strace -o trace -e "trace=$2" -e "inject=$2:$1:when=$n" "$QUORUMFS" sync -q --once kv/steps steps; } 2>said
    status=$?
    grep -q -e INJECTED -e SIGKILL trace || break
    case "$status $(state_of steps/current)" in
    [04]" $round $round $round" | "137 $round $round $round") ;;
    "1 $((round - 1)) $((round - 1)) $((round - 1))" | "137 $((round - 1)) $((round - 1)) $((round - 1))") ;;
    *) wrong+="call $n: status $status with $(state_of steps/current) in round $round: $(cat said); " ;;
    esac
    once -q --exec 'cp steps/current/a loaded' kv/steps steps
    [ "$(cat loaded) $(count_copies steps)" = "$round 2" ] || wrong+="call $n: no recovery; "
  done
  is "$((n > 1)) $status $wrong" "1 0 " "current is whole after $1 at each $2, and the next start recovers"
}
quorumfs txn -q kv/steps put a $'0\n' put sub/b $'0\n' && once -q kv/steps steps && once -q kv/steps steps
for fault in signal=KILL error=EIO; do
  for call in mkdirat write fchmod symlinkat syncfs /^renameat fsync unlinkat; do
    sampled interrupt_each $fault $call
  done
done
strace -f -o trace -e trace=/^renameat,syncfs,fsync,execve "$QUORUMFS" sync -q --once --check : --exec : kv/steps steps
is "$(grep -oE '(renameat|syncfs|fsync|execve)2?\(' trace | tr -d '2(' | xargs)" \
  "execve execve syncfs renameat fsync execve" "the copy is on the disk before the link, and that before the hook"

# ---- Following changes ----

reloads() { within 60 holds loaded "$1"; }
start_sync --batch 10ms --exclude '*.tmp' "$mnt/app" local --check 'grep -q "^[0-9]*$" port' \
  --exec '[ ! -e broken ] && echo >>reloads && cp local/current/port loaded'
passes "the hook runs at the start" reloads 80
fails_with 1 "another sync" "a second sync is refused" once kv/app local
echo 81 >"$writer/app/port"
passes "a change is published" reloads 81
echo bad >"$writer/app/port"
passes "a bad value is reported" complains "the check failed"
is "$(cat local/current/port loaded | xargs)" "81 81" "and neither published nor loaded"
echo 82 >"$writer/app/port"
passes "the next good one is" reloads 82

touch broken && echo 83 >"$writer/app/port"
passes "a failed reload is reported" complains "exec failed"
good=$(readlink local/current) && rm broken
passes "and repeated without a further change" reloads 83
is "$(readlink local/current)" "$good" "which needs no new copy"
: >errors && touch broken && echo 84 >"$writer/app/port" && complains "exec failed"
echo bad >"$writer/app/port" && complains "the check failed" && rm broken
passes "it is also repeated while a later value is bad" reloads 84

quorumfs txn -q "$writer/app" put port 85 put alive yes && reloads 85 && within 60 is_idle && : >reloads
for i in $(seq "$(scaled 40)"); do
  quorumfs put -q --ttl 1h "$writer/app/alive" yes && touch "$writer/app/port" "$writer/app/$i.tmp"
  within 60 is_idle
done
echo 86 >"$writer/app/port" && reloads 86
is "$(wc -l <reloads)" 1 "heartbeats and excluded names cause no reload"
within 60 is_idle
is $? 0 "an idle sync waits without a timer"
is "$(find "/proc/$syncer/fd" -lname "$mnt/*" -printf '%l\n')" "$mnt/.quorumfs/events" "and holds only the events"
is "$(count_copies local)" 2 "two copies remain"
quorumfs put -q --ttl 2s "$writer/app/alive" yes
passes "an expired key leaves the copy" within 60 test ! -e local/current/alive

mv "$writer/app" "$writer/away"
passes "a vanished DIR is reported" complains "No such file"
is "$(cat local/current/port)" 86 "and its copy stays"
echo 87 >"$writer/away/port" && ln -s away "$writer/app"
passes "a link in its place is followed" reloads 87
mkdir "$writer/release" && echo 88 >"$writer/release/port" && ln -sfn release "$writer/app"
passes "also when it is switched" reloads 88
within 60 is_idle && rm -r local && echo 89 >"$writer/app/port"
passes "a removed LOCAL is created again" reloads 89
within 60 is_idle && rm -r local/copy.* && echo 89 >"$writer/app/port"
passes "and so is a removed copy, although no value has changed" within 60 test -e local/current/port
stop_sync

quorumfs txn -q "$writer/bank" put a 0 put sub/b 0
start_sync --batch 1ms "$mnt/bank" bank --check 'cmp a sub/b'
for i in $(seq "$(scaled 400)"); do quorumfs txn -q "$writer/bank" put a "$i" put sub/b "$i"; done
passes "the last of many transactions is published" within 60 holds bank/current/a "$i"
is_empty "$(cat errors)" "and no copy has split one"
stop_sync

# Each change has a copy of its own. The first ones let the allocator reach its working size.
memory() { awk '/^RssAnon/ { print $2 }' "/proc/$syncer/status"; }
change_often() { # COUNT
  local i
  for ((i = 0; i < $1; i++)); do echo "$((++round))" >"$writer/bank/a" && read -r -t 60 -u "$ticks" || return; done
}
mkfifo tick && exec {ticks}<>tick && random_bytes 20000 >"$writer/bank/value"
start_sync -q --batch 1ms "$mnt/bank" bank --check : --exec 'echo >tick'
read -r -t 60 -u "$ticks" && change_often 20 && within 60 is_idle
before=$(memory) descriptors=$(find "/proc/$syncer/fd" | wc -l)
change_often "${CHANGES:-$(scaled 200)}" && within 60 is_idle
is "$? $(find "/proc/$syncer/fd" | wc -l)" "0 $descriptors" "many changes leave no descriptor"
diag "memory: $before KiB, and then $(memory) KiB"
passes "and no memory" test "$(memory)" -le $((before + 256))
stop_sync
i=$round

if has_nodes "an outage"; then
  quorumfs nodes -q "$mnt" 1 2 3 crash
  start_sync --batch 10ms "$mnt/bank" bank --exec 'cp bank/current/a loaded'
  passes "an outage is reported" complains "quorumfs: "
  is "$(cat bank/current/a published)" "$i" "the copy outlasts it"
  quorumfs nodes -q "$mnt" 1 2 3 up
  passes "sync resumes by itself" reloads "$i"
  stop_sync
fi

if needs_root "a full disk"; then
  mkdir small && mount -t tmpfs -o size=1m,mode=700 none small
  fill() { random_bytes 400000 >large && mv large "$writer/bank/large" && echo "$1" >"$writer/bank/a"; }
  fill 1 && start_sync --batch 10ms "$mnt/bank" small --exec 'cp small/current/a loaded' && reloads 1
  fill 2 && reloads 2 && fill 3
  passes "room for two copies is enough" reloads 3
  random_bytes 700000 >"$writer/bank/more" && echo 4 >"$writer/bank/a" && : >errors
  passes "a full disk is reported" complains "No space left"
  is "$(cat small/current/a)" 3 "and the copy stays"
  mount -o remount,size=4m small
  passes "the change is published once there is room" reloads 4
  stop_sync
fi

start_sync "$mnt/bank" bank
within 60 is_idle
passes "sync does not prevent an unmount" quorumfs umount "$mnt"
reap "$syncer"
is "$? $(cat errors)" "1 quorumfs: sync: the store was unmounted" "which ends it"
finish
