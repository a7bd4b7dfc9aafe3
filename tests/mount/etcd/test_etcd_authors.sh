#!/usr/bin/env bash
# Goal: in a store in etcd, each kept version and each event names the user and the host that made it.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
needs_root "several users change a key" || finish
. "$top/tests/lib/etcd.sh"
. "$top/tests/mount/history/authors.sh"
unset S3_SERVER
chmod 755 "$work"
start_etcd single && start_s3 || exit 1
overwrite_wait=60s
mounts=("$work/alpha" "$work/beta") hosts=(alpha beta)
keep_state() { basename "$(realpath -e "$here/.quorumfs/at/-0s")"; }

# Each daemon gets its mount point's name as that of its host.
cat >"$work/named" <<END
#!/bin/bash
exec unshare --uts bash -c 'hostname "\$(basename "\${*: -1}")" && exec "\$0" "\$@"' ${QUORUMFS@Q} "\$@"
END
chmod +x "$work/named"
mount_hosts() {
  QUORUMFS=$work/named mount_host alpha allow_other,compact=0 && QUORUMFS=$work/named mount_host beta allow_other
}
a_remount() { unmount_host alpha && unmount_host beta && mount_hosts; }

mount_hosts || exit 1
check_all_ways
check_what_is_shown
check_credits
check_what_lasts a_remount
check_copy
echo allow >"${mounts[0]}/acl" && chmod 666 "${mounts[0]}/acl" &&
  setpriv --reuid 2001 --regid 2001 --clear-groups tee -a "${mounts[0]}/acl" <<<deny >/dev/null || exit 1
is "$("$QUORUMFS" log --json "${mounts[0]}/acl" | jq -c '[.versions[] | .change, .author.uid]')" '["changed",2001]' \
  "log does not say that an appender added the file"
echo first >"${mounts[0]}/only"
is "$(log_of "${mounts[0]}/only")" changed=0@alpha "nor that any file was added, unless an earlier state lacks it"
unmount_host alpha
unmount_host beta
finish
