# shellcheck shell=bash
# etcd.sh - starts three etcd members and an object store for one test. Source this file after tap.sh.
#
#   start_etcd && start_s3 || exit 1
#   mount_host a read_leases          # mounts the store at $work/a
#   kill_member "$(etcd_leader)"
#
# Each test has a loopback address of its own, so ports never collide, and a member that restarts finds its port free.
# The exit trap of tap.sh stops the servers after it has removed the mounts.
#
# A machine that stalls must not change a result. Requests and leases therefore get long time limits unless a test sets
# its own, and every test must tolerate an election at any time.

[ -z "${etcd_host-}" ] || return 0
: "${top:?source tap.sh first}" "${work:?}"
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"

etcd_host=127.$((64 + ($$ >> 16))).$(($$ >> 8 & 255)).$(($$ & 255))
export no_proxy=$etcd_host${no_proxy:+,$no_proxy}
# The members keep their data and logs in memory if enough is free. Each member preallocates 128 MB for its log.
if [ "$(df --output=avail -m /dev/shm 2>/dev/null | tail -1)" -ge 4096 ] 2>/dev/null; then
  etcd_dir=$(mktemp -d /dev/shm/quorumfs-etcd-XXXXXX)
else
  etcd_dir=$(mktemp -d "$work/etcd-XXXXXX")
fi
certs=$work/certs
etcd_scheme=http etcd_flags=() etcdctl_flags=()
etcd_endpoints= # "URL+URL+URL"
etcd_login=     # ",cacert=...": the mount options for TLS and for authentication
s3_options=     # ",s3=..."
declare -gA host_pid
request_timeout_ms=${request_timeout_ms:-120000}

# Prints the mount options (the argument of -o) for the servers that were started.
etcd_options() { echo "engine=etcd,endpoints=$etcd_endpoints$etcd_login$s3_options$encryption"; }

make_key() { (umask 077 && head -c 32 /dev/urandom | base64 >"$1"); } # FILE
# With ENCRYPTED=1, every store of the test is encrypted.
encryption=${ENCRYPTED:+,encryption_key_file=$work/store.key}
[ -z "$encryption" ] || make_key "$work/store.key"

# ---- servers ----

