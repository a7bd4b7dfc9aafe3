#!/usr/bin/env bash
# Goal: an attacker who plants links in a directory of the store cannot make the daemon write, truncate, remove or
# reveal a file elsewhere, and cannot make a command hang.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

# The files are tested in groups. A node opens its lock file first, so a link there would keep it from reaching the
# other files.
lock=(replica.lock)
file=(replica.db)
aside=(replica.new replica.damaged replica.damaged.txt)
logs=(replica.db-wal replica.db-shm replica.db-synced replica.db-redo replica.db-mirror replica.db-meta replica.db-pages
  replica.db-data replica.db-journal replica.conf)
others=$work/others
elsewhere() { (cd "$others" && find . -type f -exec sha256sum {} + | sort; find . | sort); }
untouched() { is_empty "$(diff <(echo "$before") <(elsewhere))" "$1"; }

prepare() {
  rm -rf "$others" "$store"
  mkdir -p "$others/store" "$store"
  echo "not yours" >"$others/victim"
  for name in "${lock[@]}" "${file[@]}" "${aside[@]}" "${logs[@]}"; do
    echo "a replica of somebody" >"$others/store/$name"
  done
  before=$(elsewhere)
}

# plant KIND NAME...: replaces these files of node 1 with links to a file, to a missing path, or to a directory with a
# replica.
plant() {
  local kind=$1 name
  for name in "${@:2}"; do
    case $kind in
    "a file") ln -sfn "$others/victim" "$store/node-1/$name" ;;
    nothing) ln -sfn "$others/new-$name" "$store/node-1/$name" ;;
    "a directory") ln -sfn "$others/store" "$store/node-1/$name" ;;
    esac
  done
}

check() { # KIND WHAT NAME...
  local what="symlinks to $1 in place of $2"
  prepare
  mkdir "$store/node-1"
  plant "$1" "${@:3}"
  if "$QUORUMFS" mount -o "store=$store" "$mnt" >"$work/said" 2>&1; then
    echo x >"$mnt/k"
    "$QUORUMFS" umount "$mnt" || not_ok "the store unmounts with $what"
  fi
  untouched "creating a store with $what changes no outside file"

  prepare
  mount_store || exit 1
  for i in {10..39}; do head -c 100000 /dev/zero >"$mnt/k$i"; done
  within 60 is_durable
  unmount_store
  plant "$1" "${@:3}"
  mount_store || not_ok "the store mounts with $what"
  is "$(cat "$mnt"/k?? | wc -c)" 3000000 "all data is readable with $what"
  said=$(cat "$mnt/.quorumfs/status" "$mnt/.quorumfs/status.json")
  local name="status reveals no outside file with $what"
  if [[ $said == *"not yours"* ]]; then not_ok "$name" "$said"; else ok "$name"; fi
  rm "$mnt"/k*
  unmount_store
  untouched "using a store with $what changes no outside file"
}

for kind in "a file" nothing "a directory"; do
  check "$kind" "a replica's lock file" "${lock[@]}"
  check "$kind" "a replica's database" "${file[@]}"
  check "$kind" "a replica's temporary and quarantine files" "${aside[@]}"
  check "$kind" "a replica's auxiliary files" "${logs[@]}"
done

for target in "$others/victim" "$others/new"; do
  prepare
  ln -s "$target" "$store/lock"
  fails_with 1 "lock" "mount rejects a symlink to '${target##*/}' as the store's lock file" \
    "$QUORUMFS" mount -o "store=$store" "$mnt"
  untouched "a symlink as the store's lock file changes no outside file"
done
finish
