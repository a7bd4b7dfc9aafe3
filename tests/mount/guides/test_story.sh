#!/usr/bin/env bash
# Goal: every block of fs/doc/configuration.md works as printed and in order, while a writer never stops. After each
# part, every acknowledged write is there unless the part undoes it, and nobody has gained access that the part did not
# grant. The commands that are spelled out here are the accidents and the checks.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/machines.sh"
. "$top/tests/mount/guides/story.sh"
guide=fs/doc/configuration.md
boot 1 8 9 || exit 1

create_store 10.0.0.1
follow $guide "Add a machine"
is "$(tail -n 1 "$work/said")" blue "the new machine reads what the first has written"
as_admin "certify stranger stranger" 2>/dev/null && start_writer || exit 1
stores=(kv) granted=(kv/colour)
audit create

# ---- deploy and reload ----
on 1 "git config --global user.name me && git config --global user.email me@example.invalid" || exit 1
push() { on 1 "cd ~/nginx; $1; git add -A; git commit -qm change; git push -q origin HEAD:main" 2>&1; } # SCRIPT
configuration() { on "$1" "cd /mnt/kv/nginx && grep -r '' --exclude nginx.conf | sort | xargs; find * -executable"; }
answer() { on 1 "exec 3<>/dev/tcp/10.0.0.8/8080; printf 'GET / HTTP/1.0\r\n\r\n' >&3; tail -n 1 <&3"; }
answers() { [ "$(answer)" = "$1" ]; }
follow $guide "Deploy from git"
has "$(cat "$work/said")" "in one transaction" "the first push is deployed"
follow $guide "Reload a service"
passes "nginx serves the first configuration" within 60 answers one
push "sed -i s/one/two/ nginx.conf; echo tiger >password; install <(echo true) reload" >/dev/null
on 1 "chmod 600 /mnt/kv/nginx/password"
good=$'password:tiger reload:true\nreload'
is "$(configuration 8)" "$good" "the other machine has the next commit"
passes "nginx loads it" within 60 answers two
granted+=(kv/nginx/{nginx.conf,reload})
audit deploy

# ---- pin, break and roll back ----
follow $guide "Pin a good state"
granted+=(kv/pins/good/{nginx.conf,reload})
audit pin
has "$(push "sed -i s/two/bad/ nginx.conf; rm password; chmod -x reload; echo on >debug")" "to undo this" \
  "a bad commit is deployed"
is "$(configuration 8)" "debug:on reload:true" "the other machine has the bad commit"
passes "nginx loads it, because it is valid" within 60 answers bad
push "echo '}' >>nginx.conf" >/dev/null
passes "an invalid commit fails the check" within 60 on 8 "grep -q 'check failed' /run/sync.log"
passes "the copy stays valid" on 8 "nginx -t -c /var/lib/nginx-conf/current/nginx.conf"
granted+=(kv/nginx/debug)
audit break
follow $guide "Roll back"
is "$(configuration 1)" "$good" "the configuration is good again"
passes "and nginx serves it" within 60 answers two
unset 'granted[-1]'
audit "roll back"

# ---- add a reader ----
follow $guide "Add a reader"
is "$(configuration 9)" "$good" "the reader has the configuration"
is_empty "$(missing_writes 9 kv)" "the reader has every acknowledged write"
granted+=(reader:read:/quorumfs)
audit reader

# ---- encrypt, and change the key ----
follow $guide "Encrypt secrets"
is "$(on 8 "cat /mnt/secrets/db-password; stat -c %a /etc/quorumfs/secrets.key")" $'swordfish\n600' \
  "the other machine has the secret, and the key is private"
key=$(on 1 "cat /etc/quorumfs/secrets.key")
run_block "$work/blocks/01.sh" &>/dev/null
is "$(on 1 "cat /etc/quorumfs/secrets.key")" "$key" "repeating the block keeps the key"
on 1 "echo hunter2 >/mnt/secrets/leaked && rm /mnt/secrets/leaked" || exit 1
stores+=(secrets)
audit encrypt

mount_with() { # PREFIX KEY
  as_admin "ssh 10.0.0.8 quorumfs mount -o \$options,prefix=$1,encryption_key_file=\$etc/$2 /mnt/old" 2>&1
}
on 8 "cp -p /etc/quorumfs/{secrets,leaked}.key" || exit 1
follow $guide "Change the encryption key" 1
has "$(mount_with /secrets leaked.key)" "moved to /secrets2" "the old command names the new store"
follow $guide "Change the encryption key" 2
is "$(for machine in 1 8; do on $machine "find /etc/quorumfs -name secrets.key"; done
  as_admin "etcdctl get --keys-only --prefix /secrets/")" /secrets/format \
  "the old key is gone, and so is all of the old store but its mark"
has "$(mount_with /secrets leaked.key)" "moved to /secrets2" "the old command then creates no store under the old key"
has "$(mount_with /secrets2 leaked.key)" "another key" "the old key does not open the new store"
is "$(on 8 "cd /mnt/secrets; ls; cat db-password")" $'db-password\nlog\nswordfish' "the remaining secret has moved"
audit "new key"

# ---- restore a backup ----
for name in "${stores[@]}"; do cp "$work/$name".{acknowledged,saved}; done
follow $guide "Restore a backup" 1
is "$(on 1 "stat -c %a ~/admin ~/admin/etcd.db /etc/quorumfs/{host,secrets2}.key" | xargs)" "700 600 600 600" \
  "the backup and the keys are private"
is "$(on 1 "grep -rla -e swordfish -e hunter2 ~/admin /var/lib/etcd || echo status \$?")" "status 1" \
  "no secret is in the backup or in etcd's files"
await_round && after_backup=$round && on 1 "rm -r /mnt/kv/nginx /mnt/secrets/db-password" || exit 1
on 1 "cp ~/admin/etcd.db ~/good.db && truncate -s 9999 ~/admin/etcd.db" || exit 1
run_block "$work/blocks/02.sh" &>/dev/null
is "$? $(on 9 "cat /mnt/kv/colour")" "1 blue" "a corrupt backup stops nothing"
on 1 "mv ~/good.db ~/admin/etcd.db"
follow $guide "Restore a backup" 2
await_round || exit 1
for name in "${stores[@]}"; do grep -vxFf "$work/$name".{saved,acknowledged} >"$work/$name.undone"; done
is "$(answer)" two "nginx goes on without the store"
on 1 "systemctl stop etcd" && on 8 "nginx -s stop" 2>/dev/null && within 60 on 8 "test ! -s /run/nginx.pid" || exit 1
on 8 "systemctl start nginx"
passes "and starts while etcd is down" within 60 answers two
as_admin "systemctl restart --no-block etcd; etcdctl endpoint health" &>/dev/null || exit 1
follow $guide "Restore a backup" 3
is "$(configuration 9) $(on 8 "cat /mnt/secrets/db-password")" "$good swordfish" "the deleted files are back"
is_empty "$(for name in "${stores[@]}"; do
  grep -qx "$after_backup" "$work/$name.undone" && on 1 "find /mnt/$name/log -name $after_backup" || exit
done)" "writes after the backup are undone"
push "git reset -q --hard HEAD~2; git push -qf origin HEAD:main; sed -i s/two/three/ nginx.conf" >/dev/null
passes "the next push reaches nginx" within 60 answers three
audit restore

stop_writer
blocks $guide
is "$(sort -u "$work/followed" | wc -l)" "$(find "$work/blocks" -type f | wc -l)" "every block of the guide has run"
finish
