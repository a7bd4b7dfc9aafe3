# shellcheck shell=bash disable=SC2154
# recipe.sh - gives a mount test the shell recipes of fs/doc/scripting.md. Source it after tap.sh.
mkdir -p "$work/bin" && ln -s "$QUORUMFS" "$work/bin/quorumfs"
PATH=$work/bin:$PATH

# recipe HEADING: prints the code blocks below that heading. $guide may name another guide.
recipe() {
  awk -v wanted="$1" '
    /^```/ { code = !code; next }
    !code && sub(/^#+ /, "") { within = $0 == wanted }
    code && within { print; found = 1 }
    END { exit !found }' "$top/fs/doc/${guide:-scripting.md}" || echo "echo 'no such recipe' >&2; exit 1"
}

# backup_with TOOL: prints the part of undo.md's recipe that makes a backup with that tool, without from_snapshot.
backup_with() { guide=undo.md recipe "Back up from a snapshot" | sed -n "/^no_setid=/p; /snapshot $1 /{p;q}"; }

# with_unreadable PATH COMMAND...: runs the command and its descendants so that each read of that file fails.
with_unreadable() {
  local calls=read,pread64,copy_file_range,sendfile
  strace -f -o "$work/trace" -P "$1" -e trace=$calls -e inject=$calls:error=EIO "${@:2}" >"$work/said" 2>&1
}
# fails_at_read PATH SCRIPT: prints "failed" if the script tries to read that file, and fails when the read does.
fails_at_read() { with_unreadable "$1" bash -c "$2" || { grep -q INJECTED "$work/trace" && echo failed; }; }

# write_samples DIRECTORY TEXT: writes the files `small`, `large` and `sparse`, each of which begins with TEXT. The hole
# is too small for SEEK_HOLE, but st_blocks shows it.
write_samples() {
  echo "$2" | tee "$1/small" "$1/large" >"$1/sparse" && random_bytes 2M >>"$1/large" &&
    random_bytes 129000 >>"$1/sparse" && truncate -s 128K "$1/sparse" && random_bytes 100K >>"$1/sparse"
}
