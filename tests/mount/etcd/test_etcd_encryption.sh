#!/usr/bin/env bash
# Goal: with encryption_key_file=, no value reaches etcd or the bucket in plain text, a wrong key changes nothing, and a
# changed or moved value gives EIO. test_etcd_format.sh opens a stored sample, and test_etcd_key_files.sh tests the
# permissions of the key file.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
unset S3_SERVER ENCRYPTED
. "$top/tests/lib/etcd.sh"
start_etcd single && start_s3 && make_key "$work/key" && make_key "$work/other" || exit 1
keyed=encryption_key_file=$work/key bucket=$s3_options
revision() { etcd_ctl get none -w json | jq .header.revision; }

# ---- key files ----

key_is_refused() { mount_is_refused "$(etcd_options),encryption_key_file=$1" "${@:2}"; } # FILE PART NAME
before=$(revision)
key_is_refused "$work/absent" "No such file" "a missing key file is refused"
key_is_refused /dev/zero "32 random bytes in base64" "so is an endless one"
install -m 600 "$work/key" "$work/bad" || exit 1
for text in '' swordfish "$(cut -c2- "$work/key")" "$(cat "$work/key" "$work/key")"; do
  printf %s "$text" >"$work/bad"
  key_is_refused "$work/bad" "32 random bytes in base64" "a key file of ${#text} characters is refused"
done
is "$(revision) $(count_objects)" "$before 0" "none of them has created anything"

# ---- what reaches the servers ----

plant() { # DIRECTORY: stores each kind of value
  mkdir "$1/dir" && echo PLANTED-small >"$1/dir/small" && yes PLANTED-tail | head -c 2000 >"$1/tail" &&
    dd if=<(yes PLANTED-large) of="$1/large" bs=300000 count=1 iflag=fullblock status=none &&
    echo PLANTED-patch | dd of="$1/large" bs=100 seek=1000 conv=notrunc status=none &&
    ln -s PLANTED-link "$1/link" && setfattr -n user.PLANTED -v PLANTED-attribute "$1/dir" &&
    echo PLANTED-trash >"$1/deleted" && rm "$1/deleted" && echo PLANTED-hard >"$1/one" && ln "$1/one" "$1/two"
}
mount_host a "$keyed" && plant "$work/a" || exit 1
s3_options='' mount_host inline "prefix=/inline,$keyed" && plant "$work/inline" || exit 1
count_planted() {
  etcd_ctl snapshot save "$work/snapshot" &>/dev/null &&
    grep -rlaF -e PLANTED -e "$(<"$work/key")" "$work/snapshot" "$etcd_dir/m1" "$work/s3" | wc -l
}
is "$(count_planted)" 0 "no planted string reaches etcd's files, its snapshot or the bucket"
has "$("$QUORUMFS" status "$work/a")" "values are encrypted" "status says that the store is encrypted"
is "$(shown_by_host a | grep -cF "$(<"$work/key")")" 0 "no output reveals the key"

decrypt() {
  etcd_ctl get --prefix /quorumfs/ -w json |
    /usr/bin/python3 "$top/tests/mount/etcd/decrypt.py" "$work/key" "$1" "$work/s3/bucket"
}
for file in dir/small tail large two; do
  passes "a reader that follows format.md gets the file $file" cmp <(decrypt $file) "$work/a/$file"
done

# Writes the last byte of a file, and prints the length of the head, which describes that commit to other hosts.
head_after() { # BYTE
  local written
  printf %b "$1" | dd of="$work/inline/tail" bs=1 seek=1999 conv=notrunc status=none &&
    written=$(etcd_ctl get /inline/fs/e/1/tail -w json | jq '.kvs[0].mod_revision') &&
    etcd_ctl get --rev "$written" /inline/fs/h/last --print-value-only | wc -c
}
# A counter in the head may gain a byte between any two commits.
first=$(head_after '\001') && high=$(head_after '\377') && last=$(head_after '\001') || exit 1
has " $first $last " " $high " "the length of a commit does not depend on the written byte"
is "$(host_status a '.warning // "" | contains("stale")')" false "a single member causes no warning of stale reads"

printf '\xef\xbb\xbf%s\r\n' "$(<"$work/key")" >"$work/bad"
mount_host b "encryption_key_file=$work/bad" || exit 1
passes "a key file with CRLF and a byte-order mark opens the store" diff -r --no-dereference "$work/a" "$work/b"
unmount_host b
printf %s "$(<"$work/key")" >"$work/bad" && setfacl -m "u:$(id -u):r" "$work/bad" || exit 1
mount_host b "encryption_key_file=$work/bad" && "$QUORUMFS" undelete -q "$work/b/deleted"
is "$(cat "$work/a/deleted")" PLANTED-trash \
  "one without a final newline, and with an ACL for this user, opens its trash"
