#!/usr/bin/env bash
# Goal: over etcd, refused changes to a mapping are stored later or become unreadable for all hosts. They are discarded
# if the host has lost its lock, or if another host has changed the file.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/mappings.sh"
needs_linux 6.6 "shared mappings over etcd" || finish
start_etcd single && mount_host b || exit 1
direct=$etcd_endpoints
start_relay() {
  start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23891:23791 && within 60 listens 23891
}
start_relay && etcd_endpoints=${direct//:2379/:2389} request_timeout_ms=5000 mount_host a || exit 1
a=$work/a b=$work/b
mnt=$a daemon=${host_pid[a]}

can_write() { echo probe >"$a/probe"; }
cut_off() { kill_server relay; }
reconnect() { start_relay && within 120 can_write; }
fill_etcd() {
  python3 - "$etcd_host:23791" <<'END'
import http.client, sys
member = http.client.HTTPConnection(sys.argv[1])
member.request("POST", "/v3/maintenance/alarm", '{"action": "ACTIVATE", "alarm": "NOSPACE"}')
sys.exit(member.getresponse().status != 200)
END
}
free_etcd() { etcd_ctl alarm disarm >/dev/null && within 120 can_write; }
is_settled() { host_shows a '.unstored_files == 0'; }
overwrite() { head -c "$page" /dev/zero | tr '\0' b | dd of="$1" bs="$page" conv=notrunc status=none; }

for name in saved missing changed changed_later; do
  old_file "$a/$name" 2
  start_mapper $name "$a/$name" 2
done
# Another host can change a mapped file only if its program locks it whole.
for name in changed changed_later; do tell $name lock >/dev/null; done
is "$(page_of "$b/missing" 0)" ooo "another host has read the old page"
fill_etcd
for name in saved missing changed changed_later; do
  is "$(tell $name 'set 0 NEW' msync)" ENOSPC "$name: a full store refuses the write-back"
done
end_program missing
end_program changed_later
is "$(page_of "$a/missing" 0) $(page_of "$a/missing" 1)" "EIO ooo" "the refused page is unreadable"
within 60 host_shows a '.incomplete_files == 2'
cut_off
etcd_ctl alarm disarm >/dev/null
within 120 overwrite "$b/changed" && overwrite "$b/changed_later"
reconnect
end_program saved
end_program changed
passes "all files are settled" within 60 is_settled
is "$(page_of "$a/saved" 0) $(page_of "$b/saved" 0)" "NEW NEW" "the last close stores a refused page"
is "$(page_of "$b/missing" 0) $(page_of "$b/missing" 1)" "EIO ooo" "a missing page is unreadable for another host"
for name in changed changed_later; do
  is "$(page_of "$a/$name" 0) $(page_of "$b/$name" 0)" "bbb bbb" "$name: another host's write stays, and is readable"
  passes "$name: the log reports the discarded page" within 60 grep -q "discarded refused .* '$name'" "$work/log"
done
overwrite "$b/missing"
is "$(page_of "$a/missing" 0)" bbb "any host can overwrite a missing page"

old_file "$a/locked" 2
start_mapper locked "$a/locked" 2
old_file "$a/guarded" 2 && old_file "$a/unrelated" 2
start_program guarded flock "$a/guard" python3 "$top/tests/lib/mapper.py" "$a/guarded" 2
read -r <&"${program_output[guarded]}"
start_mapper unrelated "$a/unrelated" 2
tell locked lock 'get 0' >/dev/null
cut_off
expire_host a
flock "$b/locked" flock "$b/guard" true
start_relay && within 120 host_shows a '.lost_locks == 2'
is "$(tell locked 'set 0 NEW' msync | sed 's/^E.*/refused/')" refused "a write-back fails after the loss of a lock"
for name in guarded unrelated; do tell $name 'set 0 NEW' msync >/dev/null; done
end_program unrelated
end_program guarded
end_program locked
within 120 can_write && within 60 is_settled
is "$(page_of "$a/guarded" 0) $(page_of "$b/guarded" 0)" "ooo ooo" "the lost lock of a parent process discards a page"
is "$(page_of "$b/unrelated" 0 | sed s/NEW/EIO/)" EIO "the lost lock of another program does not"
is "$(page_of "$a/locked" 0) $(page_of "$b/locked" 0)" "ooo ooo" "such a page is neither stored nor marked"

sqlite_survives full fill_etcd free_etcd
has_rows "$a/full-killed" 10 "full: the database of a killed writer opens again"
sqlite_survives outage cut_off reconnect
within 60 is_settled
has_rows "$b/outage-killed" 10 "outage: the database of a killed writer opens on another host"
finish
