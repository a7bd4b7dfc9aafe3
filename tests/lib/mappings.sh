# shellcheck shell=bash disable=SC2154
# mappings.sh - programs with shared mappings, for the tests of refused write-backs. Source it after tap.sh.

page=$(getconf PAGESIZE)
declare -A program_pid program_input program_output

# start_program NAME COMMAND...: starts a program that answers each line of its input with one line.
start_program() {
  local input output
  rm -f "$work/$1".{in,out} && mkfifo "$work/$1".{in,out}
  (
    for input in "${program_input[@]}"; do exec {input}>&-; done
    ulimit -c 0
    exec "${@:2}"
  ) <"$work/$1.in" >"$work/$1.out" &
  program_pid[$1]=$!
  exec {input}>"$work/$1.in" {output}<"$work/$1.out"
  program_input[$1]=$input program_output[$1]=$output
}
# tell NAME LINE...: prints the program's answer to the last line, or "died".
tell() (
  trap '' PIPE
  for line in "${@:2}"; do
    echo "$line" >&"${program_input[$1]}" && read -r answer <&"${program_output[$1]}" || answer=died
  done 2>/dev/null
  echo "$answer"
)
# end_program NAME: returns the program's exit status. Daemons may have inherited its input, so it gets a last line.
end_program() {
  local input=${program_input[$1]} output=${program_output[$1]}
  tell "$1" quit >/dev/null
  exec {input}>&- {output}<&-
  unset "program_input[$1]"
  wait "${program_pid[$1]}"
} 2>/dev/null

start_mapper() { # NAME FILE PAGES
  start_program "$1" python3 "$top/tests/lib/mapper.py" "$2" "$3"
  read -r <&"${program_output[$1]}"
}

# page_of FILE NUMBER: prints the first three bytes of a page, or EIO.
page_of() {
  local bytes
  bytes=$(dd if="$1" bs="$page" skip="$2" count=1 status=none 2>&1 | tr -d '\0')
  [[ $bytes != *"Input/output error"* ]] || bytes=EIO
  echo "${bytes:0:3}"
}
old_file() { head -c $(($2 * page)) /dev/zero | tr '\0' o >"$1"; } # FILE PAGES

# ---- SQLite in WAL mode, whose index is a shared mapping ----

start_sqlite() { # NAME DATABASE
  start_program "$1" python3 -uc '
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for line in iter(sys.stdin.readline, "quit\n"):
    try:
        print(*db.execute(line).fetchone() or ["ok"])
    except sqlite3.Error as error:
        print(error)
db.close()' "$2"
}
# write_back FILE: does what the kernel does by itself after half a minute.
write_back() {
  python3 -c '
import ctypes, os, sys
ctypes.CDLL(None).sync_file_range(int(sys.argv[1]), ctypes.c_int64(0), ctypes.c_int64(0), 7)' "$1"
}

# sqlite_survives FAULT BEGIN END: checks that committed rows outlast a fault, which the functions BEGIN and END cause
# and cure. One database has a single process, one gets a second one, and the writer of a third is killed. A process
# may fail, but must not count too few rows. The caller checks the third, $mnt/FAULT-killed, with has_rows.
sqlite_survives() {
  local case n fd committed seen
  local -A index
  for case in alone shared killed; do
    start_sqlite "$case" "$mnt/$1-$case"
    tell "$case" 'pragma journal_mode=wal' 'pragma synchronous=full' 'create table t(n)' >/dev/null
    exec {fd}<"$mnt/$1-$case-shm"
    index[$case]=$fd
    write_back "$fd"
    for n in {1..10}; do tell "$case" "insert into t values($n)" >/dev/null; done
  done
  "$2"
  for fd in "${index[@]}"; do
    write_back "$fd"
    exec {fd}<&-
  done
  kill -KILL "${program_pid[killed]}"
  end_program killed
  head -c 1 "$mnt/$1-killed-shm" &>/dev/null # This waits for the daemon's last attempt to store the index.
  "$3"
  is "$(tell alone 'insert into t values(11)')" ok "$1: SQLite goes on writing"
  start_sqlite second "$mnt/$1-shared"
  seen=$(tell second 'select count(*) from t')
  is "${seen/died/10}" 10 "$1: a second process sees every row, or fails"
  end_program second
  committed=10
  [ "$(tell shared 'insert into t values(11)')" != ok ] || committed=11
  end_program alone
  end_program shared
  has_rows "$mnt/$1-alone" 11 "$1: no committed row is lost"
  has_rows "$mnt/$1-shared" $committed "$1: no committed row is lost with a second process"
}
has_rows() { is "$(sqlite3 "$1" 'select count(*) from t; pragma integrity_check' 2>&1)" "$2"$'\nok' "$3"; }
