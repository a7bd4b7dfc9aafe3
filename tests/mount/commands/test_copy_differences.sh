#!/usr/bin/env bash
# Goal: `quorumfs copy` succeeds only if the target shows the source's files, and names each difference.
. "$(dirname "$0")/../../lib/tap.sh"
mount_store || exit 1
mounted=$daemon other=$work/other
mkdir "$other"
mnt=$other store=$other.store OVER_ETCD='' store_options='' mount_store "store=$other.store" || exit 1
daemon=$mounted
future=18000000000000000000

reported() { # [OPTION]: prints the names that a copy reports, and its exit status.
  local said status
  said=$("$QUORUMFS" copy -q "$@" "$from" "$to" 2>&1)
  status=$?
  echo "$(sed -nE 's/^quorumfs: copy: ([^ ]*): (exists only|skipped).*/\1/p' <<<"$said" |
    LC_ALL=C sort | xargs):$status"
}

# The target is the store under test, so that it also runs over etcd.
from=$other to=$mnt
mkdir -p "$from"/{mode,empty,revived,busy,file-later,kept}
for name in purged edited deleted private dir-later linked revived/old kept/old; do echo old >"$from/$name"; done
ln "$from/linked" "$from/link"
# The target counts the holes of this file differently.
random_bytes 300000 >"$work/sparse" && truncate -s 900000 "$work/sparse" && cp "$work/sparse" "$from"
is "$(reported)" :0 "a copy into an empty store succeeds"

echo new >>"$from/linked" && rm "$from/link" && ln "$from/linked" "$from/link"
touch "$to/busy/temporary" && rm "$to/busy/temporary"
rm -r "$to/revived" && "$QUORUMFS" put -q -t "$future" "$from/revived/old" new
"$QUORUMFS" put -q --ttl 1s "$from/expired" value
is "$(reported --dry-run)" :0 "a dry run predicts that the stores will be equal"
is "$(reported)" :0 "changes of the target that leave no difference are accepted"
within 60 test ! -e "$to/expired"
is "$(reported)" :0 "a file that has expired in both stores is no difference"

rm "$from/purged" && "$QUORUMFS" gc -q "$from"
is "$(reported)" purged:1 "copy fails if the target keeps a file whose tombstone the source has purged"
rm "$to/purged"
is "$(reported)" :0 "copy succeeds once that file is removed"

rm -r "$from/kept" && "$QUORUMFS" put -q -t "$future" "$to/kept/new" new
echo new >"$to/edited" && echo new >"$to/zz-own" && echo new >>"$to/linked"
rm -r "$to"/{deleted,empty,dir-later,file-later} && mkdir "$to/dir-later" && touch "$to/file-later"
chmod 700 "$to"/{mode,private}
(umask 77 && "$QUORUMFS" put -q -t 10 "$from/same-timestamp" same && chmod 755 "$from")
sync "$from" && chmod 700 "$to" # The deferred times of the source's root would make it the newer one.
(umask 22 && "$QUORUMFS" put -q -t 10 "$to/same-timestamp" same)
all=". deleted dir-later edited empty file-later kept kept/new link linked mode private same-timestamp zz-own"
is "$(reported)" "$all:1" "copy fails and names each difference of presence, type, content or mode"
is "$(reported --dry-run)" "$all:1" "a dry run fails in the same way"
is "$(reported --merge)" :0 "copy --merge accepts the differences"
is "$(cat "$to"/{edited,zz-own,kept/new} | xargs)" "new new new" "the target keeps its own changes"
"$QUORUMFS" umount "$other" >/dev/null
finish