passes "a scrub finds the store intact" "$QUORUMFS" scrub "$work/b"
unmount_host b

# ---- turning encryption on and off ----

plain=$(s3_options='' etcd_options),prefix=/plain
fails_with 2 "--decrypt" "copy does not decrypt unasked" "$QUORUMFS" copy "$work/a" "$plain"
is "$(count_planted) $(etcd_ctl get --prefix /plain/)" "0 " "it has then created nothing"
passes "copy --decrypt makes a plain store" "$QUORUMFS" copy --decrypt "$work/a" "$plain"
passes "the search for planted strings finds those of a plain store" test "$(count_planted)" -gt 0
again=$(s3_options=${bucket/bucket,/bucket/again,} etcd_options),prefix=/again,encryption_key_file=$work/other
passes "copy encrypts a plain store" "$QUORUMFS" copy "$plain" "$again"
mount_host b "$again" || exit 1
passes "the files have survived both copies" diff -r --no-dereference "$work/a" "$work/b"
is_empty "$(set -o pipefail && find_objects -printf '%f\n' | cut -d- -f1 | grep -v marker | sort | uniq -d)" \
  "two stores with the same content share no blob name"
for host in a b inline; do unmount_host $host; done

before=$(revision) objects=$(find_objects -print | sort)
mount_is_refused "$(etcd_options)" "give its key with encryption_key_file=" "a mount without the key is refused"
key_is_refused "$work/other" "another key" "so is one with a wrong key"
mount_is_refused "$plain$bucket,$keyed" "is not encrypted" "and one with a key for a plain store"
is "$(revision) $(find_objects -print | sort)" "$before $objects" "the refusals have written nothing"

# ---- changed and moved values ----

get_raw() { etcd_ctl get "$1" --print-value-only | head -c -1; }
flip() { python3 -c 'import sys; b = bytearray(sys.stdin.buffer.read()); b[-1] ^= 1; sys.stdout.buffer.write(b)'; }
cut_short() { head -c 40; }
key_in() { etcd_ctl get --prefix --keys-only "/inline/$1" | grep -m1 .; }
other_record() { get_raw /inline/fs/e/1/link; }
# tamper KEY FILTER FILE: passes a value through the filter, and reads the file on a new mount.
tamper() {
  get_raw "$1" >"$work/original" && $2 <"$work/original" >"$work/changed" &&
    etcd_ctl put "$1" <"$work/changed" >/dev/null && s3_options='' mount_host b "prefix=/inline,ro,$keyed" || exit 1
  fails_with 1 "Input/output error" "$2 of ${1:8:6} gives EIO" cat "$work/b/$3"
  unmount_host b && etcd_ctl put "$1" <"$work/original" >/dev/null || exit 1
}
for filter in flip cut_short other_record; do tamper /inline/fs/e/1/tail $filter tail; done
tamper /inline/fs/v/1/tail flip tail
region=$(key_in data/r/)
tamper "$region" flip large
etcd_ctl del "$region" >/dev/null && s3_options='' mount_host b "prefix=/inline,ro,$keyed" || exit 1
fails_with 1 "Input/output error" "a chunk map that was moved away gives EIO, not zeros" cat "$work/b/large"
unmount_host b
s3_options='' mount_host b "prefix=/inline,$keyed" && head -c 100k /dev/urandom >"$work/random" &&
  "$QUORUMFS" put -q "$work/b/large" - <"$work/random" && "$QUORUMFS" gc -q --history "$work/b" && unmount_host b ||
  exit 1
segment=$(etcd_ctl get --prefix --keys-only --sort-by MODIFY /inline/data/p/ | grep . | tail -1)
tamper "$segment" flip large

etcd_ctl put /inline/fs/h/floor 12345678 >/dev/null && s3_options='' mount_host b "prefix=/inline,$keyed" || exit 1
fails_with 1 "Input/output error" "a forged counter gives EIO" touch "$work/b/new"
unmount_host b

object=$(find_objects -not -path '*/again/*' -size +200k -print) && cp "$object" "$work/object" || exit 1
swap_frames() { dd bs=65576 skip=1 count=1 status=none <"$work/object" && tail -c +65577 "$work/object"; }
for filter in flip cut_short swap_frames; do
  $filter <"$work/object" >"$object" && mount_host b "ro,$keyed" || exit 1
  fails_with 1 "Input/output error" "$filter of an object gives EIO" cat "$work/b/large"
  unmount_host b
done
finish
