#!/usr/bin/env bash
# Goal: `quorumfs diff` lists exactly what has changed between two states, with the paths that the files had then.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store snapshot_interval=1h || exit 1
changes() { "$QUORUMFS" diff "$@" 2>&1 | sed "s|$mnt/||g" | tr -s ' ' | paste -sd ,; }
snapshot() { mkdir "$mnt/.quorumfs/snapshots/$1"; }

mkdir -p "$mnt"/{dir/sub,still/deep,gone}
for name in dir/{a,sub/b} still/deep/c gone/d emptied linked mode moved same saved target type; do
  echo "$name" >"$mnt/$name"
done
ln "$mnt/linked" "$mnt/still/link"
snapshot one
cat "$mnt/same" >/dev/null && touch "$mnt/temporary" && rm "$mnt/temporary"
is_empty "$(changes one -- "$mnt")" "reads and temporary files are no changes"
(
  cd "$mnt" || exit
  mv dir folder && echo more >>folder/sub/b && echo more >>still/deep/c && rm -r gone && echo more >>linked &&
    chmod 700 mode
  mv moved target && sed -i s/saved/SAVED/ saved && rm type && mkdir type && cp -p same copy &&
    mv copy same && : >emptied
)
expected="changed emptied,renamed dir/ -> folder/,changed folder/sub/b,removed gone/,removed gone/d"
expected+=",changed linked,attributes mode"
expected+=",changed saved,changed still/deep/c,changed still/link,removed target,renamed moved -> target"
expected+=",removed type,added type/"
is "$(changes one -- "$mnt")" "$expected" "each kind of change is listed"
is "$(cd "$mnt/still" && export -n QUORUMFS && changes one)" "$expected" "PATH defaults to the whole store"
is "$(cd "$mnt" && changes one now -- still)" "changed still/deep/c,changed still/link" "PATH selects a directory"
is "$(changes one "$mnt/folder/a")" "renamed dir/ -> folder/" "a renamed ancestor concerns PATH"
snapshot two
mv "$mnt/still/deep" "$mnt/later" && rm -r "$mnt"/{still,folder}
is "$(changes one two -- "$mnt")" "$expected" "later moves and removals do not affect two snapshots"
is "$(changes two one -- "$mnt/gone")" "added gone/,added gone/d" "the snapshots may be in reverse order"
is "$("$QUORUMFS" diff --json two -- "$mnt/later" | jq -c '[.from, .to, .changes[0][]]')" \
  "[\"two\",null,\"renamed\",\"$mnt/later\",\"$mnt/still/deep\",true]" "--json has both paths of a rename"
fails_with 2 "expected the name of a snapshot" "an unknown snapshot is refused" "$QUORUMFS" diff three -- "$mnt"
fails_with 1 "No such file" "a path that is in neither state is refused" "$QUORUMFS" diff one -- "$mnt/typo"
"$QUORUMFS" restore --at one "$mnt" >/dev/null
is_empty "$(changes one -- "$mnt")" "nothing differs after a rollback"

# forge FILE NUMBER: writes one of many values that have the same digest, and sets a fixed mtime.
forge() {
  python3 -c 'import os, struct, sys
secret = struct.unpack("<4Q", bytes.fromhex("b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"))
# XXH3 multiplies the two words of each half, so a word that equals its secret hides the other.
value = struct.pack("<4Q", secret[0], int(sys.argv[2]), 0, 0)
with open(sys.argv[1], "wb") as file: file.write(value)
os.utime(sys.argv[1], (1, 1))' "$@"
}
digest() { python3 -c 'import os, sys; print(os.getxattr(sys.argv[1], "user.quorumfs.digest"))' "$1"; }
forge "$mnt/forged" 1 && first=$(digest "$mnt/forged") && snapshot honest && forge "$mnt/forged" 2
is "$(digest "$mnt/forged") $(changes honest -- "$mnt")" "$first changed forged" "an equal digest hides no change"
unmount_store
mount_store ro || exit 1
is "$(changes one two -- "$mnt")" "$expected" "diff works on a read-only mount"
unmount_store
finish
