#!/usr/bin/env bash
# Goal: one host at a time maps a file for writing, and no mapping erases what another host has written. Programs that
# lock the whole file take turns by themselves.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/mappings.sh"
needs_linux 6.6 "shared mappings over etcd" || finish
request_timeout_ms=600000 # A fault must not wait that long for another host.
start_etcd single && mount_host a && mount_host b || exit 1
a=$work/a b=$work/b
export page

overwrite() { printf bbb | dd of="$1" bs="$page" seek="$2" conv=notrunc status=none; } # FILE PAGE
start_reader() {                                                                       # NAME FILE PAGES
  start_program "$1" python3 "$top/tests/lib/mapper.py" "$2" "$3" read-only
  read -r <&"${program_output[$1]}"
}

old_file "$a/held" 2
start_reader early "$b/held" 2
start_mapper holder "$a/held" 2
tell holder 'set 0 NEW' >/dev/null
fails_with 1 "Text file busy" "another host cannot write a file that is mapped for writing" overwrite "$b/held" 1
fails_with 1 "Text file busy" "nor truncate it" truncate -s 0 "$b/held"
is "$(tell holder msync) $(page_of "$b/held" 0)" "ok NEW" "it can read the file"
is "$(tell early evict 'get 0')" NEW "it can map the file for reading"
is "$(tell early evict unprotect 'get 1')" died "a writable mapping through an earlier descriptor gets no page"
end_program early
end_program holder
passes "the file can be written once it is closed" within 60 overwrite "$b/held" 1

# The second size does not fit into the file's record.
for pages in 2 40; do
  old_file "$a/late" "$pages"
  start_reader late "$a/late" "$pages"
  tell late unprotect 'set 0 NEW' >/dev/null
  overwrite "$b/late" 1
  is "$(tell late msync) $(page_of "$b/late" 0) $(page_of "$b/late" 1)" "ok NEW bbb" \
    "$pages pages: a mapping that became writable stores a page that no other host has changed"
  end_program late

  within 60 old_file "$b/late" "$pages"
  start_reader late "$a/late" "$pages"
  tell late unprotect 'set 0 NEW' >/dev/null
  overwrite "$b/late" 0
  is "$(tell late msync)" EIO "$pages pages: it is refused a page that another host has changed"
  end_program late
  is "$(page_of "$a/late" 0) $(page_of "$b/late" 0)" "bbb bbb" "$pages pages: that host's write stays"
  rm "$a/late"
done

old_file "$a/turns" 1
for host in a b; do
  start_reader "$host" "$work/$host/turns" 1
  tell "$host" lock unprotect unlock >/dev/null
done
seen=
for host in a b a b; do
  seen+=$(tell "$host" lock 'get 0')$(tell "$host" "set 0 $host")$(tell "$host" unlock)' '
done
is "$seen" "ooookok aoookok boookok aoookok " "programs that lock the whole file see each other's changes"
for host in a b a b; do
  seen=$(tell "$host" share 'get 0')$(tell "$host" unlock)
  [ "$seen" = boook ] || break
done
is "$seen" boook "they can read in turns under a shared lock"
python3 -c 'import shutil, sys; shutil.copyfile(*sys.argv[1:])' "$a/turns" "$work/backup"
is "$(tell b lock 'set 0 b' msync) $(tell b unlock)" "ok ok" \
  "a program that copies the file between turns disturbs nobody"
tell a lock 'get 0' unlock 'set 0 A' >/dev/null
fails_with 1 "Text file busy" "a change after the unlock excludes other hosts again" overwrite "$b/turns" 0
is "$(tell a lock unlock) $(tell b lock 'get 0') $(tell b unlock)" "ok Aoo ok" "the next lock stores that change"
tell a share 'set 0 S' >/dev/null
fails_with 1 "Text file busy" "a change under a shared lock excludes other hosts" overwrite "$b/turns" 0
end_program a
end_program b

old_file "$a/overtaken" 1
start_reader a "$a/overtaken" 1
tell a lock unprotect 'set 0 NEW' >/dev/null
overwrite "$b/overtaken" 0
is "$(tell a unlock)" EIO "an unlock fails if a write without a lock has overtaken its change"
end_program a

old_file "$a/peeked" 1
start_reader b "$b/peeked" 1
start_mapper a "$a/peeked" 1
tell a 'get 0' >/dev/null
tell b lock unprotect 'set 0 NEW' >/dev/null
is "$(tell b unlock)" EIO "an unlock fails while another host uses its mapping without a lock"
end_program b
end_program a
is "$(page_of "$a/peeked" 0) $(page_of "$b/peeked" 0)" "ooo ooo" "the file then keeps its content"

bytes_read() { awk '$1 == "rchar:" { print $2 }' "/proc/${host_pid[a]}/io"; }
old_file "$a/crowded" 1
start_reader crowded "$a/crowded" 1
tell crowded 'crowd 5000' >/dev/null
before=$(bytes_read) maps=$(wc -c <"/proc/${program_pid[crowded]}/maps")
for _ in {1..20}; do tell crowded evict 'get 0' >/dev/null; done
if needs_linux 6.11 "a search of many mappings"; then
  passes "the daemon does not read a long list of mappings at each fault" \
    test $(($(bytes_read) - before)) -lt $((3 * maps))
fi
tell crowded unprotect evict 'get 0' >/dev/null
fails_with 1 "Text file busy" "it notices a writable mapping in a process of the same size" overwrite "$b/crowded" 0
end_program crowded
finish
