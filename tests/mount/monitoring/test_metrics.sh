#!/usr/bin/env bash
# Goal: the metrics are served over HTTP, are well formed and use base units. Fetching them does not disturb other
# clients.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000

refused() { # VALUE PART
  fails_with 2 "$2" "mount rejects -o metrics=$1" "$QUORUMFS" mount -o "store=$store,metrics=$1" "$mnt"
}
refused '' "option metrics needs a value"
for value in 65536 -1 web 127.0.0.1 127.0.0.1: :9400 localhost:9400 ::1:9400 '[::1' '[127.0.0.1]:9400'; do
  refused "$value" "invalid option metrics=$value: expected a port"
done
mount_store nodes=3,metrics=0 || exit 1
passes "the daemon loads the HTTP library for metrics=" grep -q libmicrohttpd "/proc/$daemon/maps"
loaded=$(LD_DEBUG=files "$QUORUMFS" get "$mnt/absent" 2>&1)
is "$(grep -oE 'lib(glib|microhttpd|gnutls)' <<<"$loaded" | sort -u)" libglib "a command loads no HTTP or TLS library"
url=$(sed -n 's/^metrics  *//p' "$mnt/.quorumfs/status")
passes "with metrics=0, status reports the chosen port" grep -qxE 'http://127\.0\.0\.1:[1-9][0-9]*/metrics' <<<"$url"
has "$(cat "$mnt/.quorumfs/status.json")" "\"metrics_url\": \"$url\"" "status.json reports the metrics URL"
port=${url##*:} port=${port%/*}
hex=$(printf %04X "$port")
is "$(awk '$4 == "0A" { print $2 }' /proc/net/tcp | grep ":$hex")" "0100007F:$hex" \
  "the metrics port listens only on the loopback interface"

# ask METHOD PATH: sends an HTTP request, and prints the status, content type and body of the response.
ask() {
  python3 - "$port" "$@" <<'PYTHON'
import http.client, sys
port, method, path = sys.argv[1:4]
connection = http.client.HTTPConnection("127.0.0.1", int(port), timeout=60)
try:
    connection.request(method, path, body="x" * 100000 if method == "POST" else None)
except (BrokenPipeError, ConnectionResetError):
    pass  # The server refused the request before the body was sent. Its response can still be read.
answer = connection.getresponse()
print(answer.status, answer.getheader("Content-Type"))
sys.stdout.write(answer.read().decode())
PYTHON
}
code() { ask "$@" | sed -n '1s/ .*//p'; }
echo blue >"$mnt/colour"
ask GET /metrics >"$work/answer"
is "$(head -1 "$work/answer")" "200 text/plain; version=0.0.4; charset=utf-8" \
  "GET /metrics returns the Prometheus text format"
tail -n +2 "$work/answer" >"$work/metrics"
names() { sed -E 's/ [0-9.]+$//' "$1"; }
cat "$mnt/.quorumfs/metrics" >"$work/file"
passes "GET /metrics returns the same series as .quorumfs/metrics" diff <(names "$work/metrics") <(names "$work/file")
passes "the served metrics count the puts" grep -qx 'quorumfs_puts_total [1-9][0-9]*' "$work/metrics"
is "$(ask GET / | tail -n +2)" "quorumfs: the metrics are at /metrics" "GET / points to /metrics"
is "$(ask HEAD /metrics)" "$(head -1 "$work/answer")" "HEAD /metrics returns the same status and content type as GET"
is "$(code GET /status) $(code GET /metrics/../status)" "404 404" "other HTTP paths return 404"
is "$(code POST /metrics) $(code DELETE /)" "405 405" "POST and DELETE return 405"

# Apply the same naming rules as `promtool check metrics`.
passes "metric names use base units and the suffixes that their types require" awk '
  function complain(what) { print what ": " $0; bad = 1 }
  /^# TYPE / {
    if ($3 ~ /(milli|micro|nano)seconds|_(ms|us|ns|minutes|hours|days|kib|kilobytes|percent)(_|$)/)
      complain("no base unit")
    if (($4 == "counter") != ($3 ~ /_total$/)) complain("counters, and only counters, must end in _total")
    if ($4 != "histogram" && $3 ~ /_(bucket|count|sum)$/) complain("this suffix is reserved for histograms")
    types[$3] = $4 }
  END { if (types["quorumfs_operation_seconds"] != "histogram") complain("no histogram"); exit bad }' "$work/metrics"
passes "histogram buckets are cumulative, and the last one equals the count" awk -F '[{}", ]+' '
  /^quorumfs_operation_seconds_bucket/ {
    if ($3 != operation) { operation = $3; last = 0; longest = 0 }
    if ($6 < last || ($5 != "+Inf" && $5 <= longest)) { print; bad = 1 }
    last = $6; longest = $5 }
  /^quorumfs_operation_seconds_count/ {
    n++
    if ($3 != operation || $4 != last || longest != "+Inf") { print; bad = 1 }
  }
  END { exit bad || n < 3 }' "$work/metrics"
