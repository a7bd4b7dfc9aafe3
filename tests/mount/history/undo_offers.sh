# shellcheck shell=bash
# undo_offers.sh - the accidents after which undo must ask on either engine. Run them in a directory of the store.

q() { "$QUORUMFS" "$@"; }
has_passed() { [ "$EPOCHSECONDS" -gt "$1" ]; }
next_second() { within 60 has_passed "$EPOCHSECONDS"; }
# Prints a time that is at least a second away from any change.
quiet_time() { next_second && next_second && date -u +%FT%TZ && next_second && next_second; }
listing() { find . -printf '%p %i %s %l %C@\n' | sort; }

# choose INDEX ARGUMENT...: runs a command that must ask and change nothing, and then its offer at INDEX.
choose() {
  local before error command
  before=$(listing)
  ! error=$(q "${@:2}" --json 2>&1) && [ "$(listing)" = "$before" ] &&
    command=$(jq -er ".choices[$1].command" <<<"$error") && eval "q ${command#quorumfs }"
}
# offer_gives PATH CONTENT NAME INDEX ARGUMENT...: checks the content of PATH after `choose`.
offer_gives() {
  choose "${@:4}" >/dev/null
  is "$? $(cat "$1")" "0 $2" "$3"
}
edit_and_move_away() { echo draft >"$1" && sed -i s/draft/final/ "$1" && mv "$1" away; }

check_renames() {
  edit_and_move_away notes
  offer_gives notes draft "undelete only offers an entry from before a rename" 0 undelete notes
  edit_and_move_away letter
  offer_gives letter draft "so does previous" 0 restore --at previous letter
  mkdir tree && touch tree/{junk,notes} && rm tree/junk && edit_and_move_away tree/notes
  offer_gives tree/notes draft "so does undelete of the directory" 0 undelete tree
  mkdir gone && edit_and_move_away gone/notes && rmdir gone
  offer_gives gone/notes draft "also in a deleted directory" 0 undelete gone/notes
  mkdir again && echo old >again/f && rm -r again && mkdir again && echo new >again/f && mv again/f away
  offer_gives again/f old "an earlier directory's tombstone proves nothing" 0 undelete again/f
  mkdir parent && echo old >parent/f && rm -r parent && mkdir parent && echo new >parent/f && mv parent moved
  offer_gives parent/f old "the rename of an ancestor counts too" 0 undelete parent/f
  echo good >twice && sed -i s/good/bad/ twice && sed -i s/good/bad/ twice
  offer_gives twice good "previous never chooses the current content" 0 restore --at previous twice
}

check_replaced_directories() {
  mkdir -p {site,next}/sub && echo good | tee site/sub/{edited,removed,buried} >/dev/null
  echo draft | tee next/sub/{edited,removed,buried,later} >/dev/null
  echo draft >next/sub/dated && q delete -q --timestamp $(((EPOCHSECONDS + 86400) * 1000 << 22)) next/sub/dated
  echo bad >next/sub/edited && rm next/sub/{removed,buried} && mv site former && mv next site
  offer_gives site/sub/edited draft "previous only offers a value from before a swap of directories" \
    0 restore --at previous site/sub/edited
  offer_gives site/sub/removed draft "so does undelete" 0 undelete site/sub/removed
  offer_gives site/sub/dated draft "a timestamp in the future does not hide the swap" 0 undelete site/sub/dated
  echo oops >site/sub/later && q restore -q --at previous site/sub/later
  is "$? $(cat site/sub/later)" "0 draft" "an overwrite after the swap is undone at once"
  rm site/sub/later
  passes "so is a removal" q undelete site/sub/later
  rm -r site
  offer_gives site/sub/buried draft "the swap still counts once the directory is deleted" 0 undelete site/sub/buried
  mkdir -p pair/sub && touch pair/{a,b,sub/c,sub/d} && rm -r pair
  passes "the parents that a command restores do not make it ask" q undelete pair/{a,b,sub/c,sub/d}
}

check_links() { # OUTSIDE: a directory outside the store.
  echo one >one && echo two >two && ln -s one link && ln -sfn two link && echo oops >./link
  is "$(choose 1 get --at previous link)" two "get offers the target of a link"
  offer_gives two two "restore offers the target" 1 restore --at previous link
  offer_gives link one "and the link" 0 restore --at previous link
  mkdir v1 v2 && echo first >v1/f && echo second >v2/f && ln -s v1 current && ln -sfn v2 current && rm v2/f
  offer_gives v2/f second "undelete asks about a link within the path" 1 undelete current/f
  offer_gives current/f first "so does a time" 0 restore --at 0s current/f
  mkdir linked && echo old >linked/f && rm -r linked && ln -s v1 linked && rm linked
  offer_gives linked/f old "a link that has meanwhile replaced the directory counts too" 0 undelete linked/f
  echo moved >real && ln -s real replaced-link && mv real replaced-link
  choose 0 restore --at previous replaced-link >/dev/null
  is "$? $(readlink replaced-link)" "0 real" "a link that a file has replaced is only offered"
  echo good >v1/loop && ln -sf loop v1/ && q restore -q --at previous v1/loop
  is "$? $(cat v1/loop)" "0 good" "a link to itself is undone at once"
  ln -s "$PWD/v1" "$1/shortcut" && echo oops >v1/f && q restore -q --at previous "$1/shortcut/f"
  is "$? $(cat v1/f)" "0 first" "a link outside the store is followed"
  echo good >hard && ln hard twin && echo oops >hard
  has "$(q restore --at previous hard 2>&1)" "hard link will be cut" "an offer says that it cuts a hard link"
  offer_gives hard good "that offer works" 0 restore --at previous hard
}

check_second_of_a_change() {
  local time
  echo before >timed && next_second && next_second && echo after >timed && next_second && next_second
  time=$(q log --json timed | jq -r '.versions[0].time')
  is "$(choose 0 get --at "$time" timed) $(choose 1 get --at "$time" timed)" "after before" \
    "the second of a change offers the versions on both sides"
}
