#!/usr/bin/env bash
# Goal: statx reports the stored birth time wherever a file appears, and the kernel caches it.
. "$(dirname "$0")/../../lib/tap.sh"
needs_linux 6.6 "birth times" || finish
request_timeout_ms=30000
mount_store debug && mount_witness || exit 1
birth() { stat -c %.9W "$1"; }
stored_birth() { getfattr --absolute-names --only-values -n user.quorumfs.birthtime "$1"; }
views=("$mnt")

mkdir "$mnt/directory" && echo one | tee "$mnt/linked" >"$mnt/old" && first=$(birth "$mnt/old")
echo two >"$mnt/old" && "$QUORUMFS" put -q "$mnt/old" three && mv "$mnt/old" "$mnt/file" && ln "$mnt"/{linked,link}
is "$(birth "$mnt/file")" "$first" "overwrites and a rename keep the birth time"
ln -s file "$mnt/symlink" && mkfifo "$mnt/fifo"
if is_over_etcd; then
  views+=("$work/witness")
else
  mkdir "$mnt/.quorumfs/snapshots/first" && views+=("$mnt/.quorumfs/snapshots/first")
fi
for view in "${views[@]}"; do
  for name in . directory file link; do
    is "$(birth "$view/$name")" "$(stored_birth "$mnt/$name")" "statx has the birth time of ${view#"$work"/}/$name"
  done
done

fields='%n %f %h %u %g %i %s %b %o %t %T %.9X %.9Y %.9Z'
is "$(stat --cached=never -c "%W $fields" "$mnt"/* | cut -d' ' -f2-)" \
  "$(stat --cached=never -c "$fields" "$mnt"/*)" "asking for the birth time changes no other field"
rm "$mnt/file" && echo new >"$mnt/file"
passes "a new file of the same name has a new birth time" test "$(birth "$mnt/file")" != "$first"

requests_for() { # OPTION
  local before
  before=$(grep -c "opcode: GETATTR" "$work/log")
  for _ in {1..50}; do stat "$1" -c %W "$mnt/link" >/dev/null; done
  echo $(($(grep -c "opcode: GETATTR" "$work/log") - before))
}
passes "the trace shows the requests as GETATTR" test "$(requests_for --cached=never)" -ge 50
# The directory's times are stored in the background, which may cost a few requests.
is_over_etcd || passes "a repeated stat comes from the kernel's cache" test "$(requests_for --cached=default)" -lt 10
finish
