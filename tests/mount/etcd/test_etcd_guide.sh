#!/usr/bin/env bash
# Goal: the commands in fs/doc/etcd.md work as written. Each simulated machine has its own network, mount, UTS and PID
# namespaces, and a fake `ssh` enters them.
if [ -z "${IN_NETWORK-}" ] && unshare --net true 2>/dev/null; then
  IN_NETWORK=yes exec unshare --net bash "$0"
fi
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/documents.sh"
guide=fs/doc/etcd.md
if [ -z "${IN_NETWORK-}" ] || ! ip link add name switch up type bridge ||
  ! ip link add name trial type veth; then
  skip "the setup of three machines works" "cannot create a bridge between network namespaces"
  finish
fi
ip link set lo up
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
passes "quorumfs is installed" meson install -C "${QUORUMFS%/*}" --no-rebuild
mkdir "$work/bin" "$work/desk"
PATH=$work/bin:$PATH
cd "$work/desk" || exit 1

etcd --data-dir "$work/single" 2>"$work/single.log" &
single=$!
within 120 etcdctl get health
play_section $guide "Try it on one machine"
play_manual takeover
# Run the unit's command with the documented drop-in.
drop_in=$(sed -n 's,^Environment=QUORUMFS_STORE=\(.*\)\.\.\.$,\1http://127.0.0.1:2379,p' "$top/$guide")
read -r -a unit < <(sed -n "s,^ExecStart=/usr/bin/\(.*\) %f,\1,p" "$top/fs/dist/quorumfs@.service")
QUORUMFS_STORE=$drop_in QUORUMFS_OPTIONS=allow_other bash -c "exec ${unit[*]} /mnt/unit" 2>"$work/unit.log" &
passes "the unit with the drop-in mounts the store in etcd" within 60 grep -qx blue /mnt/unit/colour
quorumfs umount -q /mnt/unit
# This wrapper types root's password.
etcdctl() { if [ "$*" = "user add root" ]; then command etcdctl user add root:secret; else command etcdctl "$@"; fi; }
export -f etcdctl
play_section fs/doc/security.md "Enable authentication in etcd"
unset -f etcdctl
passes "etcd then refuses an anonymous client" not etcdctl get health
has "$(etcdctl --user root:secret --command-timeout 60s user get 10.0.0.3)" files "each host has the role"
kill $single

cat >"$work/bin/ssh" <<END
#!/bin/bash
exec nsenter --target "\$(cat "$work/\${1#root@}")" --net --mount --uts --pid --root --wd \
  sh -c "\${*:2}"
END
# This fake systemctl starts etcd as Debian's etcd.service does. Its `poweroff` cuts the machine off without any notice.
cat >"$work/bin/systemctl" <<'END'
#!/bin/bash
case $* in
"restart --no-block etcd")
  set -a && . /etc/default/etcd
  program=$(sed -n 's/^ExecStart=//p' /etc/systemd/system/etcd.service.d/*.conf | tail -1)
  setsid -f setpriv --reuid etcd --regid etcd --clear-groups "$program" &>/var/lib/etcd/log </dev/null
  ;;
daemon-reload) ;;
poweroff) ip link set eth0 down ;;
*) exit 1 ;;
esac
END
# This fake curl serves a release that consists of this machine's etcd. Before 3.5, etcdctl had the commands of etcdutl.
release=etcd-v3.6.14-linux-$(dpkg --print-architecture)
mkdir -p "$work/release/$release" && cd "$work/release" || exit 1
cp "$(command -v etcd)" "$(command -v etcdctl)" "$release" &&
  cp "$(command -v etcdutl || command -v etcdctl)" "$release/etcdutl" && tar czf "$release.tar.gz" "$release" &&
  sha256sum "$release.tar.gz" >SHA256SUMS && cd "$work/desk" || exit 1
cat >"$work/bin/curl" <<END
#!/bin/bash
for word; do [[ \$word != https://* ]] || cp "$work/release/\${word##*/}" . || exit; done
END
chmod +x "$work"/bin/*
mkdir -p /etc/quorumfs /var/lib/etcd

find_init() { pgrep -P "$1" >"$work/$2"; } # PARENT ADDRESS
boot() {                                   # NUMBER
  local address=10.0.0.$1
  unshare --net --mount --propagation unchanged --uts --pid --fork --kill-child sleep infinity &
  # shellcheck disable=SC2029 # The number and the address are meant to expand here.
  within 60 find_init $! "$address" &&
    ip link add name "port$1" up master switch type veth peer name eth0 netns $! &&
    ssh "$address" "set -e; hostname machine$1; mount -t proc proc /proc
      for own in /etc/quorumfs /etc/default /var/lib/etcd /mnt /run; do
        mount -t tmpfs none \$own
      done
      ip link set lo up; ip link set eth0 up; ip address add $address/24 dev eth0"
}
for machine in 1 2 3; do boot $machine || exit 1; done
play_section $guide "Set up three machines"
has "$(ssh 10.0.0.1 cat /mnt/kv/colour 2>&1)" "Host is down" \
  "the machine that is cut off does not answer with the old value"

all_are_up() { [[ $(ssh 10.0.0.2 quorumfs status /mnt/kv) == "HEALTHY: 3 of 3 "* ]]; }
has_no_etcd() { ! ssh "$1" pgrep --runstates R,S,D -x etcd >/dev/null; }
stop_etcd() { ssh "$1" pkill -KILL -x etcd && within 60 has_no_etcd "$1"; }
ctl() {
  ssh 10.0.0.1 "cd /etc/quorumfs &&
    etcdctl --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert host.crt --key host.key $*"
}
ssh 10.0.0.1 ip link set eth0 up && within 120 all_are_up || exit 1
mkdir backup && ctl snapshot save "$PWD/backup/etcd.db" &>/dev/null || exit 1

sleep 6 # etcd changes its members only after they have been connected for five seconds.
stop_etcd 10.0.0.3 && ssh 10.0.0.3 rm -r /var/lib/etcd/quorumfs || exit 1
within 120 ctl put elected yes || exit 1 # The lost member may have been the leader.
play_section $guide "A member has lost its disk"
passes "the new member joins the cluster" within 120 all_are_up
is "$(ssh 10.0.0.3 'echo red > /mnt/kv/colour' && ssh 10.0.0.2 cat /mnt/kv/colour)" red "the mounts still work"

for machine in 1 2 3; do ssh 10.0.0.$machine quorumfs umount -q /mnt/kv || exit 1; done
for machine in 1 2 3; do stop_etcd 10.0.0.$machine || exit 1; done
play_section $guide "Back up and restore etcd and the bucket"
within 120 ctl endpoint health --cluster || exit 1
eval "$(grep '^options+\?=' "$top/$guide")"
# shellcheck disable=SC2154 # The guide sets $options.
passes "the restored cluster can be taken over" ssh 10.0.0.1 quorumfs takeover -o "$options"
is "$(ssh 10.0.0.2 "quorumfs mount -q -o $options /mnt/kv && cat /mnt/kv/colour")" green \
  "it has the value of the backup"
finish
