#!/usr/bin/env bash
# Goal: a name may consist of up to 255 bytes other than '/' and NUL. Longer names are refused, and .quorumfs is reserved. The
# nodes' directories may also have unusual names, and the next mount finds them again.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1

long=$(printf 'n%.0s' $(seq 255))
# shellcheck disable=SC2016
names=("with space" $'new\nline' "grün-日本" "-dash" "--help" "'quote\"" '$HOME' '*' 'back\slash' $'\xff\xfe bytes'
  " " "%2F" "a:b" "#" "$long")
for i in "${!names[@]}"; do
  printf '%s' "value of ${names[i]}" >"$mnt/${names[i]}"
  is "$(cat "$mnt/${names[i]}")" "value of ${names[i]}" "strange name $i"
done
is "$(find "$mnt" -mindepth 1 -printf x | wc -c)" ${#names[@]} "all are listed"
listed=0
while IFS= read -r -d '' path; do
  [ "$(cat "$path")" = "value of ${path#"$mnt/"}" ] && listed=$((listed + 1))
done < <(find "$mnt" -type f -print0)
is "$listed" ${#names[@]} "with the names that they were given"
fails_with 1 "File name too long" "256 bytes" bash -c "echo x > '$mnt/${long}n'"
fails_with 1 "File name too long" "256 bytes for mkdir" mkdir "$mnt/${long}n"
fails_with 1 "File name too long" "256 bytes for a reader" cat "$mnt/${long}n"
deep=$mnt
key=
while [ $((${#key} + 201)) -le 3900 ]; do
  key+=$(printf 'd%.0s' $(seq 200))/
done
passes "a deep path" mkdir -p "$deep/$key"
cd "$mnt" || exit 1
for ((i = 0; i < 15; i++)); do cd "$(printf 'd%.0s' $(seq 200))" || break; done
echo bottom >k
is "$(cat k)" bottom "a key of more than 3,000 bytes"
cd /
passes "is removed from above" rm -r "$mnt/$(printf 'd%.0s' $(seq 200))"

is "$(cd "$mnt" && ls -a | grep -c quorumfs)" 0 ".quorumfs is not listed"
passes "but there by name" test -d "$mnt/.quorumfs"
for command in "mkdir $mnt/.quorumfs" "rmdir $mnt/.quorumfs" "mv $mnt/.quorumfs $mnt/x" "touch $mnt/.quorumfs/new" \
  "rm -r $mnt/.quorumfs/status"; do
  read -r -a words <<<"$command"
  limited 30 "${words[@]}" 2>/dev/null
  is "$?" 1 "${words[0]} on .quorumfs is refused"
done
unmount_store

mount_store || exit 1
long=$(printf 'x%.0s' {1..200})
is "$(cd "$mnt" && for ((i = 0; i < 30; i++)); do mkdir "$long" && cd "$long" || exit; done && echo deep >file && cat file)" deep \
  "deeper than a path can tell"
is "$(find "$mnt" -name file -printf '%d\n')" 31 "find gets there"
is "$(grep -c "put \($long/\)\{30\}file$" "$mnt/.quorumfs/events")" 1 "watchers are told the whole path"
if has_nodes "deep names in replicas"; then
  within 60 is_settled # Two replicas acknowledge a write, and the third may receive it later.
  replicas=0
  for i in 1 2 3 4 5; do
    cd "$mnt/.quorumfs/nodes/$i/keys" || exit 1
    for ((j = 0; j < 30; j++)); do cd "$long" || exit 1; done
    [ ! -e file ] || replicas=$((replicas + 1))
  done 2>/dev/null
  cd "$work" || exit 1
  is "$replicas" 3 "and each replica shows what it has there"
  passes "the store is compared" "$QUORUMFS" repair "$mnt"
fi
mv "$mnt/$long" "$mnt/short" && mv "$mnt/short" "$mnt/$long"
passes "and rm -r" rm -r "$mnt/$long"
unmount_store

has_nodes "names of the directories of nodes" || finish
store=$work/other
disk_root=$work/$'donn\xe9es "gr\xc3\xbcn"'
mkdir "$disk_root"
mount_store "node1=$disk_root/1,node2=$disk_root/2,node3=$disk_root/3" || exit 1
echo blue >"$mnt/colour"
within 60 is_settled
unmount_store
finds_nodes() { # NAME
  mount_store || exit 1
  is "$(cat "$mnt/colour")" blue "$1: the nodes are found at the next mount"
  within 60 grep -q "all 5 nodes are up" "$mnt/.quorumfs/status" # A node may have to catch up first.
  has "$(cat "$mnt/.quorumfs/status")" "all 5 nodes are up" "$1: all of them"
  within 60 is_settled
  unmount_store
}
finds_nodes "directories whose names are not UTF-8"
passes "store.conf is UTF-8" iconv -f UTF-8 -t UTF-8 "$store/store.conf"
disk_root=$disk_root perl -pi -e 's/^(node(\d)=).*/$1$ENV{disk_root}\/$2/' "$store/store.conf"
fails_with 1 "" "as older versions wrote it, it is not" iconv -f UTF-8 -t UTF-8 "$store/store.conf"
finds_nodes "the store.conf of an older version"
finish
