#!/usr/bin/env bash
# Goal: `restore` makes the same plan from the changed names as from a walk of the whole tree.
# The arguments are those of restore_plans.py.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
search restore_plans "$@"

# `copy` keeps birth times, so two directories can have the same one.
mount_store || exit 1
source=$work/source
"$QUORUMFS" mount -q -o "store=$work/source-store" "$source" && mkdir "$source/site" && touch "$source"/{1..300} &&
  "$QUORUMFS" copy -q "$source" "$mnt" && echo precious >"$mnt/site/local" &&
  "$QUORUMFS" snapshot create -q good "$mnt" && mv "$mnt/site" "$mnt/site.old" && echo new >"$source/site/new" &&
  "$QUORUMFS" copy -q --merge "$source" "$mnt" && "$QUORUMFS" umount -q "$source" || exit 1
passes "restore replaces a directory by its twin" "$QUORUMFS" restore --at good "$mnt"
is "$(cd "$mnt" && grep -r '' site*)" site/local:precious "the twin's unchanged files return"
finish
