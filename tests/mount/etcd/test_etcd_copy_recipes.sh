#!/usr/bin/env bash
# Goal: each backup of a revision, as fs/doc/etcd.md makes it, fails if it cannot read a file, and keeps the previous
# copy.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
export HOME=$work
guide=etcd.md app=$work/writer/app
start_etcd single && mount_host writer compact=0,gc_delay=1h && mount_host kv && mkdir "$app" || exit 1

# at_state TOOL: prints the recipe for the revision $state.
at_state() { recipe "Back up one revision" | sed "s,at/-0s,at/${state##*/}," && backup_with "$1"; }
publish() { write_samples "$app" "$1" && chmod 4755 "$app/small" && state=$(realpath -e ~/kv/.quorumfs/at/-0s); }

for file in small large sparse; do
  publish "before $file" || exit 1
  for tool in tar rsync; do bash -c "id() { echo 1000; }; $(at_state $tool)" || exit 1; done
  is "$(stat -c %a ~/{kv.tar,kv-backups,kv-backups/files/app/small} | xargs)" "600 700 755" \
    "the copies are private, and have no set-ID bits"
  publish new || exit 1
  copies() { cksum ~/kv.tar ~/kv-backups/files/app/$file "$app"/*; }
  before=$(copies)
  for tool in tar rsync; do
    is "$(fails_at_read "$state/app/$file" "$(at_state $tool)") $(copies)" "failed $before" \
      "$tool fails at a $file file, and keeps the previous copy"
  done
done

export RESTIC_REPOSITORY=$work/restic RESTIC_PASSWORD=secret
unset XDG_CACHE_HOME
with_restic() { bash -c "$(recipe "Back up one revision"); $(backup_with restic)" | grep '^Files:' | xargs; }
restic init >/dev/null && with_restic >/dev/null && unmount_host kv && mount_host kv && echo NEW >"$app/small" || exit 1
is "$(with_restic)" "Files: 0 new, 1 changed, 2 unmodified" "a second backup with restic reads only what has changed"
restic forget -q --keep-last 1
is "$(restic snapshots --json | jq length) $(restic dump latest /app/small)" "1 NEW" "restic forgets the first one"
touch -r "$app/small" "$work/time" && echo OLD >"$app/small" && touch -r "$work/time" "$app/small"
is "$(with_restic >/dev/null && restic dump latest /app/small)" OLD "it notices a change that keeps the size and mtime"

unmount_host kv
unmount_host writer
finish
