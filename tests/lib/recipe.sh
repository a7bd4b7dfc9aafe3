# shellcheck shell=bash disable=SC2154
# recipe.sh - gives a mount test the shell recipes of fs/doc/scripting.md. Source it after tap.sh.
mkdir -p "$work/bin" && ln -s "$QUORUMFS" "$work/bin/quorumfs"
PATH=$work/bin:$PATH

# recipe HEADING: prints the code blocks below that heading. $guide may name another guide.
recipe() {
  awk -v wanted="$1" '
    /^```/ { code = !code; next }
    !code && sub(/^#+ /, "") { within = $0 == wanted }
    code && within' "$top/fs/doc/${guide:-scripting.md}"
}
