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
  setsid -f setpriv --reuid etcd --regid etcd --clear-groups etcd &>/var/lib/etcd/log </dev/null
  ;;
poweroff) ip link set eth0 down ;;
*) exit 1 ;;
esac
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
finish
