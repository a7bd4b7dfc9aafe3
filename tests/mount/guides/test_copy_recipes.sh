#!/usr/bin/env bash
# Goal: each recipe of fs/doc/undo.md fails if it cannot read a file, keeps the previous copy, and grants no rights.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
export HOME=$work RESTIC_REPOSITORY=$work/kv-restic RESTIC_PASSWORD=secret
unset XDG_DATA_HOME XDG_CACHE_HOME
guide=undo.md mnt=$work/kv store=$work/.local/share/quorumfs/default request_timeout_ms=60000
mkdir -p "$mnt" "${store%/*}" && mount_store && write_samples "$mnt" old && chmod 6755 "$mnt/small" || exit 1

eval "$(recipe "Back up from a snapshot" | sed -n '/^from_snapshot() (/,/^)/p')"
export -f from_snapshot
live_backup='from_snapshot() (cd ~/kv && "$@"); '$(backup_with tar)
snapshot=$mnt/.quorumfs/snapshots/backup

restic init >/dev/null || exit 1
for script in "$(backup_with tar)" "$live_backup"; do
  install -m 644 /dev/null ~/kv.new && bash -c "$script"
  is "$? $(stat -c %a ~/kv.tar)" "0 600" "an archive is private"
done
for caller in "0 6755" "1000 755"; do
  bash -c "id() { echo ${caller% *}; }; $(backup_with rsync)"
  is "$? $(stat -c %a ~/kv-backups{,/files/small} | xargs)" "0 700 ${caller#* }" \
    "a mirror is private, and has set-ID bits only if root makes it (user ${caller% *})"
done

for file in small large sparse; do
  write_samples "$mnt" "before $file" && bash -c "$(backup_with rsync)" && write_samples "$mnt" new || exit 1
  archive=$(cksum <~/kv.tar) mirrored=$(cksum <~/kv-backups/files/$file)
  is "$(fails_at_read "$snapshot/$file" "$(backup_with tar)") $(cksum <~/kv.tar)" "failed $archive" \
    "tar of a snapshot fails at a $file file, and keeps the archive"
  is "$(fails_at_read "$mnt/$file" "$live_backup") $(cksum <~/kv.tar)" "failed $archive" \
    "tar of the mount fails at a $file file, and keeps the archive"
  is "$(fails_at_read "$snapshot/$file" "$(backup_with rsync)") $(cksum <~/kv-backups/files/$file)" "failed $mirrored" \
    "rsync fails at a $file file, and keeps its copy"
  is "$(fails_at_read "$snapshot/$file" "$(backup_with restic)")" failed "restic fails at a $file file"
done

mkdir -p ~/kv-moved/node-1
bash -c "quorumfs() { jq -n '{store: (env.HOME + \"/kv-moved\")}' && [ \$1 != copy ]; }
  $(recipe "Remove a secret permanently" | sed -n '/^store=/,$p')" >/dev/null
is "$? $(ls ~/kv-moved)" "1 node-1" "the removal of a secret keeps the old store if the copy fails"

unmount_store
largest=$(find "$store" -name replica.db-data -printf '%s %p\n' | sort -n | tail -1)
for title in "Copy the store's directory" "Move a store"; do
  for file in "$store/store.conf" "$store/node-1/replica.db" "${largest#* }"; do
    rm -rf ~/kv-moved ~/kv-backup
    script="quorumfs() { :; }; cp() { command cp --reflink=never \"\$@\"; }; $(recipe "$title")"
    is "$(fails_at_read "$file" "$script") $(ls "$file")" "failed $file" "'$title' fails at ${file##*/}, and keeps it"
  done
  passes "'$title' refuses to write over an earlier copy" not bash -c "$script"
done
finish
