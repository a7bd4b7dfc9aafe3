# shellcheck shell=bash disable=SC2154,SC2034
# lock.sh - runs candidates for a lock with `quorumfs lock`, and checks how they succeed each other. Source it after
# tap.sh.
acts=$work/acts fence=0 actor='' holder=''
: >"$acts"

# start_candidate MOUNTPOINT: sets $candidate to the PID of a new `quorumfs lock`, which leads a process group.
start_candidate() {
  setsid "$QUORUMFS" lock "$1/leader" python3 "$top/tests/lib/lock_holder.py" "$acts" "$1/output" 2>>"$work/said" &
  candidate=$!
  echo $! >>"$work/pids"
}

newest_act() { sort -n "$acts" | tail -1; }
has_new_term() { [ "$(newest_act | cut -d' ' -f1)" -gt "$fence" ]; }

# takes_over NAME: checks that the candidate starts with a higher fence, and that the previous command ends. The
# candidate becomes $holder, and the holder becomes $previous.
takes_over() {
  within 60 has_new_term && { [ -z "$actor" ] || within 60 dead "$actor"; }
  is $? 0 "$1"
  previous=$holder holder=$candidate previous_fence=$fence
  read -r fence actor < <(newest_act)
}

no_overlap() {
  is "$(sed -n "/^$fence /,\$p" "$acts" | grep -c "^$previous_fence ")" 0 "the two commands did not overlap"
}

# reports_loss PID PATTERN: checks the exit status and the message of a holder.
reports_loss() {
  within 60 dead "$1" && reap "$1"
  is "$? $(grep -cE "the lock was lost .*($2)" "$work/said")" "124 1" "the previous holder reports its loss: $2"
  : >"$work/said"
}

# contend MOUNTPOINT...: runs one short command through each argument, all at once.
contend() {
  local at pids=()
  for at in "$@"; do
    # shellcheck disable=SC2016
    "$QUORUMFS" lock "$at/contended" sh \
      -c 'mkdir "$0/inside" && echo $QUORUMFS_FENCE >>"$0/fences" && rmdir "$0/inside"' "$work" &
    pids+=($!)
  done
  wait "${pids[@]}"
  is "$(wc -l <"$work/fences")" $# "$# contenders run one at a time"
  passes "their fences rise" sort -cnu "$work/fences"
}

# refuses_own_locks MOUNTPOINT: checks that no command replaces a key on which it has inherited an exclusive lock.
refuses_own_locks() {
  local dir=$1/own remedy="use a separate lock file" name fd
  mkdir "$dir" && echo old >"$dir/k" && ln -s k "$dir/symlink"
  printf '{"key":"%s","value":"new"}\n' first k >"$work/own.json"
  for name in k symlink ../own//k; do
    fails_with 1 "$remedy" "put refuses $name under a flock of k" flock "$dir/k" "$QUORUMFS" put "$dir/$name" new
  done
  for name in k symlink; do
    fails_with 1 "$remedy" "txn refuses $name" flock "$dir/k" "$QUORUMFS" txn "$dir" put first new put $name new
  done
  fails_with 1 "$remedy" "put refuses the file of quorumfs lock" "$QUORUMFS" lock "$dir/k" "$QUORUMFS" put "$dir/k" new
  exec {fd}<"$dir/k" && flock "$fd"
  fails_with 1 "$remedy" "import refuses a key that the shell has locked" "$QUORUMFS" import "$dir" "$work/own.json"
  ln "$dir/k" "$dir/link"
  fails_with 1 "$remedy" "it also refuses a hard link of it" "$QUORUMFS" import "$dir" <<<'{"key":"link","value":"new"}'
  is "$(cat "$dir/k") $(cd "$dir" && echo *)" "old k link symlink" "the refused commands have changed nothing"
  passes "other keys can be put under the lock" "$QUORUMFS" txn -q "$dir" put other new
  flock -u "$fd"
  passes "a descriptor without a lock is no obstacle" "$QUORUMFS" put -q "$dir/k" new
  exec {fd}<&-
  passes "nor is a shared lock" flock -s "$dir/k" "$QUORUMFS" put -q "$dir/k" newer
  passes "nor the lock of another process" flock -o "$dir/k" "$QUORUMFS" put -q "$dir/k" newest
  passes "a key can be deleted under its lock" flock "$dir/other" "$QUORUMFS" delete -q "$dir/other"
}
