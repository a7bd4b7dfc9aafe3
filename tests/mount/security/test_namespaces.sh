#!/usr/bin/env bash
# Goal: a process ID or a user ID is trusted only in the namespace that it belongs to.
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "an ID means something only in its own namespace" || finish
request_timeout_ms=60000
chmod 755 "$work" && cp "$QUORUMFS" "$work/quorumfs" && QUORUMFS=$work/quorumfs || exit 1
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }

# The daemon and the user share a PID namespace, but /proc is the outer one. There, her ID is that of a group's member.
setpriv --reuid 4321 --regid 4321 --groups 4400 sleep infinity &
member=$!
echo $member >>"$work/pids"
within 60 grep -q '^Groups:.4400' /proc/$member/status || exit 1
cat >"$work/inside" <<END
"$QUORUMFS" mount -q -o store=$store,allow_other,timeout=60s $mnt || exit
"$QUORUMFS" put -q $mnt/config good && chgrp 4400 $mnt/config && chmod 660 $mnt/config
for command in "put $mnt/config evil" "watch --batch 1ms --count 1 $mnt"; do
  echo $((member - 1)) >/proc/sys/kernel/ns_last_pid # This counter belongs to the new namespace.
  setpriv --reuid 4322 --regid 4322 --clear-groups "$QUORUMFS" \$command >$work/\${command%% *}.said 2>&1
done
echo open >$mnt/open && chmod 644 $mnt/open && install -m 604 -g 4400 $mnt/open $mnt/barred
for key in open barred; do
  setpriv --reuid 4322 --regid 4322 --clear-groups "$QUORUMFS" get --json $mnt/\$key >>$work/get.said 2>&1
done
cat $mnt/config
umount -i $mnt && flock $store/lock true
END
is "$(unshare --pid --fork --kill-child bash "$work/inside" 2>>"$work/log")" good \
  "a /proc of another namespace lends nobody's groups to put"
for command in put watch; do
  passes "the refusal of $command names both causes" grep "PID namespace.*hidepid" "$work/$command.said"
done
is "$(grep -o '"value":"open\|"code":"denied' "$work/get.said" | tr -d '"' | xargs)" "value:open code:denied" \
  "get --json still reads what no group could forbid"

mount_store allow_other && mkdir -m 1777 "$mnt/shared" && as 4322 install -m 666 /dev/null "$mnt/shared/lock" || exit 1
as 4321 touch "$mnt/shared/own" && as 4322 ln -s own "$mnt/shared/link" || exit 1
# With -U alone, even the caller is unmapped.
for option in -Ur -U; do
  fails_with 125 "another user owns" "under unshare $option, lock refuses a planted file" \
    as 4321 unshare $option "$QUORUMFS" lock -n "$mnt/shared/lock" true
  passes "under unshare $option, put follows no planted link" \
    not as 4321 unshare $option "$QUORUMFS" put "$mnt/shared/link" value
done
passes "in a user namespace, lock accepts the caller's own file" \
  as 4321 unshare -Ur "$QUORUMFS" lock -n "$mnt/shared/own" true

# In a rootless container, overlayfs opens the lower file as the container's root, on behalf of the file's owner.
install -d -o 4321 "$work"/{upper,scratch,merged} && mkdir "$mnt/lower" && mkfifo -m 666 "$work/mapped" || exit 1
echo data >"$mnt/lower/f" && chown 4322:4322 "$mnt/lower/f" && chmod 600 "$mnt/lower/f" &&
  setfacl -m u:7:r "$mnt/lower/f" || exit 1
cat >"$work/container" <<END
mount -t overlay -o lowerdir=$mnt/lower,upperdir=$work/upper,workdir=$work/scratch overlay $work/merged &&
  setpriv --inh-caps=-all --ambient-caps=-all --reuid 1 --regid 1 --clear-groups cat $work/merged/f
END
setpriv --reuid 4321 --regid 4321 --clear-groups unshare -Um --keep-caps \
  sh -c 'read -r _ <"$0/mapped" && exec sh "$0/container"' "$work" >"$work/read" 2>&1 &
container=$!
echo $container >>"$work/pids"
has_own_namespace() { [ "$(readlink /proc/$container/ns/user)" != "$(readlink /proc/self/ns/user)" ]; }
within 60 has_own_namespace && echo "0 4321 2" | tee /proc/$container/{uid,gid}_map >/dev/null &&
  echo >"$work/mapped" || exit 1
wait $container
is "$(cat "$work/read")" data "a container's user reads her file through an overlay after its ACL has changed"
finish
