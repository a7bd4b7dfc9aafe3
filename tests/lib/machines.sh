# shellcheck shell=bash
# machines.sh - the machines 10.0.0.N of the guides. A test sources this file first, in place of documents.sh.
#
#   boot 1 8                                          # starts 10.0.0.1 and 10.0.0.8
#   follow fs/doc/configuration.md "Create the store" # runs each block on the machine that its first line names
#
# Each machine has its own network, mount and UTS namespaces, and a fake `ssh` enters them.

if [ -z "${IN_NETWORK-}" ] && unshare --net true 2>/dev/null; then
  IN_NETWORK=yes exec unshare --net bash "$0"
fi
# shellcheck source=tests/lib/documents.sh
. "$(dirname "${BASH_SOURCE[0]}")/documents.sh"
if [ -z "${IN_NETWORK-}" ] || ! ip link add name switch up type bridge || ! ip link add name trial type veth; then
  skip "the guide works on several machines" "cannot create a bridge between network namespaces"
  finish
fi
ip link set lo up
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
mkdir -p "$work/bin" /etc/quorumfs /etc/systemd/system /var/lib/etcd
PATH=$work/bin:$PATH

cat >"$work/bin/ssh" <<END
#!/bin/bash
exec nsenter --target "\$(cat "$work/\${1#root@}")" --net --mount --uts --root --wd \
  env -i -C / PATH="$PATH" HOME="$HOME" QUORUMFS_PERTURB_HEAP="${QUORUMFS_PERTURB_HEAP-}" sh -c "\${*:2}"
END
cat >"$work/bin/scp" <<'END'
#!/bin/bash
target=${!#}
for file in "${@:2:$#-2}"; do
  ssh "${target%%:*}" "install -m $(stat -c %a "$file") /dev/stdin ${target#*:}/${file##*/}" <"$file" || exit
done
END
# A write in progress keeps a mount busy, so an administrator repeats the unmount.
cat >"$work/bin/quorumfs" <<END
#!/bin/bash
if [ "\$1" = umount ]; then
  for _ in {1..600}; do
    "$QUORUMFS" "\$@" 2>/dev/null && exit
    mountpoint -q "\${!#}" || break
    sleep 0.1
  done
fi
exec "$QUORUMFS" "\$@"
END
cat >"$work/bin/etcdctl" <<END
#!/bin/bash
exec env PATH="${PATH#*:}" etcdctl --dial-timeout 60s --command-timeout 60s "\$@"
END
# This fake runs the commands of the units and their drop-ins. Its `poweroff` cuts the machine off without any notice.
cat >"$work/bin/systemctl" <<'END'
#!/bin/bash
unit=${!#}
setting() { cat /etc/systemd/system/"$unit".service{,.d/*.conf} 2>/dev/null | sed -n "s/^$1=//p" | tail -1; }
case $* in
"restart --no-block etcd")
  set -a && . /etc/default/etcd
  program=$(setting ExecStart)
  setsid -f setpriv --reuid etcd --regid etcd --clear-groups "${program:-etcd}" &>/var/lib/etcd/log </dev/null
  ;;
"stop etcd") while pkill --ns $$ --nslist net --runstates R,S,D -x etcd; do sleep 0.1; done ;;
"reload-or-restart nginx" | "start nginx")
  action=ExecStart
  [ ! -s /run/nginx.pid ] || action=ExecReload MAINPID=$(</run/nginx.pid) # `nginx -t` leaves the file empty.
  eval "$(setting $action)" &>/run/nginx.log </dev/null
  ;;
"enable --now nginx-sync")
  setsid -f bash -c "while :; do $(setting ExecStart | sed 's/\$\$/$/g'); sleep 1; done" &>/run/sync.log </dev/null
  ;;
daemon-reload | "stop nginx nginx-sync") ;;
poweroff) ip link set eth0 down ;;
*) exit 1 ;;
esac
END
chmod +x "$work"/bin/*

boot() { # NUMBER...
  local number address
  for number; do
    address=10.0.0.$number
    unshare --net --mount --propagation unchanged --uts sleep infinity &
    disown
    echo $! >"$work/$address" && within 60 grep -qx sleep /proc/$!/comm &&
      ip link add name "port$number" up master switch type veth peer name eth0 netns $! &&
      on "$number" "hostname machine$number
        for own in /etc/quorumfs /etc/default /etc/systemd/system /var/lib/etcd /mnt /run $HOME; do
          mount -t tmpfs -o mode=755 none \$own
        done
        chown etcd: /var/lib/etcd
        ip link set lo up; ip link set eth0 up; ip address add $address/24 dev eth0" || return
  done
}

on() { ssh "10.0.0.$1" "exec bash -ec $(printf "'%s'" "${2//\'/\'\\\'\'}")"; } # NUMBER SCRIPT
as_admin() { on 1 ". ~/admin/env; $1"; }

# run_block FILE: runs a block that `blocks` has extracted.
run_block() { on "$(sed -n '1s/^# on 10\.0\.0\.\([0-9]\)$/\1/p' "$1")" "$(cat "$1")" </dev/null; }

# follow GUIDE HEADING [NUMBER...]: runs the section's scripts, or only those with these numbers. The output of the last
# one stays in $work/said.
follow() {
  local block status
  blocks "$1" "$2"
  for block in "$work"/blocks/*.sh; do
    [[ $# -eq 2 || " ${*:3} " == *" $((10#$(basename "$block" .sh))) "* ]] || continue
    run_block "$block" >"$work/said" 2>&1
    status=$?
    is "$status" 0 "$2: block $(basename "$block" .sh) succeeds"
    [ "$status" -eq 0 ] || { diag "$(tail "$work/said")" && finish; }
    echo "$2 ${block##*/}" >>"$work/followed"
  done
}

# create_store MEMBERS: follows the first section of the guide. Like etcdctl above, the mounts get time limits that
# outlast any stall of the machine.
create_store() {
  follow fs/doc/configuration.md "Create the store" 1
  on 1 "sed -i 's/^members=.*/members=\"$1\"/' ~/admin/env
    echo options+=,timeout=120s,lease=3600s >>~/admin/env"
  follow fs/doc/configuration.md "Create the store" 2 3
}
