#!/usr/bin/env bash
# Goal: systemd accepts the unit quorumfs@.service, and the daemon reports readiness and shutdown as Type=notify
# requires. The test first replaces systemd's socket with its own. Then a private systemd instance starts, restarts and
# stops the unit, and runs the guide's units for nginx and `quorumfs sync`.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
unit=$work/units/quorumfs@.service
mkdir "$work/units"
# systemd requires the unit's program to exist.
sed "s,/usr/bin/quorumfs,$(readlink -f "$QUORUMFS")," "$top/fs/dist/quorumfs@.service" >"$unit"
if command -v systemd-analyze >/dev/null; then
  said=$(SYSTEMD_UNIT_PATH="$work/units:" systemd-analyze --man=no verify "$unit" 2>&1)
  is "$? $(grep -F quorumfs@ <<<"$said")" "0 " "systemd accepts the unit"
else
  skip "systemd accepts the unit" "no systemd-analyze here"
fi
setting() { sed -n "s/^$1=//p" "$unit"; }
is "$(setting Type) $(setting StateDirectory)" "notify quorumfs" \
  "the unit has Type=notify and a state directory for stores"

# listen.py writes each datagram that it receives to a file, as one line.
cat >"$work/listen.py" <<'END'
import socket, sys
name, out = sys.argv[1:]
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as end, open(out, "w", buffering=1) as file:
    end.bind("\0" + name[1:] if name[0] == "@" else name)
    print("listening", file=file)
    while True:
        print(end.recv(4096).decode(), file=file)
END
listen() { # SOCKET FILE
  python3 "$work/listen.py" "$1" "$2" &
  listener=$!
  within 60 grep -q listening "$2"
}
stop_listening() {
  kill "$listener"
  wait "$listener" 2>/dev/null
}

# Build the command that systemd would run for an instance of the unit, whose mount point is %f.
mkdir "$work/state" "$work/state/$(setting StateDirectory)"
read -r -a command <<<"$(setting ExecStart | sed "
  s,\${QUORUMFS_STORE},$(setting Environment=QUORUMFS_STORE),
  s,\${QUORUMFS_OPTIONS},$(setting Environment=QUORUMFS_OPTIONS),
  s,%S,$work/state,; s,%i,unit,; s,%f,$work/unit,")"
if [ "$(id -u)" -ne 0 ]; then # The unit uses allow_other, which needs root.
  skip "the unit's command mounts a store" "only root can run the unit's command"
else
  fails_with 2 "forbids creating a store" "the unit's command creates no store" "${command[@]}"
  store=$work/state/quorumfs/unit mount_store && unmount_store
  listen "$work/notify" "$work/told"
  NOTIFY_SOCKET=$work/notify "${command[@]}" >"$work/out" 2>>"$work/log" &
  daemon=$!
  echo "$daemon" >>"$work/pids"
  passes "the unit's command sends READY=1" within 60 grep -qx READY=1 "$work/told"
  is "$(echo x >"$work/unit/k" && cat "$work/unit/k") $(ls "$work/state/quorumfs")" "x unit" \
    "the mount works after READY=1, with its store in the state directory"
  exec 8<"$work/unit/k"
  kill -TERM "$daemon"
  wait "$daemon"
  is "$?" 0 "the daemon exits with status 0 on SIGTERM while a file is open"
  exec 8<&-
  within 60 grep -qx STOPPING=1 "$work/told" # The listener may not have written the message yet.
  is "$(grep -v ^EXTEND_TIMEOUT_USEC= "$work/told")" "listening
READY=1
STOPPING=1" "the daemon sends STOPPING=1 when it shuts down"
  passes "the daemon unmounts the store when it shuts down" not is_mounted "$work/unit"
  stop_listening
fi

listen "@quorumfs-test-$$" "$work/told2"
NOTIFY_SOCKET=@quorumfs-test-$$ mount_store nodes=1 || exit 1
passes "the daemon sends READY=1 to an abstract socket" within 60 grep -qx READY=1 "$work/told2"
unmount_store
# A background mount sends no notification, because its daemon is only a child of the process that systemd started.
NOTIFY_SOCKET=@quorumfs-test-$$ "$QUORUMFS" mount -q -o "store=$store" "$mnt"
"$QUORUMFS" umount "$mnt"
within 60 grep -qx STOPPING=1 "$work/told2"
is "$(tail -n +2 "$work/told2" | grep -v ^EXTEND_TIMEOUT_USEC=)" "READY=1
STOPPING=1" "a background mount sends no notification"
stop_listening
NOTIFY_SOCKET=$work/nobody mount_store || exit 1
is "$(echo y >"$mnt/k" && cat "$mnt/k")" y "the mount works when nothing listens on NOTIFY_SOCKET"