start_server() { # NAME COMMAND...: the server is detached, so that `wait` in the test does not wait for it.
  ("${@:2}" >>"$etcd_dir/$1.log" 2>&1 </dev/null 9>&- & echo $! >"$etcd_dir/$1.pid")
}
server_pid() { cat "$etcd_dir/$1.pid"; }
has_ended() { ! grep -qs '^State:.[^ZX]' /proc/"$1"/task/*/status; }
kill_server() { # NAME
  local pid
  pid=$(server_pid "$1") && rm "$etcd_dir/$1.pid" || return
  if grep -qsaF "$work" "/proc/$pid/environ"; then
    kill -KILL "$pid" && within 60 has_ended "$pid"
  fi
}
stop_servers() {
  local file
  for file in "$etcd_dir"/*.pid; do
    [ ! -e "$file" ] || kill_server "$(basename "$file" .pid)"
  done
  rm -rf "$etcd_dir"
}
at_exit+=(stop_servers)

# make_certificate NAME: $certs/NAME.crt and NAME.key for $etcd_host, signed by $certs/ca.crt.
make_certificate() {
  local request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  mkdir -p "$certs"
  [ -e "$certs/ca.crt" ] ||
    "${request[@]}" -subj /CN=ca -keyout "$certs/ca.key" -out "$certs/ca.crt"
  "${request[@]}" -subj "/CN=$1" -keyout "$certs/$1.key" -out "$certs/$1.crt" \
    -CA "$certs/ca.crt" -CAkey "$certs/ca.key" -addext basicConstraints=CA:FALSE \
    -addext "subjectAltName=IP:$etcd_host"
} 2>>"$etcd_dir/openssl.log"

# ---- etcd: the members are 1, 2 and 3 ----

member_url() { echo "$etcd_scheme://$etcd_host:2379$1"; }
peer_url() { echo "http://$etcd_host:2380$1"; }

# Runs etcdctl as etcd's root user: member_ctl N ARGUMENT... at one member, etcd_ctl at any member.
member_ctl() { etcd_endpoints=$(member_url "$1") etcd_ctl "${@:2}"; }
etcd_ctl() {
  local attempt errors status
  for attempt in 1 2 3 4 5; do
    status=0
    { errors=$(etcdctl --endpoints "${etcd_endpoints//+/,}" --dial-timeout 60s --command-timeout 60s \
      "${etcdctl_flags[@]}" "$@" 2>&1 >&3) || status=$?; } 3>&1
    # Unlike a mount, etcdctl fails if an election or a stall interrupts its request. The
    # interrupted request may have been applied.
    [[ $attempt -eq 1 || ! $errors =~ (already exists|is not granted|lease not found) ]] || return 0
    [[ $status -ne 0 && $errors =~ (request timed out|leader changed|no leader|invalid auth token) ]] || break
  done
  [ -z "$errors" ] || echo "$errors" >&2
  return "$status"
}

# start_member N: starts an etcd member. It does not wait, because a member serves only when a majority is running.
start_member() {
  # One thread and less frequent garbage collection reduce etcd's CPU usage.
  GOMAXPROCS=1 GOGC=400 start_server "m$1" \
    etcd --name "m$1" --data-dir "$etcd_dir/m$1" --logger zap --log-level warn \
    --listen-client-urls "$(member_url "$1")" --advertise-client-urls "$(member_url "$1")" \
    --listen-peer-urls "$(peer_url "$1")" --initial-advertise-peer-urls "$(peer_url "$1")" \
    --initial-cluster "m1=$(peer_url 1),m2=$(peer_url 2),m3=$(peer_url 3)" --pre-vote \
    "${etcd_flags[@]}"
}
listens() { (: <>"/dev/tcp/$etcd_host/$1"); } # PORT
member_serves() { listens "2379$1" && member_ctl "$1" get health; }
await_member() {
  within 120 member_serves "$1" && return
  diag "etcd member $1 does not serve: $(tail -5 "$etcd_dir/m$1.log")"
  return 1
}
kill_member() { kill_server "m$1"; }
pause_member() { pause_process "$(server_pid "m$1")"; }
resume_member() { kill -CONT "$(server_pid "m$1")"; }
restart_member() {
  [ ! -e "$etcd_dir/m$1.pid" ] || kill_member "$1"
  start_member "$1" && await_member "$1"
}

# Prints the number of the etcd leader. If an election is in progress, it waits for the result.
etcd_leader() {
  local leader
  within 120 find_leader && echo "$leader"
}
find_leader() {
  for leader in 1 2 3; do
    grep -q '^State:.[RSD]' "/proc/$(server_pid "m$leader")/status" || continue
    [ "$(member_ctl "$leader" endpoint status | cut -d, -f5)" != " true" ] || return 0
  done
  return 1
}

# start_etcd [single|any] [tls] [users] [--FLAG-OF-ETCD=VALUE]...
#   single only member 1 runs, so that no election can interrupt a request
#   any    the test does not depend on the number of members, so the tiers of CI start only one
#   tls    clients need a certificate; the mounts have that of "alice"
#   users  only alice has rights, and only to keys that begin with /quorumfs. Without tls she logs
#          in with the password in $work/password
start_etcd() {
  local word users=no member members=(1 2 3)
  for word in "$@"; do
    [ "$word" != any ] || word=$(sized single three)
    case $word in
    three) ;;
    single) members=(1) etcd_flags+=(--initial-cluster "m1=$(peer_url 1)") ;;
    tls) prepare_tls || return ;;
    users) users=yes etcd_flags+=(--bcrypt-cost 4) ;;
    *) etcd_flags+=("$word") ;;
    esac
  done
  etcd_endpoints=
  for member in "${members[@]}"; do
    etcd_endpoints+=${etcd_endpoints:++}$(member_url "$member")
    start_member "$member"
  done
  for member in "${members[@]}"; do await_member "$member" || return; done
  [ $users = no ] || add_users >/dev/null
}

prepare_tls() {
  make_certificate server && make_certificate root && make_certificate alice || return
  etcd_scheme=https
  etcd_flags+=(--cert-file "$certs/server.crt" --key-file "$certs/server.key"
    --client-cert-auth --trusted-ca-file "$certs/ca.crt")
  etcdctl_flags=(--cacert "$certs/ca.crt" --cert "$certs/root.crt" --key "$certs/root.key")
  etcd_login=,cacert=$certs/ca.crt,cert=$certs/alice.crt,key=$certs/alice.key
}

add_users() {
  (umask 077 && echo secret-of-alice >"$work/password")
  etcd_ctl user add root:secret-of-root && etcd_ctl user add alice:secret-of-alice &&
    etcd_ctl role add files && etcd_ctl role grant-permission files --prefix readwrite /quorumfs &&
    etcd_ctl user grant-role alice files && etcd_ctl role add root &&
    etcd_ctl user grant-role root root && etcd_ctl auth enable || return
  if [ "$etcd_scheme" = http ]; then
    etcdctl_flags=(--user root:secret-of-root)
    etcd_login=,login=alice,password_file=$work/password
  fi
}

# ---- the object store ----

# The server is s3_server.py. With S3_SERVER=s3rver, as in `tests/run.sh --system`, it is s3rver, an
# independent implementation that does not verify signatures. A test that needs the features of
# s3_server.py unsets S3_SERVER.
uses_s3rver() { [ "${S3_SERVER-}" = s3rver ]; }

# start_s3 [tls] [--OPTION-OF-THE-SERVER=VALUE]...: serves the bucket "bucket" at $s3_url, with the
# secret key $s3_secret. The objects survive kill_s3. The log of the server is $etcd_dir/s3.log.
start_s3() {
  local word flags=() scheme=http trust='' key_id
  for word in "$@"; do
    case $word in
    tls)
      make_certificate s3 || return
      scheme=https trust=,s3_cacert=$certs/ca.crt
      flags+=(--cert "$certs/s3.crt" --key "$certs/s3.key")
      ;;
    --*) flags+=("$word") ;;
    esac
  done
  if uses_s3rver; then
    key_id=S3RVER s3_secret=S3RVER
    # s3rver needs the legacy cipher DES for listings of several pages.
    start_server s3 node --openssl-legacy-provider "$s3rver" --silent --directory "$work/s3" \
      --address "$etcd_host" --port 23799 --no-vhost-buckets "${flags[@]}" --configure-bucket bucket
  else
    key_id=lasting s3_secret=secret/of+s3
    mkdir -p "$work/s3/bucket"
    # Only Debian's own Python finds the package python3-botocore.
    start_server s3 /usr/bin/python3 "$top/tests/lib/s3_server.py" "$etcd_host" 23799 "$work/s3" "${flags[@]}"
  fi
  (umask 077 && echo "$key_id:$s3_secret" >"$work/s3.key")
  s3_url=$scheme://$etcd_host:23799/bucket
  s3_options=,s3=s3+$s3_url,s3_key_file=$work/s3.key$trust
  within 120 s3_listens_or_ended && listens 23799 2>/dev/null && return
  diag "the S3 server did not start (tests/run.sh installs what it needs): $(tail -5 "$etcd_dir/s3.log")"
  return 1
}
# own_place PREFIX: prints the options for a further store, which needs its own folder if there is a bucket.
own_place() { echo "prefix=$1${s3_options:+,s3=s3+$s3_url/of${1//\//-}}"; }
s3_listens_or_ended() { listens 23799 || has_ended "$(server_pid s3)"; }
kill_s3() { kill_server s3; }

# find_objects [TEST-OF-FIND]...: prints the files that hold the data of the bucket's objects, except for the claims
# of ownership, which the hosts replace all the time.
find_objects() {
  local pattern='*'
  ! uses_s3rver || pattern='*._S3rver_object'
  find "$work/s3/bucket" -ignore_readdir_race -type f -name "$pattern" -not -path '*/owner/*' "$@"
}
count_objects() { find_objects -print | wc -l; }
# remove_object FILE: takes a file that find_objects printed. s3rver keeps metadata next to it.
remove_object() { if uses_s3rver; then rm "${1%_object}"_*; else rm "$1"; fi; }

# ---- hosts: several mounts of the same store ----

# mount_host NAME [OPTIONS]: mounts the store at $work/NAME, and sets ${host_pid[NAME]} to the PID of the daemon.
mount_host() {
  local mnt=$work/$1 daemon
  is_mounted || mkdir -p "$mnt"
  store_options=$(etcd_options) mount_store "lease=3600s${2:+,$2}" && host_pid[$1]=$daemon
}
unmount_host() { mnt=$work/$1 daemon=${host_pid[$1]} unmount_store; }
kill_host() { daemon=${host_pid[$1]} kill_daemon; }
# expire_host NAME: revokes the lease of a killed host, as etcd does when the lease expires. The key
# of the host's reservation ends with the ID of that lease, and its value ends with the mountpoint.
expire_host() {
  local lease
  lease=$(etcd_ctl get --prefix /quorumfs/fs/h/seat/ | grep -B1 ":$work/$1\$" | sed -n '1s,.*/,,p')
  etcd_ctl lease revoke "$lease" >/dev/null
}

# host_status NAME FILTER: prints the result of a jq filter on the host's status.json.
# host_shows NAME FILTER: succeeds if that result is `true`.
host_status() { jq -r "$2" "$work/$1/.quorumfs/status.json"; }
host_shows() { [ "$(host_status "$1" "$2")" = true ]; }

# mount_is_refused OPTIONS PART NAME: checks that the mount exits with status 2 and a one-line error that contains PART.
mount_is_refused() { fails_with 2 "$2" "$3" "$QUORUMFS" mount -f -o "$1" "$mnt"; }
creation_is_refused() { fails_with 2 "$2" "$3" "$QUORUMFS" mount -f --create -o "$1" "$mnt"; }

# shown_by_host NAME: prints the host's command line, mount options, status and log. None of them may contain a secret.
shown_by_host() {
  cat "/proc/${host_pid[$1]}/cmdline" /proc/self/mountinfo "$work/log" \
    "$work/$1"/.quorumfs/{status,status.json,metrics,last-error} | tr '\0' ' '
}
