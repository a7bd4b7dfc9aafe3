#!/usr/bin/env bash
# Goal: an offered command works in bash and zsh whatever the names in it, dash runs no part of a name, and no path adds
# a line to the output.
. "$(dirname "$0")/../../lib/tap.sh"
mkdir "$work/path" && ln -s "$QUORUMFS" "$work/path/quorumfs"
export PATH=$work/path:$PATH

mount_store || exit 1
cd "$mnt" || exit 1
# shellcheck disable=SC2016
for name in $'x\t\'$(touch ran) #' $'-%s\\n"`touch ran`!\e1' $'ends\n\n' $'\n' $'latin\xe9' $'a\xe2\x80\xaeb' \
  $'\t\\\'1;touch ran #\\' "it's"' $(touch ran)' -n; do
  for shell in bash zsh; do
    command -v "$shell" >/dev/null || continue
    echo old >"./$name" && quorumfs snapshot -q create before "$mnt" && echo new >"./$name"
    said=$(quorumfs restore --at before -- "$name")
    offer=$(sed -n 's/^To undo this: *//p' <<<"$said")
    passes "$shell runs the command for ${name@Q}" "$shell" -c "$offer"
    is "$(cat "./$name")" new "the command has changed that file"
    dash -c "$offer" >/dev/null 2>&1
    quorumfs snapshot -q delete before "$mnt"
  done
done
passes "no part of a name was run" test ! -e ran
cd "$work" && unmount_store

odd=$work/$'a\nforged' shown=$work/'a\nforged'
said=$(quorumfs mount -o "store=$odd,nodes=3,node1=$odd-1" "$mnt")
has "$said" "store in $shown" "mount escapes a newline in the store's path"
said+=$'\n'$(quorumfs status -v "$mnt")
has "$said" "store      $shown" "status escapes it"
has "$said" "directory: $shown-1" "and the directory of a node"
is "$(quorumfs status --json "$mnt" | jq -r .store)" "$odd" "JSON has the path itself"
quorumfs nodes -q "$mnt" 1 down && mv "$odd-1" "$work/away" && touch "$odd-1"
quorumfs nodes -q "$mnt" 1 up 2>/dev/null
remedy() { [[ $(quorumfs status "$1") == *"the disk that holds $2"* ]]; }
passes "a remedy escapes it" within 20 remedy "$mnt" "$shown-1"
rm "$odd-1" && mv "$work/away" "$odd-1"
said+=$'\n'$(quorumfs umount "$mnt")
passes "bash runs the command that mounts the store again" bash -c "$(sed -n 's/^mount again with: //p' <<<"$said")"
is "$(grep -c ^forged <<<"$said")" 0 "the path has added no line"
is "$(quorumfs status --json "$mnt" | jq -r .store)" "$odd" "it is the same store"
passes "the store unmounts" quorumfs umount "$mnt"

# shellcheck disable=SC2016
lost=$work/'l $(touch ran)' disk=$work/'d,;touch ran'
node=node1=${disk/,/\\,}
quorumfs mount -q -o "store=$lost,nodes=1,$node" "$mnt" && quorumfs umount -q "$mnt" && cp -a "$lost" "$work/copy"
said=$(quorumfs mount -o "store=$work/copy" "$mnt" 2>&1)
offer=$(sed -n 's/.*mount with \(-o .*\); if it is a copy.*/\1/p' <<<"$said")
is "$(dash -c "printf '%s|' $offer")" "-o|$node|" "the option that confirms a node is quoted"
rm -r "$lost" && quorumfs mount -q -o "store=$lost,nodes=1" "$mnt" && quorumfs umount -q "$mnt"
said=$(quorumfs mount -o "store=$odd,$node" "$mnt" 2>&1)
is "$(dash -c "printf '%s|' ${said##*to mount that store, use }")" "-o|store=$lost|" \
  "so is the option for another store"
said=$(quorumfs mount -o "store=$lost,$node" "$mnt" 2>&1)
dash -c "$(sed -n 's/.*, run \(.*\) and repeat this mount command.*/\1/p' <<<"$said")"
passes "the offered mv moves the new store away" test -d "$lost.new"
passes "no part of a path was run" test ! -e ran
finish
