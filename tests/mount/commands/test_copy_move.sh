#!/usr/bin/env bash
# Goal: `copy --move` retires an embedded store only once its successor has everything, and deletes nothing.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
cd "$work" || exit 1
patient=timeout=60s
mount_at() { quorumfs mount -q -o "$patient,$1" "$mnt" 2>>"$work/log"; }
# value_in STORE: prints the key of that store, or why it cannot be mounted.
value_in() {
  quorumfs mount -q -o "$patient,store=$1,existing" "$mnt" 2>&1 && cat "$mnt/key" && quorumfs umount -q "$mnt"
}
create() { mount_at "store=$work/$1,nodes=3,replicas=2,history=2h${2-}" && echo blue >"$mnt/key"; }

create old || exit 1
fails_with 2 "needs both stores unmounted" "a mount point is refused" quorumfs copy --move "$mnt" store=new
fails_with 2 "$mnt" "so is the directory of a mounted store" quorumfs copy --move old store=new
quorumfs umount -q "$mnt"
fails_with 2 "--merge" "a move accepts no differences" quorumfs copy --move --merge old store=new
fails_with 2 "in use" "a store cannot be its own successor" quorumfs copy --move old store="$work/./old"
has "$(quorumfs copy --move --dry-run old store=new 2>&1)" "would be retired" "a dry run says what it would do"
is_empty "$(existing new old/moved)" "none of these has changed anything"

mount_at store=other,nodes=1 && echo theirs >"$mnt/own" && quorumfs umount -q "$mnt"
quorumfs copy -q --move old other 2>/dev/null
is "$? $(value_in old)" "1 blue" "a target with its own files leaves the source in service"

result=$(quorumfs copy --json --move old store=new)
is "$(jq -r .moved_to <<<"$result") $(value_in new)" "$work/new blue" "a move copies the store"
is "$(value_in old)" "quorumfs: this store was moved to $work/new" "a mount of the source names its successor"
mount_at store=new
counts=$(jq -c '[(.node | length), .replicas]' "$mnt/.quorumfs/status.json")
is "$counts $(quorumfs config "$mnt" | grep -c 'history  *2h')" "[3,2] 1" \
  "the new store has the source's numbers and settings"
echo red >"$mnt/key" && quorumfs umount -q "$mnt"
said=$(quorumfs copy --move old new)
is "$? $(value_in new) $(grep -c erase <<<"$said")" "0 red 0" \
  "a repeat succeeds, copies nothing, and advises no erasure"
fails_with 2 "was moved to $work/new" "there is no second successor" quorumfs copy --move old store=third
fails_with 2 "was moved to $work/new" "and no way into a retired store" quorumfs copy --move new old
mv new aside && mount_at store=new && quorumfs umount -q "$mnt"
fails_with 2 "is another store" "a repeat notices that the target was created again" quorumfs copy --move old new
rm -r new/node-*/replica.* && cp aside/store.conf new
fails_with 2 "no longer exists" "or that its nodes were erased" quorumfs copy --move old new
rm -r new && mv aside new
nodes_of() { echo "node1=$work/$1/node-1,node2=$work/$1/node-2,node3=$work/$1/node-3"; }
is "$(value_in "elsewhere,$(nodes_of old)")" "quorumfs: this store was moved to $work/new" \
  "the nodes name the successor without the store's directory"
fails_with 2 "was moved to $work/new" "also to a move" \
  quorumfs copy --move "store=elsewhere,$(nodes_of old)" store=third
cp old/node-1/replica.moved new/node-1
is "$(value_in new)" red "a node's mark stops no other store"
cp -a old/moved marker && bash -c "$(jq -r .undo_command <<<"$result")"
is "$(value_in old)" blue "the printed command revives the source"
cp marker old/node-3/replica.moved
fails_with 1 "differs" "a node that was away meanwhile does not make a move a repeat" \
  bash -c "quorumfs copy --move old new 2>&1 | tail -n 1 >&2; exit \${PIPESTATUS[0]}"
is "$(value_in old) $(existing old/node-3/replica.moved)" "blue " "and loses its mark at the next mount"
mv marker old/moved && touch old/node-1/other && bash -c "$(jq -r .erase_command <<<"$result")"
passes "the other one erases its values" not grep -rqa blue old
is "$(find old/node-* -mindepth 1)" old/node-1/other "and only the store's own files"
fails_with 2 "was moved to $work/new" "a mount then creates no empty store" quorumfs mount -o store=old "$mnt"

create changing ,sync=on,size=1M && quorumfs copy -q "$mnt" store=earlier 2>/dev/null
quorumfs config -q "$mnt" history=0 sync=off size=9M scrub_interval=1h && random_bytes 2M >"$mnt/large"
settings=$(quorumfs config "$mnt" scrub_interval=2h >/dev/null && quorumfs config "$mnt")
quorumfs config -q "$mnt" scrub_interval=1h && quorumfs umount -q "$mnt"
mount_at store=other && theirs=$(quorumfs config "$mnt") && quorumfs umount -q "$mnt"
quorumfs copy -q --move changing other 2>/dev/null
mount_at store=other
is "$(quorumfs config "$mnt")" "$theirs" "a move that fails leaves the target's settings alone"
quorumfs umount -q "$mnt" && quorumfs copy -q --move changing store=earlier,scrub_interval=2h
mount_at store=earlier
is "$(quorumfs config "$mnt")" "$settings" "an earlier copy gets the source's settings, unless it is given others"
quorumfs umount -q "$mnt"

create spread ",node2=$work/disk" && quorumfs umount -q "$mnt"
fails_with 2 "nodeI=" "a node on another disk does not silently join the others" \
  quorumfs copy --move spread store=joined
has "$(quorumfs copy --move spread store=joined,nodes=3 2>&1)" " $work/disk/replica.* " \
  "the command that erases names that node"

export top work
follow() { HOME=$work bash -ec "$(guide=operations.md recipe "$1")"; }
mnt=$work/kv create guide && follow "Copy a store" &>/dev/null && echo later >kv/key
passes "the guide's recipe follows a plain copy" follow "Replace a store with its copy"
is "$(cat kv/key) $(cut -d ' ' -f 4- guide/moved)" "later $work/kv-copy" \
  "the mount point then has the copy, with the last write"
quorumfs umount -q kv

# The command is killed before each call that a move adds, and before the end of each daemon.
for call in clone kill fsync rename; do
  for ((n = 1; n < 20; n++)); do
    rm -rf killed successor && create killed && quorumfs umount -q "$mnt" || exit 1
    (strace -o /dev/null -e inject=$call:signal=KILL:when=$n quorumfs copy -q --move killed store=successor &&
      exit) 2>/dev/null && break
    within 60 flock -n killed/lock true && { [ ! -e successor/lock ] || within 60 flock -n successor/lock true; }
    if [ -e killed/moved ]; then value_in successor; else value_in killed; fi
    quorumfs copy -q --move killed store=successor && [ -e killed/moved ] && value_in successor || echo "$call $n"
    [ "$(existing killed/node-{1,2,3}/replica.moved | wc -w)" = 3 ] || echo "$call $n: a node has no mark"
  done
done >values 2>&1
is "$(sort -u values | xargs) $(($(wc -l <values) >= 12))" "blue 1" \
  "after a kill at each step, a store has the value, and a second run finishes"
finish
