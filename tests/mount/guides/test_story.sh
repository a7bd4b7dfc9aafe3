#!/usr/bin/env bash
# Goal: the recipes of the guides work one after another, on two hosts with TLS and etcd's users, while a writer never
# stops. After each part, every acknowledged write is there unless the part undoes it, and nobody has gained access that
# the part did not grant. Commands that are spelled out here are those that a guide gives in prose.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset ENCRYPTED
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
. "$top/tests/mount/guides/story.sh"
umask 022
cd "$certs" || exit 1

# ---- create a store ----
setup=$(from etcd.md "Set up three machines")
passes "each host gets a certificate" bash -ec "$(sed -n '/^new=/,/^done/p' <<<"$setup")"
start_etcd single tls --bcrypt-cost=4 --auto-compaction-retention=5m && make_certificate stranger || exit 1
eval "$(grep '^options+\?=' <<<"$setup" | sed "s,endpoints=.*,endpoints=$etcd_endpoints,")"
options+=,timeout=${request_timeout_ms}ms,lease=3600s
passes "both hosts mount a new store" bash -ec "$(sed '1,/^options+=/d; /^\$ /,$d' <<<"$setup")"
start_writer
passes "authentication is enabled" on "$one" "quorumfs config ~/kv compact=0
  $(from security.md "Enable authentication in etcd" 's/user add root/&:secret/')"
stores=(kv) granted=()
audit create

# ---- deploy from git ----
git() { HOME=$one command git -c user.name=me -c user.email=me@example.invalid -c init.defaultBranch=main "$@"; }
push() { git -C "$work/clone" add -A && git -C "$work/clone" commit -qm change && git -C "$work/clone" push -q; }
configuration() { (cd "$1/config" && grep -r '' | sort | xargs && find . -type f -executable); }
git init -q --bare "$one/config.git" && git clone -q "$one/config.git" "$work/clone" 2>/dev/null &&
  install <(recipe "Deploy from git") "$one/config.git/hooks/post-receive" || exit 1
echo 80 >"$work/clone/port" && echo tiger >"$work/clone/password" && install <(echo true) "$work/clone/reload"
has "$(push 2>&1)" "in one transaction" "a push is deployed"
chmod 600 "$one/kv/config/password"
good=$'password:tiger port:80 reload:true\n./reload'
is "$(configuration "$two/kv")" "$good" "the other host has the commit"
granted+=(kv/config.lock kv/config/{port,reload})
audit deploy

# ---- pin ----
pin=$(from scripting.md "Return to a known-good state" 's,~/kv/app,~/kv/config,')
passes "the configuration is pinned" on "$one" "$(head -n 1 <<<"$pin")"
granted+=(kv/pins/good/{port,reload})
audit pin

# ---- break the configuration ----
echo 0 >"$work/clone/port" && rm "$work/clone/password" && chmod -x "$work/clone/reload" && echo on >"$work/clone/debug"
has "$(push 2>&1)" "in one transaction" "a bad commit is deployed"
is "$(configuration "$two/kv")" "debug:on port:0 reload:true" "the other host has the bad commit"
granted+=(kv/config/debug)
audit break

# ---- roll back ----
passes "the other host returns to the pin" on "$two" "$(tail -n 1 <<<"$pin")"
is "$(configuration "$one/kv")" "$good" "the configuration is good again"
unset 'granted[-1]'
audit "roll back"

# ---- add a reader ----
read_only=$(from security.md "Give a host read-only access")
passes "a reader is added" on "$one" "$read_only"
is "$(configuration "$one/web")" "$good" "the reader has the configuration"
is_empty "$(missing_writes kv "$one/web")" "the reader has every acknowledged write"
granted+=(web:read:/quorumfs)
audit reader

# ---- encrypt ----
encrypt=$(from security.md "Encrypt a store in etcd")
old_mount=$(grep '^quorumfs mount' <<<"$encrypt" | sed 's/ --create//')
for prefix in /secrets/ /secrets2/; do
  etcd_ctl role grant-permission files --prefix readwrite $prefix >/dev/null || exit 1