# Runs systemd as process 1 in new namespaces. It sees this system's files read-only, has only our unit and the
# mandatory ones, and cannot change any kernel setting.
boot() { # ROOT: must be called inside the new namespaces.
  local root=$1 directory device major minor
  mount --make-rprivate / && mkdir "$root" && mount --bind / "$root" && mount -o remount,bind,ro "$root" &&
    mount -t proc none "$root/proc" && mount --bind "$root/proc/sys" "$root/proc/sys" &&
    mount -o remount,bind,ro "$root/proc/sys" && mount -t sysfs -o ro none "$root/sys" || return
  for directory in run tmp var/lib var/log dev mnt etc/systemd/system usr/local/bin; do
    mount -t tmpfs -o mode=755 none "$root/$directory" || return
  done
  mkdir "$root"/dev/{pts,shm} "$root/run/units" "$root"/var/{lib,log}/nginx && ip link set lo up
  for device in null zero full random urandom tty fuse; do
    read -r major minor < <(stat -c '%t %T' "/dev/$device")
    mknod -m 666 "$root/dev/$device" c $((16#$major)) $((16#$minor)) || return
  done
  if [ "$hierarchy" = /sys/fs/cgroup ]; then
    mount -t cgroup2 none "$root/sys/fs/cgroup" || return
  else
    mount -t tmpfs -o mode=755 none "$root/sys/fs/cgroup" && mkdir "$root/sys/fs/cgroup/systemd" &&
      mount -t cgroup -o none,name=systemd none "$root/sys/fs/cgroup/systemd" || return
  fi
  cp "$QUORUMFS" "$root/run/quorumfs" && ln -s /run/quorumfs "$root/usr/local/bin/" &&
    cp /lib/systemd/system/nginx.service "$root/run/units" || return
  sed "s,/usr/bin/quorumfs,/run/quorumfs," "$top/fs/dist/quorumfs@.service" >"$root/run/units/quorumfs@.service"
  for directory in sysinit basic shutdown boot multi-user; do
    printf '[Unit]\nDefaultDependencies=no\n' >"$root/run/units/$directory.target"
  done
  exec chroot "$root" /usr/bin/env -i container=test SYSTEMD_UNIT_PATH=/etc/systemd/system:/run/units \
    PATH=/usr/sbin:/usr/bin /lib/systemd/systemd --system --unit=boot.target --show-status=no
}
in_system() { # COMMAND...
  limited 90 nsenter --target "$init" --mount --pid --uts --ipc --net --cgroup --root \
    --wd env PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -c "$*"
}
is_booted() {
  read -r init _ <"/proc/$system/task/$system/children" # The file has no final newline, so `read` reports a failure.
  [ -n "$init" ] && [ "$(in_system systemctl is-system-running)" = running ]
}
hierarchy=/sys/fs/cgroup
[ "$(stat -f -c %T "$hierarchy")" = cgroup2fs ] || hierarchy=$hierarchy/systemd
group=$hierarchy/quorumfs-test-$$
if [ "$(id -u)" -ne 0 ] || [ ! -x /lib/systemd/systemd ] || ! mkdir "$group" 2>/dev/null; then
  skip "a real systemd starts, restarts and stops the unit" \
    "needs root, systemd and permission to create control groups"
  finish
fi
export -f boot
export top QUORUMFS hierarchy init killed
(echo "$BASHPID" >"$group/cgroup.procs" && exec setpriv --pdeathsig KILL unshare --mount --pid --fork --kill-child \
  --uts --ipc --net --cgroup bash -c "boot '$work/root'") >"$work/boot" 2>&1 &
system=$!
within 60 is_booted || diag "$(cat "$work/boot")"
main_pid() { in_system systemctl show -P MainPID quorumfs@run-kv; }
is "$(in_system 'systemctl start quorumfs@run-kv 2>/dev/null || echo refused
  systemctl stop quorumfs@run-kv; ls /var/lib/quorumfs')" refused "the unit creates no store"
in_system 'systemctl reset-failed; /run/quorumfs mount -q -o store=/var/lib/quorumfs/run-kv /run/kv &&
  /run/quorumfs umount -q /run/kv' 2>/dev/null
is "$(in_system 'systemctl start quorumfs@run-kv && echo x >/run/kv/k && cat /run/kv/k && ls /var/lib/quorumfs')" \
  $'x\nrun-kv' "a real systemd starts the unit and waits until the mount is ready"
former=$(main_pid)
is "$(in_system 'systemctl restart quorumfs@run-kv && cat /run/kv/k')" x \
  "systemd restarts the unit, and the data is still there"
killed=$(main_pid)
passes "the restarted unit runs a new process" test "$killed" -ne "$former"
in_system "kill -KILL $killed"
is_back() {
  [ "$(main_pid)" != "$killed" ] &&
    [ "$(in_system 'systemctl is-active quorumfs@run-kv; cat /run/kv/k')" = $'active\nx' ]
}
passes "systemd restarts the unit after a crash" within 60 is_back
is "$(in_system 'exec 8</run/kv/k; systemctl stop quorumfs@run-kv
  systemctl show -P Result -P ActiveState quorumfs@run-kv
  grep -c /run/kv /proc/self/mountinfo')" $'success\ninactive\n0' "systemd stops the unit while a file is open"

configure() { in_system "quorumfs put -q /mnt/kv/nginx/nginx.conf 'events {} http { server { listen 80; $1 } }'"; }
answers() { [ "$(in_system 'exec 3<>/dev/tcp/127.0.0.1/80; echo GET / >&3; cat <&3')" = "$1" ]; }
in_system 'quorumfs mount -q -o store=/var/lib/quorumfs/mnt-kv /mnt/kv' 2>/dev/null && configure 'return 200 one;'
in_system "set -e; $(guide=configuration.md recipe "Reload a service")" >"$work/said" 2>&1
is $? 0 "the guide's units are installed"
passes "nginx starts from the copy" within 60 answers one
configure 'return 200 two;'
passes "it is reloaded after a change" within 60 answers two
configure 'broken;'
in_system 'quorumfs umount -q /mnt/kv && systemctl stop nginx nginx-sync && systemctl start nginx nginx-sync'
passes "it starts from the last good copy while the store is away" within 60 answers two
in_system 'systemctl start quorumfs@mnt-kv' && configure 'return 200 three;'
passes "it follows the store again when that is back" within 60 answers three
kill -KILL "$init"
wait "$system" 2>/dev/null
find "$group" -depth -type d -exec rmdir {} \;
finish
