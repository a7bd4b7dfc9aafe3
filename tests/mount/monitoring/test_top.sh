#!/usr/bin/env bash
# Goal: `quorumfs top` shows the store's activity on terminals of any width and as plain text. It responds to key
# presses, and it restores the terminal however it ends.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1
chmod 755 "$work"
export TERM=xterm
unset NO_COLOR COLUMNS
esc=$'\e'

# Keep one key busier than all others while $work/busy exists.
mkdir "$mnt/in"
touch "$work/busy"
while [ -e "$work/busy" ]; do
  echo x >"$mnt/in/hot key"
  cat "$mnt/in/hot key" >/dev/null
  sleep 0.02
done 2>/dev/null &
others=$!

# ---- plain text ----
# The caller retries, because the frames show no puts if the writer stalled.
frames_have_puts() {
  "$QUORUMFS" top -n 2 -d 0.5s "$mnt" >"$work/frames"
  ended=$?
  [ "$ended" -ne 0 ] || grep -Eq '^put +[1-9]' "$work/frames"
}
within 60 frames_have_puts
is "$ended $(grep -c '^HEALTHY: all 5 nodes are up' "$work/frames")" "0 2" "-n 2 prints two frames of plain text"
passes "top shows the rate and the latency of operations" \
  grep -Eqx 'put +[1-9][0-9.]* +[0-9.]+ [um]?s +[0-9.]+ [um]?s' "$work/frames"
passes "top lists the nodes" grep -Eq '^5 +up ' "$work/frames"
passes "top has a table of the busiest keys" grep -Eq -A1 '^ +ops/s  hot keys' "$work/frames"
has "$(grep -A1 'hot keys$' "$work/frames" | tail -1)" "in/hot key" "top lists the busiest key first"
is "$(grep -c "$esc" "$work/frames") $(grep -cE '.{81}' "$work/frames")" "0 0" \
  "the plain text has no escape sequences and fits in 80 columns"
COLUMNS=200 "$QUORUMFS" top -n 1 -d 500ms "$mnt" >"$work/wide"
passes "with 200 columns, top shows the keys next to the operations" grep -Eq '^operation .* hot keys$' "$work/wide"
if [ "$(id -u)" -eq 0 ]; then
  other=$(setpriv --reuid 1234 --regid 1234 --clear-groups "$QUORUMFS" top -n 1 -d 0.2s "$mnt")
  is "$(grep -c 'in/hot key' <<<"$other") $(grep -c '^HEALTHY' <<<"$other")" "0 1" \
    "top shows no key names to another user"
fi
has "$("$QUORUMFS" top -n1 -d0.2s "$mnt")" "HEALTHY" "top accepts a value attached to a short option"
fails_with 2 "--delay soon" "top refuses an invalid delay" "$QUORUMFS" top -d soon "$mnt"
fails_with 2 "--count 0" "top refuses a count of 0" "$QUORUMFS" top -n 0 "$mnt"

# ---- a terminal ----
top() { # NAME STEP...
  local name=$1
  shift
  if said=$(timeout 300 python3 "$(dirname "${BASH_SOURCE[0]}")/top_screen.py" "$@" -- "$QUORUMFS" top \
    -d 0.2s "$mnt" 2>&1); then
    ok "$name"
  else
    not_ok "$name" "$said"
  fi
}
top "the key q quits top and restores the terminal" see '^HEALTHY' see '^put +[1-9]' see 'in/hot key' key q end 0
top "top does not redraw unchanged lines" see '^node ' still '^node ' key q end 0
top "the key s cycles through the sort orders" \
  see '\(by node\)' key s see '\(by lag\)' key s see '\(by keys\)' key s see '\(by size\)' key s see \
  '\(by node\)' key q end 0
top "the key h shows and hides the help" \
  see 'q: quit  h: help' see '^node ' key h see '^q +quit' miss '^node ' key h see '^node ' key q end 0
top "top moves the keys next to the operations when the terminal gets wider" \
  see '^operation +ops/s +median +p99$' size 200 see '^operation .* hot keys' key q end 0
top "Ctrl-C restores the terminal" see '^HEALTHY' key '\x03' end SIGINT
for signal in SIGTERM SIGHUP SIGQUIT SIGABRT SIGSEGV; do
  top "top restores the terminal on $signal" see '^HEALTHY' signal $signal end $signal
done
top "Ctrl-Z restores the terminal, and top resumes after fg" \
  see '^HEALTHY' key '\x1a' stopped signal SIGCONT see '^HEALTHY' key q end 0
top "top reports an unresponsive daemon, and q still quits" see '^HEALTHY' run "kill -STOP $daemon" \
  see '^the daemon is not responding' key q end 0 run "kill -CONT $daemon"
kill -CONT "$daemon"
top "top shows that a node is down, and how to fix it" \
  see '^5 +up' run "echo down >'$mnt/.quorumfs/nodes/5/state'" see '^DEGRADED: node 5 is down' see '^To fix: ' see \
  ' up$' see '^5 +down +[0-9]+ keys ' run "echo up >'$mnt/.quorumfs/nodes/5/state'" see '^5 +up' key q end 0
set_state 5 down
narrow=$(COLUMNS=$((${#QUORUMFS} + ${#mnt})) "$QUORUMFS" top -n 1 -d 0.2s "$mnt") # Each path fits, but not both.
is "$(sed -z 's/ \\\n */ /g; s/with:\n */with: /' <<<"$narrow" | grep '^To fix')" \
  "$("$QUORUMFS" status "$mnt" | grep '^To fix')" \
  "the command that top suggests is still valid shell when it wraps onto two lines"
set_state 5 up
within 60 is_up 5

# Prints the raw output that top writes to a terminal.
on_terminal() {
  timeout 60 script -qec "stty rows 24 cols 80; '$QUORUMFS' top -d 0.2s '$mnt' &
    until grep -q HEALTHY '$work/shown'; do sleep 0.05; done; kill \$!; wait" /dev/null </dev/null >"$work/shown"
  cat "$work/shown"
}
if command -v script >/dev/null; then
  passes "top uses colours on a terminal" grep -q "$esc\[32mHEALTHY" <(on_terminal)
  is "$(NO_COLOR=1 on_terminal | grep -c "$esc\[[0-9;]*[1-9]m")" 0 "top uses no colours with NO_COLOR"
  dumb=$(TERM=dumb on_terminal)
  is "$(grep -c "$esc" <<<"$dumb") $(grep -c -m1 '^HEALTHY' <<<"$dumb")" "0 1" "TERM=dumb gets plain text"
else
  skip "top uses colours on a terminal" "no script(1) here"
fi

rm "$work/busy"
wait "$others"
touch "$mnt/linked" && ln "$mnt/linked" "$mnt/alias" && exec 8>>"$mnt/linked"
lists_link() {
  for _ in {1..100}; do echo x >&8; done
  jq -e 'any(.hot_keys[]; (.key == "linked" or .key == "alias") and .per_second > 10)' "$mnt/.quorumfs/status.json"
}
passes "the writes to a hard-linked file count for one of its names" within 60 lists_link
rm "$mnt"/{linked,alias} && for _ in {1..100}; do echo x >&8; done
is_empty "$(jq -r '.hot_keys[].key | select(startswith("/"))' "$mnt/.quorumfs/status.json")" \
  "a file that has lost its names is not listed by its internal key"
exec 8>&-
top "top exits with status 1 when the daemon exits" see '^HEALTHY' run "kill $daemon" end 1
finish
