#!/bin/bash
# Goal: reading or changing a listed directory over etcd needs few requests and few packets, and still shows every
# change of another host. tests/sim/etcd/read_ahead.c tests the changes that race with such a request.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"

value() { printf "%$1s" "$2"; } # SIZE TEXT
fill() {                        # DIRECTORY COUNT SIZE
  mkdir "$work/a/$1" && for i in $(seq 100 $((99 + $2))); do value "$3" "old$i" >"$work/a/$1/$i"; done
}
# fetches COMMAND...: prints how many values each request has fetched while the command ran, as the trace shows.
fetches() {
  local from
  from=$(wc -l <"$work/log")
  "$@" >"$work/output"
  tail -n +$((from + 1)) "$work/log" | awk '/transaction/ && (n = gsub(/get fs\/v\//, "")) { print n }' | xargs
}
read_all() { cat "$1"/*; }

start_etcd single && mount_host a || exit 1
fill small 70 1024 && fill large 8 16000 && fill changed 8 1024 && fill unlisted 3 1024 || exit 1
fill probed 100 1 && dd if=/dev/urandom of="$work/a/big" bs=1M count=3 iflag=fullblock status=none || exit 1
fill moved 40 1024 && fill linked 40 1024 && fill saved 40 1024 || exit 1
mount_host b debug && ls "$work/b" >/dev/null || exit 1

is_empty "$(fetches ls -l "$work"/b/{small,large,changed})" "ls -l fetches no data"
is "$(fetches read_all "$work/b/small")" "1 33 33 3" "from the second file on, one request fetches the data of 32 more"
is "$(cksum <"$work/output")" "$(read_all "$work/a/small" | cksum)" "each file has its own data"
is "$(fetches read_all "$work/b/large")" "1 5 2" "a request fetches at most 64 KiB in advance"
is "$(fetches cat "$work"/b/unlisted/{100,101,102})" "1 1 1" "nothing is fetched in advance without a listing"

# traced PATTERN COMMAND...: prints how many requests have matched the pattern while the command ran.
traced() {
  local from
  from=$(wc -l <"$work/log")
  "${@:2}" >"$work/output"
  tail -n +$((from + 1)) "$work/log" | grep -c "transaction.*$1"
}
probe() { for i in $(seq "$1" "$2"); do [ ! -e "$work/b/probed/$i" ] || echo "$i"; done; }
is "$(traced 'get fs/e/[0-9]*/\.\.\.' probe 100 104)" 0 "a few lookups list no directory"
is "$(traced 'get fs/e/' probe 105 299) $(wc -l <"$work/output")" "2 95" \
  "further lookups count and list a small directory, and then fetch no name, whether it exists or not"
touch "$work/a/probed/300" && rm "$work/a/probed/199"
is "$(probe 198 301 | xargs)" "198 300" "the listed directory shows the changes of another host"
is "$(traced 'get data/p/' dd if="$work/b/big" bs=128k iflag=direct status=none)" 3 "a read fetches each blob once"
passes "it returns the file's bytes" cmp "$work/a/big" "$work/output"

# for_each_name DIRECTORY PYTHON: runs the code for 40 names. `source` is that directory, and `target` is a new one.
for_each_name() {
  python3 -c "import os, sys
source, target = (os.open(sys.argv[1] + suffix, os.O_RDONLY) for suffix in ('', '-target'))
for name in sorted(os.listdir(source)): $2" "$work/b/$1"
}
mkdir "$work"/b/{moved,linked,saved,linked-target}-target && ls "$work/b" >/dev/null
move='os.rename(name, name, src_dir_fd=source, dst_dir_fd=target)'
is "$(fetches for_each_name moved "$move")" "1 33 6" "renames fetch the data of listed files in advance"
is "$(fetches for_each_name linked "${move/rename/link}")" "1 33 6" "so do hard links"
is "$(cat "$work"/a/{moved,linked}-target/* | tr -d ' ')" "$(printf old%s {100..139} {100..139})" \
  "each new name has its own data"
create='os.close(os.open(name + ".new", os.O_CREAT | os.O_WRONLY, dir_fd=source))'
is "$(traced 'get fs/t/.*\.new' for_each_name saved "$create")" 6 \
  "after a few creations in a listed directory, its tombstones are listed too"

# Prints how many LOOKUP requests in the trace have had to ask etcd. The daemon's own requests can add a few.
confirmed_lookups() { grep -A1 'opcode: LOOKUP' "$work/log" | grep -c 'transaction.*: get fs/h/last$'; }
before=$(confirmed_lookups)
for_each_name linked-target "$move"
passes "a rename between directories does not confirm the lookup of its source again" \
  test $(($(confirmed_lookups) - before)) -lt 20

rm "$work/a/changed/107"
rm "$work/a/changed/107"
is "$(fetches cat "$work"/b/changed/{100,101})" "1 7" \
  "the rest of a directory is fetched, although a listed file is gone"
value 1024 new >"$work/a/changed/102"
is "$(cat "$work/b/changed/102")" "$(value 1024 new)" \
  "a file that was fetched in advance shows another host's overwrite"
printf more >>"$work/a/changed/103"
is "$(cat "$work/b/changed/103")" "$(value 1024 old103)more" "it shows an append"
mv "$work/a/changed/104" "$work/a/changed/105"
is "$(cat "$work/b/changed/105")" "$(value 1024 old104)" "it shows a rename over it"
rm "$work/a/changed/106"
fails_with 1 "No such file" "it shows a removal" cat "$work/b/changed/106"
value 1024 back >"$work/a/changed/107"
is "$(cat "$work/b/changed/107")" "$(value 1024 back)" "a file that was found missing in advance can return"
unmount_host b

# The relay prints a line for each answer to a PING. A host sends at most one per tick, which lasts 50 ms.
start_server relay python3 -u "$top/tests/mount/etcd/ping_counter.py" "$etcd_host" 23911 23791
within 60 listens 23911 || exit 1
answers() { wc -l <"$etcd_dir/relay.log"; }
has_answered() { [ "$(answers)" -gt "$1" ]; }
etcd_endpoints=http://$etcd_host:23911 mount_host b || exit 1
began_us=${EPOCHREALTIME/./} before=$(answers)
read_all "$work/b/small" >/dev/null
count=$(($(answers) - before)) ticks=$(((${EPOCHREALTIME/./} - began_us) / 50000))
passes "a host does not answer a PING of etcd for each request" test "$count" -le $((ticks + 3))
within 60 has_answered "$(answers)"
is $? 0 "a host does not leave etcd's PINGs unanswered"

for host in a b; do unmount_host $host; done
finish
