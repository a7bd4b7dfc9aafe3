#!/usr/bin/env bash
# Goal: nginx, configured by `quorumfs sync`, answers every request and never loads a mixed or broken configuration,
# through 50 deployments of which ten are broken, an outage of etcd, and `kill -9` of sync.
# shellcheck disable=SC2016 # The shells that sync starts expand the variables.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/sync.sh"
needs_root "nginx" || finish
umask 022
cd "$work" && chmod 755 . && mkdir -m 755 local checkout run || exit 1
start_etcd single && request_timeout_ms=30000 mount_host deployer || exit 1
mount_host web allow_other,ro,timeout=2s || exit 1

# Three files have the number of the release, and the workers, which run as nobody, read a fourth.
release() { # NUMBER
  cat >checkout/nginx.conf <<END
user nobody nogroup;
pid $work/run/pid;
error_log $work/run/log;
events {}
http {
  access_log off;
  $(printf "%s_temp_path $work/run; " client_body proxy fastcgi uwsgi scgi)
  server {
    listen unix:$work/run/socket;
    include first.conf;
    include second.conf;
    location = /release { return 200 "$1 \$first \$second"; }
    location = /page { root $work/local/current; }
  }
}
END
  echo "set \$first $1;" >checkout/first.conf && echo "set \$second $1;" >checkout/second.conf
  echo "page $1" >checkout/page
}
is_broken() { (($1 % 5 == 3)); }
deploy() { # NUMBER
  release "$1"
  ! is_broken "$1" || echo "no such directive;" >>checkout/second.conf
  within 120 quorumfs apply --atomic --from checkout deployer/nginx
}
export nginx="nginx -e $work/run/log"
follow() {
  start_sync --batch 20ms "$work/web/nginx" local --check '$nginx -q -t -e stderr -c "$PWD/nginx.conf"' \
    --exec '$nginx -c "$PWD/local/current/nginx.conf" -s reload'
}
start_nginx() {
  $nginx -c "$work/local/current/nginx.conf" -g 'daemon off;' &
  server=$!
  echo "$server" >>pids
}
cat >client.py <<'END'
import os, socket, sys

def get(path):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect("run/socket")
        connection.sendall(f"GET /{path} HTTP/1.0\r\n\r\n".encode())
        head, body = connection.makefile(newline="").read().split("\r\n\r\n")
    return f"{head.split()[1]} {body.strip()}"

print(get("release"))
while sys.argv[1:] and not os.path.exists("stop"):
    print(get("release"), get("page"), sep="\n")
END
answers() { [ "$(python3 client.py)" = "200 $1 $1 $1" ]; }

deploy 0 && within 60 quorumfs sync -q --once web/nginx local && start_nginx
passes "nginx starts from the copy" within 60 answers 0
python3 client.py repeat >answered 2>failed &
client=$!
echo "$client" >>pids
follow
missed=
for number in $(seq 50); do
  is_broken $((number - 1)) || within 60 is_idle
  : >errors
  ((number != 25)) || { kill_member 1 && kill_sync && follow && complains quorumfs && restart_member 1; }
  deploy "$number"
  ((number % 7 != 0)) || { sleep "0.0$((RANDOM % 10))" && kill_sync && follow; } # Chooses the moment.
  if is_broken "$number"; then complains "the check failed"; else within 120 answers "$number"; fi || missed+=" $number"
done
is "$missed" "" "every good release is loaded, and every broken one is reported"
touch stop && reap "$client"
is "$? $(cat failed)" "0 " "no connection has failed"
diag "$(wc -l <answered) requests"
is_empty "$(matching -vE '^200 (page [0-9]+|([0-9]+) \2 \2)$' answered)" "no answer was an error or a mixture"
is_empty "$(matching -E '[38]$' answered)" "none came from a broken release"
is_empty "$(matching -E 'emerg|alert|crit' run/log)" "nginx has never tried to load one"

kill_member 1 && kill_sync
kill_host web && kill "$server" && reap "$server" && start_nginx
passes "nginx starts again without etcd, the mount and sync" within 60 answers 50
restart_member 1
finish
