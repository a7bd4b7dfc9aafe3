#!/usr/bin/env bash
# Goal: a path means the same to every command as it does to ls, and no name inside a store passes for a mount point.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1
cd "$mnt" || exit 1
q() { "$QUORUMFS" "$@"; }

# ---- "." and ".." ----

mkdir -p releases/{1,2} && ln -s releases/1 current
echo good >releases/1/f && echo also >releases/1/g && echo top >f && echo beside >releases/f
q snapshot create s "$mnt" >/dev/null
is "$(q get current/../f)" beside "get takes '..' from the target of a link"
q put -q current/../new value
is "$(cat releases/new) $(ls)" $'value current\nf\nreleases' "and so does put"
q delete -q current/../f
is "$(cat f) $(cd releases && echo *)" "top 1 2 new" "and delete"
for command in get delete log undelete "restore --at s" watch; do
  # shellcheck disable=SC2086 # The command may have options.
  has "$(limited 60 q $command missing/../f 2>&1)" "No such file" "$command refuses '..' after a missing directory"
done
fails_with 1 "Not a directory" "put refuses '..' after a file" q put f/../h value
fails_with 1 "Is a directory" "put refuses a path that ends in '.'" q put missing/. value
fails_with 1 "Is a directory" "and so does delete" q delete releases/2/.
is "$(cat f) $(echo *)" "top current f releases" "the refused commands have changed nothing"

echo broken >releases/1/f && rm releases/1/g
cd current || exit 1
has "$(q diff s -- .)" "changed    $mnt/releases/1/f" \
  "in a directory entered through a link, '.' is that directory for diff"
passes "for undelete" q undelete .
passes "and for restore" q restore --at s .
is "$(cat f g | xargs)" "good also" "which have restored its files"
cd "$mnt" || exit 1

ln -s releases/2 gone && cd gone && rmdir "$mnt/releases/2" || exit 1
is "$(q restore --dry-run --json --at s .. | jq -c '[.added[], .removed[] | ltrimstr("'"$mnt/"'")]')" \
  '["releases/2","releases/f","releases/new"]' "in a deleted directory, '..' is the parent that ls shows"
passes "and '.' can be restored" q undelete .
cd "$mnt" && rm gone || exit 1

# ---- A final link ----

ln -sfn releases/2 current
is "$(q diff s -- current)" "changed    $mnt/current" "diff acts on a final link itself"
is_empty "$(q diff s -- current/)" "unless a slash follows it"
has "$(q log current)" " 10 bytes  changed" "log lists the versions of the link"
q restore --at s current >/dev/null
is "$(readlink current)" releases/1 "restore rolls the link back"
q delete -q current
is "$(ls -d current releases/1 2>/dev/null)" releases/1 "delete removes the link"
q undelete current >/dev/null
is "$(readlink current)" releases/1 "and undelete restores it"
ln -s "$mnt" "$work/link"
passes "status follows a final link into a store" q status "$work/link"
ln -s loop loop
fails_with 1 "Too many levels" "a loop of links is an error" q put loop value
ln -s made/by/put dangling
q put -q dangling value
is "$(cat made/by/put)" value "put follows the caller's own dangling link"
exec 7<releases
is "$(q get /dev/fd/7/new) $(q get /proc/self/cwd/f)" "value top" "the links in /proc lead where the kernel says"
exec 7<&-
is "$(q get /dev/stdin <f)" top "also to a file"
if needs_root "a covering bind mount"; then
  is "$(unshare -m bash -c 'mount --bind "$1" "$1" && "$2" get f' bash "$mnt" "$QUORUMFS")" top \
    "a relative path works under a covering bind mount"
fi

# ---- A directory named .quorumfs ----

mkdir -p inner/.quorumfs && : >inner/.quorumfs/rpc && echo fake >inner/.quorumfs/status
q put -q inner/key secret
is "$(cat inner/key inner/.quorumfs/rpc)" secret "an inner .quorumfs does not receive a put"
has "$(q status inner)" HEALTHY "and does not answer for status"

# ---- The identity of the directory ----

ask() { # PATH INODE [VALUE]: puts or deletes a key whose directory is to have that inode, and prints the outcome.
  python3 -c 'import rpc, sys
print(rpc.change(".", sys.argv[1], *map(str.encode, sys.argv[3:]), anchor=(2, int(sys.argv[2]))))' "$@"
}
resolved=$(stat -c %i releases/1)
has "$(ask releases/1/k "$resolved" x)" applied "a request for the directory that was resolved is applied"
mv releases/1 releases/old && mv releases/2 releases/1
is "$(ask releases/1/k "$resolved" x) $(ls releases/1)" "116 " \
  "it is refused once another directory has that path"
is "$(ask releases/2/k "$resolved")" 2 "or none has"

# ---- Depth ----

levels=$(sized 120 300)
deep=$(printf 'level/%.0s' $(seq "$levels"))
mkdir -p "deep/$deep" && echo bottom >"deep/${deep}f"
q snapshot create deep "$mnt" >/dev/null
with_few_descriptors() { ulimit -n "$(sized 100 200)" && "$QUORUMFS" "$@"; }
for command in undelete "undelete --at deep" "restore --at deep"; do
  rm -rf deep
  # shellcheck disable=SC2086
  passes "$command needs no descriptor for each of $levels levels" with_few_descriptors $command deep
  is "$(cat "deep/${deep}f")" bottom "and reaches the bottom"
done

cd / || exit 1
unmount_store
finish
