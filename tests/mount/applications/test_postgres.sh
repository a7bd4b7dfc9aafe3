#!/usr/bin/env bash
# Goal: a PostgreSQL database in the mount survives repeated `pg_ctl -m immediate stop`, while another program writes
# files of 800 MB to the disk that all nodes share. ROUNDS is the number of recoveries (default 3). The test needs root.
. "$(dirname "$0")/../../lib/tap.sh"
rounds=${ROUNDS:-3}
bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -1)
if [ ! -x "$bin/initdb" ] || [ "$(id -u)" != 0 ] || ! id postgres >/dev/null 2>&1; then
  skip "recovery of a database" "PostgreSQL is not installed, or this is not root"
  finish
fi

chmod 755 "$work"
mount_store allow_other || exit 1
data=$mnt/data
mkdir "$data" "$work/socket"
chown postgres "$data" "$work/socket"
as_postgres() { (cd / && exec setpriv --reuid=postgres --regid=postgres --init-groups "$@"); }
query() { as_postgres "$bin/psql" -h "$work/socket" -AtXq -d postgres -c "$1"; }
control() { as_postgres "$bin/pg_ctl" -D "$data" -l "$work/socket/log" "$@" >>"$work/pg" 2>&1; }
begin() { control -w -t 600 -o "-k $work/socket -c listen_addresses=''" start; }
# Each pgbench transaction adds the same amount to an account, a teller and a branch, and records it in pgbench_history.
sums() {
  query "select (select sum(abalance) from pgbench_accounts) = (select coalesce(sum(delta), 0) from pgbench_history)
            and (select sum(tbalance) from pgbench_tellers) = (select sum(bbalance) from pgbench_branches)"
}

if as_postgres "$bin/initdb" -D "$data" >"$work/pg" 2>&1; then ok "initdb creates a database in the mount"; else
  not_ok "initdb creates a database in the mount" "$(tail -5 "$work/pg")"
fi
begin || { not_ok "PostgreSQL starts" "$(tail -5 "$work/socket/log")"; finish; }
as_postgres "$bin/pgbench" -h "$work/socket" -i -q -s 2 postgres >>"$work/pg" 2>&1

while :; do dd if=/dev/zero of="$work/other" bs=1M count=800 conv=fsync status=none; done &
writer=$!
for ((round = 1; round <= rounds; round++)); do
  as_postgres "$bin/pgbench" -h "$work/socket" -n -c 4 -T 15 postgres >"$work/bench" 2>&1 &
  bench=$!
  sleep 12
  before=$(query "select count(*) from pgbench_history")
  control -m immediate stop
  wait "$bench"
  started=$(now_ms)
  if begin; then ok "round $round: PostgreSQL recovers, in $(($(now_ms) - started)) ms"; else
    not_ok "round $round: PostgreSQL recovers" "$(tail -5 "$work/socket/log")"
    break
  fi
  after=$(query "select count(*) from pgbench_history")
  is "$(sums) $((after >= before))" "t 1" \
    "round $round: the balances agree, and all $before committed transactions survive"
done
kill "$writer"
wait "$writer" 2>/dev/null
control -m fast stop
errors=$(grep -cE 'PANIC|could not (write|fsync|read|open)|Host is down|timed out' "$work/socket/log")
is "$errors" 0 "PostgreSQL logs no I/O error"
diag "$(grep '^replicas ' "$mnt/.quorumfs/status")"
diag "$(grep -E 'continuing without|quorum lost' "$work/log" | sort | uniq -c)"
finish
