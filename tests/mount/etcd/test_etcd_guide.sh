#!/usr/bin/env bash
# Goal: the commands in fs/doc/etcd.md work as written, and fs/doc/configuration.md also works with three members.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/machines.sh"
guide=fs/doc/etcd.md

etcd --data-dir "$work/single" 2>"$work/single.log" &
single=$!
within 120 etcdctl get health
play_section $guide "Try it on one machine"
play_manual takeover
# Run the unit's command with the documented drop-in.
drop_in=$(sed -n 's,^Environment=QUORUMFS_STORE=\(.*\)\.\.\.$,\1http://127.0.0.1:2379,p' "$top/$guide")
read -r -a unit < <(sed -n "s,^ExecStart=/usr/bin/\(.*\) %f,\1,p" "$top/fs/dist/quorumfs@.service")
run_unit() { QUORUMFS_STORE=$drop_in QUORUMFS_OPTIONS=allow_other bash -c "exec ${unit[*]} /mnt/unit"; }
run_unit 2>"$work/unit.log" &
passes "the unit with the drop-in mounts the store in etcd" within 60 grep -qx blue /mnt/unit/colour
quorumfs umount -q /mnt/unit
etcdctl del --prefix / >/dev/null
has "$(run_unit 2>&1)" "no store exists" "it creates none in an emptied etcd"
kill $single

# This fake curl serves a release that consists of this machine's etcd. Before 3.5, etcdctl had the commands of etcdutl.
release=etcd-v3.6.14-linux-$(dpkg --print-architecture)
mkdir -p "$work/release/$release" && cd "$work/release" || exit 1
real() { PATH=${PATH#*:} command -v "$1"; }
cp "$(real etcd)" "$(real etcdctl)" "$release" && cp "$(real etcdutl || real etcdctl)" "$release/etcdutl" &&
  tar czf "$release.tar.gz" "$release" && sha256sum "$release.tar.gz" >SHA256SUMS || exit 1
install /dev/stdin "$work/bin/curl" <<END
#!/bin/bash
for word; do [[ \$word != https://* ]] || cp "$work/release/\${word##*/}" . || exit; done
END

boot 1 2 3 8 9 || exit 1
follow $guide "Run three members"
# shellcheck disable=SC2016 # This prints the guide's own text.
create_store "$(sed -n 's/.*`members="\([^"]*\)"`.*/\1/p' "$top/$guide")"
for title in "Add a machine" "Add a reader" "Encrypt secrets" "Change the encryption key"; do
  follow fs/doc/configuration.md "$title"
done
run_and_compare() { on 1 "$1" >"$work/said" 2>&1 </dev/null; said_as "$2"; }
blocks $guide "Run three members"
play "$work"/blocks/*.console
is "$(on 8 "cat /mnt/kv/colour")" green "the other machine reads what was written without one member"

all_are_up() { [[ $(on 1 "quorumfs status /mnt/kv") == *" 3 of 3 etcd members are up"* ]]; }
on 3 "ip link set eth0 up" && within 120 all_are_up || exit 1
follow fs/doc/configuration.md "Restore a backup" 1

sleep 6 # etcd changes its members only after they have been connected for five seconds.
on 3 "systemctl stop etcd; rm -r /var/lib/etcd/quorumfs" || exit 1
within 120 as_admin "etcdctl put elected yes" || exit 1 # The lost member may have been the leader.
follow $guide "A member has lost its disk"
passes "the new member joins the cluster" within 120 all_are_up
is "$(on 1 "echo red >/mnt/kv/colour" && on 8 "cat /mnt/kv/colour")" red "the mounts still work"

follow fs/doc/configuration.md "Restore a backup" 2 3
is "$(on 9 "cat /mnt/kv/colour")" green "the restored cluster has the value of the backup"
finish
