#!/usr/bin/env bash
# Goal: a name may consist of up to 255 bytes other than '/' and NUL. Longer names are refused, and .quorumfs is
# reserved. The nodes' directories may also have unusual names, and the next mount finds them again.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1

long=$(printf 'n%.0s' $(seq 255))
# shellcheck disable=SC2016
names=("with space" $'new\nline' "grün-日本" "-dash" "--help" "'quote\"" '$HOME' '*' 'back\slash' $'\xff\xfe bytes'
  " " "%2F" "a:b" "#" "$long")
for i in "${!names[@]}"; do
  printf '%s' "value of ${names[i]}" >"$mnt/${names[i]}"
  is "$(cat "$mnt/${names[i]}")" "value of ${names[i]}" "a file with an unusual name can be written and read (name $i)"
done
is "$(find "$mnt" -mindepth 1 -printf x | wc -c)" ${#names[@]} "all files with unusual names are listed"
listed=0
while IFS= read -r -d '' path; do
  [ "$(cat "$path")" = "value of ${path#"$mnt/"}" ] && listed=$((listed + 1))
done < <(find "$mnt" -type f -print0)
is "$listed" ${#names[@]} "the listing returns unusual names unchanged"
fails_with 1 "File name too long" "creating a file with a name of 256 bytes fails" bash -c "echo x > '$mnt/${long}n'"
fails_with 1 "File name too long" "mkdir with a name of 256 bytes fails" mkdir "$mnt/${long}n"
fails_with 1 "File name too long" "reading a name of 256 bytes fails with ENAMETOOLONG" cat "$mnt/${long}n"
deep=$mnt
key=
while [ $((${#key} + 201)) -le 3900 ]; do
  key+=$(printf 'd%.0s' $(seq 200))/
done
passes "mkdir -p creates a path of more than 3,000 bytes" mkdir -p "$deep/$key"
cd "$mnt" || exit 1
for ((i = 0; i < 15; i++)); do cd "$(printf 'd%.0s' $(seq 200))" || break; done
echo bottom >k
is "$(cat k)" bottom "a file with a path of more than 3,000 bytes can be written and read"
cd /
passes "rm -r removes a tree with paths of more than 3,000 bytes" rm -r "$mnt/$(printf 'd%.0s' $(seq 200))"

is "$(cd "$mnt" && ls -a | grep -c quorumfs)" 0 ".quorumfs is not listed"
passes ".quorumfs is accessible by name" test -d "$mnt/.quorumfs"
for command in "mkdir $mnt/.quorumfs" "rmdir $mnt/.quorumfs" "mv $mnt/.quorumfs $mnt/x" "touch $mnt/.quorumfs/new" \
  "rm -r $mnt/.quorumfs/status"; do
  read -r -a words <<<"$command"
  limited 30 "${words[@]}" 2>/dev/null
  is "$?" 1 "${words[0]} on .quorumfs is refused"
done
unmount_store

mount_store || exit 1
long=$(printf 'x%.0s' {1..200})
is "$(cd "$mnt" && for ((i = 0; i < 30; i++)); do mkdir "$long" && cd "$long" || exit; done && echo deep >file &&
  cat file)" deep "a file can be nested deeper than PATH_MAX"
is "$(find "$mnt" -name file -printf '%d\n')" 31 "find reaches a file that is deeper than PATH_MAX"
is "$(grep -c "put \($long/\)\{30\}file$" "$mnt/.quorumfs/events")" 2 \
  "an event includes a full path that is longer than PATH_MAX"
if has_nodes "deeply nested files in the nodes' keys directories"; then
  within 60 is_durable # Two replicas acknowledge a write, and the third may receive it later.
  replicas=0
  for i in 1 2 3 4 5; do
    cd "$mnt/.quorumfs/nodes/$i/keys" || exit 1
    for ((j = 0; j < 30; j++)); do cd "$long" || exit 1; done
    [ ! -e file ] || replicas=$((replicas + 1))
  done 2>/dev/null
  cd "$work" || exit 1
  is "$replicas" 3 "three nodes show the deeply nested file in their keys directories"
  passes "repair succeeds on a store with deeply nested files" "$QUORUMFS" scrub --quick "$mnt"
fi
mv "$mnt/$long" "$mnt/short" && mv "$mnt/short" "$mnt/$long"
passes "rm -r removes a tree that is deeper than PATH_MAX" rm -r "$mnt/$long"
unmount_store

has_nodes "unusual names of node directories" || finish
store=$work/other
disk_root=$work/$'donn\xe9es "gr\xc3\xbcn"'
mkdir "$disk_root"
mount_store "node1=$disk_root/1,node2=$disk_root/2,node3=$disk_root/3" || exit 1
echo blue >"$mnt/colour"
within 60 is_durable
unmount_store
finds_nodes() { # NAME
  mount_store || exit 1
  is "$(cat "$mnt/colour")" blue "$1: the nodes are found at the next mount"
  within 60 grep -q "all 5 nodes are up" "$mnt/.quorumfs/status" # A node may have to catch up first.
  has "$(cat "$mnt/.quorumfs/status")" "all 5 nodes are up" "$1: all five nodes are up"
  within 60 is_durable
  unmount_store
}
finds_nodes "directories whose names are not UTF-8"
passes "store.conf is valid UTF-8 although the node directories' names are not" \
  iconv -f UTF-8 -t UTF-8 "$store/store.conf"
disk_root=$disk_root perl -pi -e 's/^# checksum.*\n//; s/^(node(\d)=).*/$1$ENV{disk_root}\/$2/' "$store/store.conf"
fails_with 1 "" "store.conf in the format of older versions is not valid UTF-8" \
  iconv -f UTF-8 -t UTF-8 "$store/store.conf"
finds_nodes "the store.conf of an older version"
finish