if command -v promtool >/dev/null; then
  is_empty "$(promtool check metrics <"$work/metrics" 2>&1)" "promtool finds no problem in the metrics"
else
  skip "promtool finds no problem in the metrics" "no promtool here"
fi

# The example alerts and dashboard must use only metric names and label values that exist.
cat >"$work/used.py" <<'PYTHON'
import json, re, sys
metrics, alerts, board = (open(path, encoding="utf-8").read() for path in sys.argv[1:4])
alerts = alerts.partition("- name: quorumfs-etcd")[0]  # test_etcd_status.sh checks the etcd alerts.
queries = [target["expr"] for panel in json.loads(board)["panels"] for target in panel["targets"]]
queries += re.findall(r"label_values\((\w+)", board) + re.findall(r"expr: (?:>-\n +)?(.*)", alerts)
samples = [re.match(r"(\w+)(?:\{(.*)\})? ", line).groups("") for line in metrics.splitlines() if line[0] != "#"]
used = set()
for query in queries:
    for name, labels in re.findall(r"\b(quorumfs_\w+)(?:\{([^}]*)\})?", query):
        used.add(name)
        for label, values in re.findall(r'(\w+)=~?"([^"$]+)"', labels):
            for value in values.split("|"):
                if not any(name == other and f'{label}="{value}"' in has for other, has in samples):
                    print(f'there is no {name}{{{label}="{value}"}}')
print("".join(f"there is no {name}\n" for name in sorted(used - {name for name, _ in samples})), end="")
print(len(queries) >= 20 and len(used) >= 15)
PYTHON
examples=$top/fs/dist/monitoring
is "$(python3 "$work/used.py" "$work/metrics" "$examples/alerts.yml" "$examples/grafana.json" 2>&1)" True \
  "the example alerts and dashboard use only existing metrics"
sed 's/quorumfs_health /quorumfs_healths /; s/"put"/"puts"/' "$examples/alerts.yml" >"$work/wrong.yml"
is "$(python3 "$work/used.py" "$work/metrics" "$work/wrong.yml" "$examples/grafana.json" 2>&1 |
  grep -c '^there is no')" 2 "the check of the alerts detects an unknown metric and an unknown label value"
if command -v promtool >/dev/null; then
  passes "promtool accepts the example alerts" promtool check rules "$examples/alerts.yml"
  passes "the alerts fire when they should" promtool test rules "$top/tests/mount/monitoring/alert_cases.yml"
else
  skip "promtool accepts the example alerts" "no promtool here"
fi

fails_with 2 "cannot serve metrics on 127.0.0.1:$port: Address already in use" \
  "mount fails if the metrics port is in use" "$QUORUMFS" mount -o "store=$work/other,metrics=$port" "$work/mnt2"
passes "a mount that fails on the metrics port creates nothing" test ! -e "$work/mnt2" -a ! -e "$work/other"

# Clients take all connections and keep sending, either parts of one request or whole requests.
cat >"$work/busy_clients.py" <<'PYTHON'
import select, socket, sys
address = "127.0.0.1", int(sys.argv[1])
first, repeated = (text.replace("|", "\r\n").encode() for text in sys.argv[2:])
clients = [socket.create_connection(address) for _ in range(16)]
for client in clients:
    client.sendall(first)
scrape = socket.create_connection(address)
scrape.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
while not select.select([scrape], [], [], 1)[0]:
    for client in clients:
        try:
            client.send(repeated)
        except OSError:
            pass
print(scrape.makefile().readline().split()[1])
PYTHON
is "$(limited 60 python3 "$work/busy_clients.py" "$port" 'GET /metrics HTTP/1.1|X: ' a)" 200 \
  "clients that send a request slowly lose their connections"
is "$(limited 60 python3 "$work/busy_clients.py" "$port" '' 'GET / HTTP/1.1|Host: a||')" 200 \
  "clients that repeat requests cannot keep all connections"

# Clients that never finish their request or never read the response must not block other clients.
for _ in 1 2 3 4 5; do
  exec {client}<>"/dev/tcp/127.0.0.1/$port"
  printf 'GET /metrics HTTP/1.1\r\n' >&"$client"
done
is "$(code GET /metrics)" 200 "stalled HTTP clients do not block other clients"
began=$(now_ms)
umount "$mnt"
mount_store "metrics=$port" || exit 1
has "$(cat "$mnt/.quorumfs/status")" "$url" \
  "the next mount reuses the port despite stalled clients ($(($(now_ms) - began)) ms)"
kill_daemon
mount_store "metrics=127.0.0.1:$port" || exit 1
is "$(code GET /metrics)" 200 "the metrics port can be reused after kill -9"
unmount_store
mount_store || exit 1
is "$(grep -c '^metrics' "$mnt/.quorumfs/status")" 0 "without metrics=, status shows no metrics URL"
finish
