#!/usr/bin/env bash
# Goal: `quorumfs session` answers each line with one line, as `get` and `txn` would, and survives every bad line.
# same_change.py compares its changes with those of the other commands.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
umask 022
mkdir "$mnt/app" && cd "$mnt/app" || exit 1
coproc session { exec "$QUORUMFS" session .; }
# shellcheck disable=SC2154
pid=$session_PID to='' from=''
# Bash hides the descriptors of a coprocess from pipelines.
eval "exec {to}>&${session[1]}- {from}<&${session[0]}-"
cd "$work" || exit 1
# ask LINE [FILTER]: sends the line, and prints the reply, or what a jq filter makes of it.
ask() {
  local reply
  printf '%s\n' "$1" >&"$to" && IFS= read -r reply <&"$from" || return
  if [ $# -eq 1 ]; then printf '%s\n' "$reply"; else jq -c "$2" <<<"$reply"; fi
}
codes='[.status, .errors[]?.code, .entries]'

is "$(ask '{"id":9007199254740993,"get":["a","no/b"]}')" \
  '{"id":9007199254740993,"status":0,"entries":[{"key":"a","timestamp":"0"},{"key":"no/b","timestamp":"0"}]}' \
  "a missing key has the timestamp 0"
create='{"id":"x","txn":[{"key":"a","value":"é\u2028😀","timestamp":"0"},{"key":"d/b","value_base64":"AP8="}]}'
is "$(ask "$create" '[.id, .status, .outcome, .entries[].key]')" '["x",0,"applied","a","d/b"]' \
  "a transaction is applied"
is "$(ask "$create" '[.status, (.errors[] | .code, .key)]')" '[3,"conflict","a"]' "a timestamp is a condition"
has "$(ask '{"get":"a"}')" '"value":"\u00e9\u2028\ud83d\ude00"' "replies are ASCII"
tree=$(ask '{"get":["."],"recursive":true}' .entries)
# A directory gets a new timestamp when its times are stored, which may be after the change.
stable='map(if .type == "directory" then .timestamp |= type else . end)'
is "$(jq -c "$stable" <<<"$tree")" "$("$QUORUMFS" get --json --recursive "$mnt/app" | jq -sc "$stable")" \
  "a tree has the objects of get"
is "$(ask '{"get":["d"],"recursive":true}' '[.entries[].key]')" '["d","d/b"]' "its keys are relative to DIR"
is "$(ask "{\"txn\":$tree}" .status) $(ask "{\"txn\":$tree}" .status)" "0 3" "entries can be sent back, but only once"
is "$(ask '{"get":["a","d"]}' "$codes")" '[2,"not-a-key",null]' "after an error there are no entries"
is "$(ask '{"get":["a/x"]}' "$codes")" '[2,"not-a-key",null]' "a key below a file is not merely missing"
mv "$mnt/app" "$mnt/moved" && mkdir "$mnt/app" && echo new >"$mnt/app/a"
is "$(ask '{"get":["a"]}' '.entries[0].value')" '"new\n"' "DIR is resolved for each request"

mkdir "$mnt/app/"{x,y} && echo x >"$mnt/app/x/k" && echo y >"$mnt/app/y/k" && ln -s . "$mnt/app/here"
for dir in x here/y; do
  is "$({ echo '{"get":"k"}' && echo '{"txn":[{"key":"n","value":""}]}' && echo '{"get":"n"}'; } |
    "$QUORUMFS" session "$mnt/app/$dir" | jq -j '.status, .entries[0].key')" 0k0n0n "requests can be sent ahead to $dir"
done

renewal=$(ask '{"txn":[{"key":"t","value":"v","ttl":"1h"}]}' >/dev/null && ask '{"get":"t"}' '.entries[0].ttl = "9h"')
is "$(ask "$(jq -c '{txn: .entries}' <<<"$renewal")" .status)" 0 "an entry that was read can get a new time to live"
is "$(ask '{"get":"t"}' '.entries[0].expires | sub("[.].*"; "Z") | fromdate > now + 7200')" true \
  "that replaces its deadline"
# The input is empty for a while, and the reply exceeds a pipe.
head -c 1M /dev/zero | tr '\0' x >"$mnt/app/wide"
is "$(python3 -c 'import os, subprocess, sys
session = subprocess.Popen([sys.argv[1], "session", sys.argv[2]], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                           preexec_fn=lambda: [os.set_blocking(fd, False) for fd in (0, 1)])
for _ in range(3):
    session.stdin.write(b"{\"get\":\"wide\"}\n")
    session.stdin.flush()
    print(len(session.stdout.readline()) >> 20, end=" ")
session.stdin.close()
print(session.wait())' "$QUORUMFS" "$mnt/app")" "1 1 1 0" "its descriptors may be non-blocking"

while IFS='|' read -r expected line; do
  is "$(ask "$line" "$codes") $(ask '{"get":["a"]}' '.entries[0].value')" "[$expected,null] \"new\\n\"" \
    "the session refuses '${line:0:70}', and goes on"
done <<END
2,"usage"|
2,"usage"|{"get":["a"
2,"usage"|{"get":["a"]} {"get":["a"]}
2,"usage"|[1]
2,"usage"|{"id":1}
2,"usage"|{"get":["a"],"txn":[]}
2,"usage"|{"get":["a"],"recursiv":true}
2,"usage"|{"get":["a\\u0000b"]}
2,"not-a-key"|{"get":["../moved/a"]}
2,"usage"|{"txn":[]}
2,"usage"|{"txn":["a"]}
2,"usage"|{"txn":[{"key":"a","value":"x","timestamp":null}]}
2,"usage"|{"txn":[{"key":"a","value":"x","version":"1-2"}]}
2,"usage"|{"txn":[{"key":"a","value":"x","timestamp":7547294281807953920}]}
2,"not-a-key"|{"txn":[{"key":"a","value":"x"},{"key":"a","delete":true}]}
1,"too-large"|$(jq -nc '{txn: [range(65) | {key: "k\(.)", value: ""}]}')
END
is "$(ask "{\"get\":[\"$(head -c 9M /dev/zero | tr '\0' x)\"]}" "$codes")" '[2,"usage",null]' "a line has a limit"
truncate -s 20M "$mnt/app/large"
is "$(ask '{"get":["large"]}' "$codes")" '[2,"too-large",null]' "so has a reply"

memory() { awk '/^VmRSS/ { print $2 }' "/proc/$pid/status"; }
load() { # COUNT
  yes '{"id":1,"get":["a","b"]}
{"get":"a"}
{"txn":[{"key":"k","value":"v"}]}
{"txn":[{"key":"a","value":"v","timestamp":"0"}]}
{"get":' | head -n "$1" >&"$to" &
  head -n "$1" <&"$from" | grep -c '^{.*"status":[023],'
}
load 100 >/dev/null
before=$(memory) count=$(scaled "${REQUESTS:-10000}")
is "$(load "$count") $(($(memory) - before < 200))" "$count 1" "the memory stays constant"

is_idle() { ! find "/proc/$pid/fd" "/proc/$pid/cwd" -lname "$mnt*" | grep -q .; }
within 60 is_idle
passes "an idle session does not block an unmount" "$QUORUMFS" umount "$mnt"
wait "$daemon"
is "$(ask '{"get":["a"]}' "$codes")" '[2,"not-mounted",null]' "an absent store is not taken for a missing key"
mount_store || exit 1
is "$(ask '{"get":["a"]}' '.entries[0].value')" '"new\n"' "the session continues after a new mount"
exec {to}>&-
wait "$pid"
is $? 0 "it ends with its input"
finish