done
passes "an encrypted store is created" on "$one" "$encrypt"
passes "the other host mounts it with the key" on "$two" "cp -p $one/kv.key ~; $old_mount"
is "$(cat "$two/secrets/db-password")" swordfish "the other host has the secret"
stores+=(secrets)
audit encrypt

# ---- change the key ----
change=$(from security.md "Change the key, or erase a secret")
new_mount="$(grep '^new=' <<<"$change"); $(grep 'quorumfs mount' <<<"$change")"
unmount_on "$two" secrets || exit 1
passes "the store moves under a new key" on "$one" "$(sed '/^quorumfs scrub/,$d' <<<"$change")"
fails_with 2 "moved to /secrets2" "the other host's old command names the new store" on "$two" "$old_mount"
passes "the old store is erased" on "$one" "$(sed -n '/^quorumfs scrub/,$p' <<<"$change")"
is "$(existing "$one/kv.key" && etcd_ctl get --keys-only --prefix /secrets/)" /secrets/format \
  "the old key is gone, and so is all of the old store but its mark"
fails_with 2 "moved to /secrets2" "the old command then creates no store under the old key" on "$two" "$old_mount"
fails_with 2 key "the old key does not open the new store" on "$two" "${new_mount/kv2.key/kv.key}"
passes "the other host mounts it with the new key" on "$two" "cp -p $one/kv2.key ~; $new_mount"
is "$(cat "$two/secrets/db-password")" swordfish "the secret has moved"
audit "new key"

# ---- restore a backup ----
# The commands for the backup are an indented block. Their first line would log in as a host instead of as root.
back_up=$(sed -n '/^    export ETCDCTL_CACERT/,/^$/{/export/d; s,https://10.0.0.1:2379,'"$etcd_endpoints"',; p}' \
  "$top/fs/doc/etcd.md")
restore=$(from etcd.md "Back up and restore etcd and the bucket" "s,^cluster=.*,cluster=m1=$(peer_url 1),
  s/ 10.0.0.2;/;/; s/quorumfs/m1/g; s,/var/lib/etcd,$etcd_dir,; s/--name \$ip/--name m1/
  s,https://\$ip:2380,$(peer_url 1),; s,etcdutl,$(command -v etcdutl || echo etcdctl),")
for name in "${stores[@]}"; do cp "$work/$name".{acknowledged,saved}; done
passes "etcd is backed up" on "$one" "rclone() { :; }; $back_up"
is "$(stat -c %a backup "$one/kv2.key" "$one/web.key" | xargs)" "700 600 600" "the backup and the keys are private"
passes "the secret is neither in the backup nor in etcd's files" not grep -rqa swordfish backup "$etcd_dir/m1"
await_round && after_backup=$round && rm -r "$one/kv/config" "$one/secrets/db-password" || exit 1

for name in "${stores[@]}"; do unmount_on "$one" "$name" && unmount_on "$two" "$name" || exit 1; done
unmount_on "$one" web && kill_member 1 && await_round || exit 1
for name in "${stores[@]}"; do grep -vxFf "$work/$name".{saved,acknowledged} >"$work/$name.undone"; done
passes "the backup is restored" bash -ec "$restore"
restart_member 1 || exit 1
passes "both stores are taken over" on "$one" "$(grep '^new=' <<<"$change")
  quorumfs takeover -o \$options; quorumfs takeover -o \$new"
for machine in "$one" "$two"; do
  passes "${machine##*/} mounts and verifies both stores" on "$machine" "quorumfs mount -o \$options ~/kv; $new_mount
    quorumfs scrub ~/kv; quorumfs scrub ~/secrets"
done
passes "the reader mounts again" on "$one" "$(tail -n 1 <<<"$read_only")"
is "$(configuration "$one/web") $(cat "$two/secrets/db-password")" "$good swordfish" "the deleted files are back"
is_empty "$(for name in "${stores[@]}"; do
  grep -qx "$after_backup" "$work/$name.undone" && existing "$one/$name/log/$after_backup" || exit
done)" "writes after the backup are undone"
audit restore

stop_writer
for name in "${stores[@]}"; do unmount_on "$one" "$name" && unmount_on "$two" "$name" || exit 1; done
unmount_on "$one" web
is_empty "$(find "$two/kv" "$two/secrets" -mindepth 1)" "no write has gone into a bare mount point"
finish
