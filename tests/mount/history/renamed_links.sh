# shellcheck shell=bash
# renamed_links.sh - `restore` undoes the renames of links that `diff` reports, on either engine. Run this in a
# directory of the store. The caller defines `mark`, which prints a WHEN for the present state.

# Prints the paths below `links`, each with its inode number, link count and target.
link_listing() { find links -printf '%p %i %n %l\n' | grep -v '^links/\?\(dir\)\? ' | sort; }

# check_link_renames NAME COMMANDS: after the commands, the rollback must only take their renames back.
check_link_renames() {
  local before at reported
  mkdir -p links/dir && echo data >links/a && ln links/a links/b && ln links/a links/untouched
  echo inner >links/dir/x && ln links/dir/x links/dir/y && ln -s a links/soft && mkfifo links/fifo
  before=$(link_listing) && at=$(mark) && (cd links && eval "$2")
  reported=$("$QUORUMFS" diff --json "$at" -- links 2>/dev/null |
    jq -c '[.changes[] | select(.change == "renamed") | [.old_path, .path]] | sort')
  is "$("$QUORUMFS" restore --json --at "$at" links 2>/dev/null |
    jq -c '([.renamed[] | [.path, .old_path]] | sort), .added + .changed, .failed' | xargs)" \
    "$(xargs <<<"$reported") [] 0" "restore and diff agree about $1"
  is "$(link_listing)" "$before" "and every name has its file again"
  rm -r links
}

check_renamed_links() {
  check_link_renames "a hard link" "mv a c"
  check_link_renames "two names of one file" "mv a a2 && mv b b2"
  check_link_renames "a hard link that was also linked again" "mv a c && ln c d"
  check_link_renames "a symbolic link and a FIFO" "mv soft dir/soft && mv fifo pipe"
  check_link_renames "a directory with two names of one file" "mv dir moved"
  check_link_renames "links that have changed places" "mv soft t && mv dir/x soft && mv t dir/x"
  check_link_renames "a cycle of links" "mv soft t && mv a soft && mv fifo a && mv t fifo"

  local at
  mkdir links && echo data >links/a && ln links/a links/b && at=$(mark)
  mv links/a links/c && mv links/b links/d && ln links/c outside
  "$QUORUMFS" restore -q --at "$at" links
  is "$? $(stat -c %h outside links/a links/b | xargs)" "0 1 2 2" "a file with a new link outside the tree is copied"
  rm -r links outside
}
