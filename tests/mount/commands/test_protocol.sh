#!/usr/bin/env bash
# Goal: all commands share one protocol. Its rules for a key are the same in `txn` and `import` as in `put` and
# `delete`, and a read-only mount serves exactly the verbs that change nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1
cd "$mnt" || exit 1
q() { "$QUORUMFS" "$@"; }
keep() { # COMMAND KEY TIMESTAMP MEMBER
  q "$1" --timestamps keep . <<<"{\"key\":\"$2\",\"timestamp\":\"$3\",$4}"
}

for command in txn import; do
  keep $command $command/missing/key 40 '"delete":true' >/dev/null
  is "$(ls -d $command 2>/dev/null)$(q put -t 30 $command/missing/key older)" "superseded by 40" \
    "a deletion by $command in a missing directory creates none, and wins over an older put"

  q delete -q -t 50 $command/reused/key
  has "$(keep $command $command/reused 30 '"value":"v"' 2>&1 || echo failed)" "higher timestamp 50" \
    "$command refuses a file that would hide a later deletion"
  keep $command $command/reused 60 '"value":"v"' >/dev/null
  is "$(cat $command/reused)" v "$command gives a newer file the name of a missing directory"

  q put -q $command/moved/other x && mv $command/moved $command/old
  passes "$command fails for a key that it cannot order after a rename" \
    not keep $command $command/moved/key 70 '"value":"v"'
done
fails_with 1 "Not a directory" "txn puts no file above a deletion whose timestamp it would hide" \
  q txn --timestamps keep . <<<'{"key":"above","timestamp":"1","value":""}
{"key":"above/key","timestamp":"9","delete":true}'

# A dry run must say what the real deletion then does.
q delete -q -t 30 gone && q delete -q -t 30 no/such/key && q put -q -t 30 kept v && q put -q -t 30 linked v
ln linked second && ln -s kept link && mkdir empty full && touch full/key
outcome() {
  q delete --json "$@" 2>&1 | jq -c '[.outcome, .code, (select(.outcome != "applied") | .timestamp)]'
  echo "${PIPESTATUS[0]}"
}
names() { find . -mindepth 1 -printf '%p %y %n\n' | sort; }
while read -ra arguments; do
  before=$(names)
  predicted=$(outcome --dry-run "${arguments[@]}")
  is "$(outcome --dry-run "${arguments[@]}") $(names)" "$predicted $before" \
    "a dry run of ${arguments[*]} changes nothing"
  is "$predicted" "$(outcome "${arguments[@]}")" "and it agrees with the deletion"
done <<END
-t 25 gone
-t 25 no/such/key
-t 25 no/other/key
-t 25 kept
-i 7 kept
-i 7 never/there
-i 30 kept
linked
link
full
empty
END
q delete -q --dry-run -t 90 dry/run/key
is "$(q put -t 80 dry/run/key v)" applied "a dry run leaves no tombstone in a missing directory"

if needs_root "a user outside the file's group clears its set-group-ID bit"; then
  chmod 755 "$work" && cp "$QUORUMFS" "$work/quorumfs" && install -m 2666 -g 1002 /dev/null outside &&
    install -m 2666 -g 1003 /dev/null member || exit 1
  setpriv --reuid 1001 --regid 1001 --groups 1003 "$work/quorumfs" txn -q . put outside x put member x
  is "$(stat -c %a outside member | xargs)" "666 2666" "a user outside the file's group clears its set-group-ID bit"
fi

# Prints the verbs that the daemon accepts by ioctl. It walks the table until a number is no verb.
verbs_by_ioctl() {
  python3 -c 'import errno, fcntl, itertools, os, rpc, struct, sys
fd = rpc.open_rpc(sys.argv[1], getattr(os, sys.argv[2]))
for verb in itertools.count():
    try:
        fcntl.ioctl(fd, rpc.IOCTL_SEND, bytearray(struct.pack("I4092s", rpc.HEAD.size, rpc.encode(verb))))
        print(rpc.VERBS[verb])
    except OSError as error:
        if error.errno != errno.EROFS:
            sys.exit(error.errno != errno.EPROTO or verb != len(rpc.VERBS))' "$mnt" "$1" || echo failed
}
reading="SCAN BEGIN VIEW LIST GET LOOK READ SEEK CHANGES NODES INFO REPLICAS"
is "$(verbs_by_ioctl O_RDWR | xargs)" "$reading" "no ioctl changes anything, even on a writable handle"

# ---- A daemon of another protocol ----
ln -s "$(dirname "$QUORUMFS")/tests/lib/otherprotocol.so" "$work/other.so" # LD_PRELOAD cannot hold a path with spaces.
other() { limited 120 env LD_PRELOAD="$work/other.so" "$QUORUMFS" "$@"; }
is_over_etcd || q snapshot create -q kept . || exit 1
for line in "gc ." "gc --dry-run ." "gc --history ." "gc --history --dry-run ." "scrub ." "scrub --quick ." \
  "partition ." "partition . heal" "snapshot list ." "snapshot create new ." "snapshot delete kept ." "watch ." \
  "nodes ." "nodes --json ." "nodes . 1 down" "config ." "config . sync=on" "log txn" "diff kept ." \
  "undelete --list ." "restore --at kept txn" "put txn/reused x" "delete txn/reused"; do
  read -ra words <<<"$line"
  fails_with 1 "different version of quorumfs" "'$line' refuses a daemon of another protocol" other "${words[@]}"
done
fails_with 2 "different version of quorumfs" "so does get" other get --json txn/reused
is "$(cat txn/reused)" v "those commands have changed no key"
is_over_etcd || is "$(ls .quorumfs/snapshots)" kept "and no snapshot"
passes "status works with such a daemon" other status .
passes "so does mount --reuse" other mount --reuse -o "${store_options:-store=$store}" "$mnt"

cd / && passes "and so does umount" other umount "$mnt"
reap "$daemon"
mount_store ro || exit 1
is "$(verbs_by_ioctl O_RDONLY | xargs)" "$reading" "a read-only mount serves only the verbs that read"
fails_with 1 "Read-only file system" "it refuses a put" q put "$mnt/txn/reused" x
is "$(q get --json --recursive "$mnt/txn" | grep -c '"value"')" 2 "get exports a tree from it"
mapfile -t many < <(yes "$mnt/txn/reused" | head -n 1000)
is "$(q get --json "${many[@]}" 2>&1 | grep -c '"value":"v"')" 1000 "and reads more keys than one ioctl can name"
finish
