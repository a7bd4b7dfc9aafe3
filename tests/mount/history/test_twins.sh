#!/usr/bin/env bash
# Goal: `restore` and conditions tell apart files that share all their times, as those of one transaction of
# 1.0.0-rc4 do. tests/mount/search/mirrors.py tries random histories of such files.
. "$(dirname "$0")/../../lib/tap.sh"
chmod 755 "$work"
history_option=snapshot_interval=1h
! is_over_etcd || history_option=compact=0
mount_store "$history_option${allow_other:+,$allow_other}" || exit 1
"${QUORUMFS%/*}/tests/lib/twins" "$work/twins" moved/{a,b,c} swapped/{d,e}/key renewed/{a,b} 2>>"$work/log" &&
  "$QUORUMFS" copy -q --merge "$work/twins" "$mnt" 2>>"$work/log" && cd "$mnt" || exit 1
mark() { # NAME: prints the argument of --at for the present state.
  if is_over_etcd; then readlink .quorumfs/at/-0s; else "$QUORUMFS" snapshot create -q "$1" "$mnt" && echo "$1"; fi
}
swap() { mv "$1" "$1.old" && mv "$2" "$1" && mv "$1.old" "$2"; }
attribute() { getfattr --only-values -n "$@"; }

before=$(cat swapped/d/key) inodes=$(stat -c %i moved/{a,b,c})
at=$(mark first)
swap swapped/{d,e}
for name in a b c; do mv moved/$name moved/$name.new; done
"$QUORUMFS" restore -q --at "$at" swapped/d/key
is "$? $(cat swapped/d/key)" "0 $before" "restore replaces a file by its twin"
"$QUORUMFS" restore -q --at "$at" moved
is "$? $(stat -c %i moved/*)" "0 $inodes" "restore renames each twin back, and copies none"

if needs_root "a user who may not read a file"; then
  chmod 600 moved/a
  identity=$(setpriv --reuid 65534 --regid 65534 --clear-groups \
    getfattr --only-values -n system.quorumfs.identity moved/a)
  is "$identity" "$(attribute system.quorumfs.identity moved/a)" "a user who may not read a file gets its identity"
  version=$(attribute user.quorumfs.version moved/a)
  is "${identity/${version#*-}/}" "$identity" "the identity does not show the version's hash of the content"
fi

"$QUORUMFS" txn -q "$mnt" put batch/a 1 put batch/b 1 && "$QUORUMFS" txn -q "$mnt" put batch/a 2 put batch/b 2
is "$(stat -c %z batch/* | sort -u | wc -l)" 2 "the keys of a transaction get their own ctimes when they replace values"
is "$(for key in batch/*; do "$QUORUMFS" get --at previous "$key"; done 2>/dev/null)" 11 \
  "each has its previous value"

find renewed -type f -exec touch -a {} +
is "$(getfattr -n user.quorumfs.timestamp renewed/* | grep '=' | sort -u | wc -l)" 2 \
  "the changelog's recipe gives each twin its own timestamp"
cd /
finish
