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
