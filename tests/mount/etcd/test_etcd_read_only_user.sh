#!/usr/bin/env bash
# Goal: a mount with `ro` needs only a read-only etcd user and bucket key, and its reads are current.
# tests/sim/etcd/read_only_users.c tests conversions, restores and clocks.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
unset S3_SERVER
start_etcd users && start_s3 || exit 1
{
  etcd_ctl user add web:secret-of-alice && etcd_ctl role add readers &&
    etcd_ctl role grant-permission readers --prefix read /quorumfs/ && etcd_ctl user grant-role web readers
} >/dev/null || exit 1
(umask 077 && echo "reader:$s3_secret" >"$work/reader.key")
reader=login=web,s3_key_file=$work/reader.key

eventually() { within 120 "${@:2}"; is $? 0 "$1"; } # NAME COMMAND...

mount_host a && mount_host leased read_leases || exit 1
mkdir "$work/a/app" && echo 1 >"$work/a/app/key" && head -c 300k /dev/urandom >"$work/a/large" || exit 1
cp /bin/true "$work/a/program" && cat "$work"/leased/app/{key,key,key} >/dev/null && echo 1 >"$work/a/last" || exit 1

mount_is_refused "$(etcd_options),$reader" "read access and the option ro" "a writable mount is refused"
mount_is_refused "$(etcd_options),$reader,ro,read_leases" "use stale_reads=" "so is read_leases"
mount_host web "$reader,ro" && mount_host cached "$reader,ro,stale_reads=1s" && mount_host trusted ro || exit 1

is "$(cd "$work/web" && echo ./* ./app/*)" "./app ./large ./last ./program ./app/key" "the reader lists the store"
passes "it reads a large file" cmp "$work/a/large" "$work/web/large"
passes "it runs a program" "$work/web/program"
fails_with 1 "Read-only file system" "it cannot write" touch "$work/web/new"
has "$(flock -s "$work/web/app/key" true 2>&1)" "No locks available" "its locks fail with ENOLCK"
passes "a read-only mount whose user may write still takes locks" flock -s "$work/trusted/app/key" true
has "$("$QUORUMFS" status "$work/web")" "etcd lets this host only read" "status names its access"
is "$(host_status web '[.health, .read_only_user] | join(" ")') $(host_status trusted .read_only_user)" \
  "$(host_status a .health) true false" "it is as healthy as a writer"
is "$(host_status web '.warning // "" | contains("CVE-2026-73499")')" \
  "$(host_status web '[.members[].version | values][0] | split(".") | map(tonumber) |
     . < [3, 5, 33] or (. >= [3, 6] and . < [3, 6, 14]) or . == [3, 7, 0]')" \
  "status warns if etcd lets it watch keys beyond its grant"

# Neither reader can preserve an open file in the store, as other hosts do.
for host in web cached; do
  for size in 100 200000; do
    for loss in remove rename put; do
      file=open-$host-$size-$loss
      head -c $size /dev/urandom | tee "$work/old" >"$work/a/$file" &&
        within 60 cmp -s "$work/old" "$work/$host/$file" &&
        exec {early}<"$work/$host/$file" {late}<"$work/$host/$file" || exit 1
      [[ $loss == remove ]] && exec {kept}>>"$work/a/$file"
      case $loss in
        remove) rm "$work/a/$file" && echo more | tee -a "$work/old" >&$kept ;;
        rename) echo new >"$work/a/new" && mv "$work/a/new" "$work/a/$file" ;;
        put) "$QUORUMFS" put -q "$work/a/$file" new ;;
      esac
      mkdir "$work/a/$file.done" && within 60 test -e "$work/$host/$file.done" || exit 1
      is "$(cksum <&$early)" "$(cksum <"$work/old")" "$host reads an open file of $size bytes after a $loss"
      if [[ $loss == remove ]]; then
        exec {kept}>&-
        is "$(cksum <&$late)" "$(cksum <"$work/old")" "it still does when the writer has closed the file"
      fi
      exec {early}<&- {late}<&-
    done
  done
done
is "$(cat "$work"/{web,cached}/.quorumfs/log | grep -c preservation)" 0 "the readers log no failure for these files"

"$QUORUMFS" watch "$work/web/app" >"$work/events" &
watcher=$!
is_watching() { echo 1 >"$work/a/app/probe" && grep -q probe "$work/events"; }
within 60 is_watching || exit 1
follows() { # WHEN
  local value seen=
  for value in {1..20}; do
    echo "$1 $value" >"$work/a/app/key" && [ "$(<"$work/web/app/key")" = "$1 $value" ] || seen+=" $value"
  done
  is "$seen" "" "$1: each read shows the last write"
  echo "$1" >"$work/a/app/$1"
  is "$("$QUORUMFS" get --json --recursive "$work/web/app")" \
    "$("$QUORUMFS" get --json --recursive "$work/a/app" | sed "s,$work/a/,$work/web/,g")" "$1: so does get --recursive"
  eventually "$1: watch reports a new key" grep -q "$1" "$work/events"
  eventually "$1: a mount with stale_reads follows" test -e "$work/cached/app/$1"
}
follows before
kill_member "$(etcd_leader)"
follows after-election
kill "$watcher"
wait "$watcher"

"$QUORUMFS" put -q --ttl 1s "$work/a/lease" value
for host in a leased trusted; do unmount_host $host; done
eventually "a key expires although no writer is mounted" not test -e "$work/web/lease"
is "$(host_status web '.last_error // "" | test("denied")') $(grep -c ' 403$' "$etcd_dir/s3.log")" "false 0" \
  "the readers have attempted no write"
for host in web cached; do unmount_host $host; done

# A host counts as cut off only after its timeout.
mount_host web "$reader,ro,timeout=5s,lease=2s" || exit 1
etcd_ctl user revoke-role web readers >/dev/null
cannot_read() { "$QUORUMFS" status "$work/web" | grep -q '^CANNOT READ: .*etcd denies access'; }
eventually "status reports that the right to read is gone" cannot_read
"$QUORUMFS" status "$work/web" >/dev/null
is "$? $(host_status web .reads_denied)" "2 true" "so do its exit status and its JSON"
unmount_host web
finish
