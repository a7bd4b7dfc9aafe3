#!/usr/bin/env bash
# Goal: `quorumfs import` stores the lines of `get`, Consul's export and etcdctl's JSON, however they were saved. It
# checks all input first, and bad input changes nothing.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store "$allow_other" || exit 1
cd "$mnt" || exit 1
umask 022
import() { "$QUORUMFS" import "$@"; }
tree() { (cd "$1" && find . -mindepth 1 -printf '%P %y %m %l\n' | LC_ALL=C sort && grep -ra '' | LC_ALL=C sort); }
# refused STATUS PART NAME INPUT: the import fails with one line, and changes nothing.
refused() {
  local before
  before=$(tree .)
  fails_with "$1" "$2" "$3" "$QUORUMFS" import app <<<'{"key":"first","value":"1"}'$'\n'"$4"
  [ "$(tree .)" = "$before" ] || not_ok "$3, and changes nothing"
}

# ---- The lines of `get` ----

cat >"$work/lines" <<'END'
{"key":"conf","type":"directory","mode":"0750"}
{"key":"conf/port","value":"80","mode":"0640","timestamp":"5"}
{"key":"conf/zero","value_base64":"AP8=","mode":"0400"}
{"key":"current","type":"symlink","value":"conf"}
{"key":"empty","type":"directory","mode":"0555"}
{"key":"implied/café","value":"a\r\nb","expires":"2999-01-02T03:04:05.678Z"}
{"key":"late","value":"x","expires":"2001-01-01T00:00:00.000Z"}
{"key_base64":"bmV3CmxpbmX/","value":""}
END
is "$(import app "$work/lines")" "imported 5 keys; skipped 1 that had expired" "lines are imported"
is "$(cd app && stat -c %a conf conf/port conf/zero empty implied implied/café $'new\nline\xff' | xargs)" \
  "750 640 400 555 755 644 644" "modes are kept"
is "$(cat app/current/port) $(od -An -tx1 app/conf/zero | xargs) $(ls app/late 2>/dev/null)" "80 00 ff " \
  "values and links are kept"
is "$("$QUORUMFS" get --json app/implied/café | jq -r .expires)" 2999-01-02T03:04:05.678Z "a deadline is kept"
expected=$(tree app)
passes "the import can be repeated" import app - <"$work/lines"
is "$(tree app)" "$expected" "that gives the same tree"

n=0
variant() { # NAME COMMAND...
  n=$((n + 1))
  "${@:2}" <"$work/lines" | import -q "variant$n"
  is "$(tree "variant$n")" "$expected" "$1 makes no difference"
}
variant "CRLF" sed 's/$/\r/'
variant "a blank line after each" sed G
variant "a byte-order mark" sed '1s/^/\xef\xbb\xbf/'
utf16() { sed '1s/^/\xef\xbb\xbf/; s/$/\r/' | iconv -f UTF-8 -t "UTF-16$1"; }
variant "little-endian UTF-16" utf16 LE
variant "big-endian UTF-16" utf16 BE
variant "null for each absent member" jq '{key, key_base64, type, value, value_base64, mode, expires, ttl, delete}'
variant "a missing final newline" head -c -1
variant "the layout of jq" jq .
variant "the order" tac
variant "a dry run in between" import --dry-run --json elsewhere
passes "a dry run creates nothing" test ! -e elsewhere
chmod -R u+w variant* && rm -r variant*

# With the shift, a surrogate pair straddles the end of a buffer.
for shift in "" x; do
  jq -nj --arg shift "$shift" '$shift + "\ud83d\ude00" * 50000' >"$work/wide"
  printf '{"key":"k","value":"%s"}\n' "$(cat "$work/wide")" | utf16 LE >"$work/utf-16"
  import -q wide "$work/utf-16"
  passes "a long file in UTF-16 is converted${shift:+ at any offset}" cmp wide/k "$work/wide"
done
rm -r wide

random_bytes 3M >"$work/large"
echo old >app/linked && ln app/linked app/twin
fails_with 1 "app/linked has hard links" "a hard link is refused" \
  "$QUORUMFS" import app <(echo '{"key":"first","value":"1"} {"key":"linked","value":"new"}')
is "$(cat app/twin)$(existing app/first)" old "before anything is changed"
rm app/twin
{
  jq -nc 'range(1000) | {key: "many/\(. % 40)/\(.)", value: ("x" * (1 + . * 13))}'
  printf '{"key":"large","mode":"0600","value_base64":"%s"}\n' "$(base64 -w0 "$work/large")"
  echo '{"key":"linked","value":"new"} {"key":"conf/zero","delete":true} {"key":"no/such","delete":true}'
  echo '{"key":"current","type":"symlink","value":"many"}'
} >"$work/many"
is "$(import --json app "$work/many" | jq .keys)" 1005 "input beyond the limits of a transaction is imported"
is "$(cat app/current/*/* | wc -c)" $((1000 + 13 * 999 * 500)) "all of its small values are stored"
passes "a large value is stored" cmp app/large "$work/large"
is "$(stat -c %a app/large) $(cat app/linked) $(ls app/conf app/no 2>/dev/null | paste -sd " ")" \
  "600 new app/conf: port" \
  "a file that had hard links is replaced, and keys are deleted"
rm -r app/many app/large

is "$(import --timestamps keep app <<<'{"key":"conf/port","value":"1","timestamp":"5"}
{"key":"dated","value":"2","timestamp":"5"}')" "imported 1 key; skipped 1 whose stored version is not older" \
  "--timestamps keep lets a newer key stay"
is "$(cat app/conf/port) $("$QUORUMFS" get --json app/dated | jq -r .timestamp)" "80 5" "it stores the timestamps"

# ---- A round trip ----

mkdir -p source/empty "source/a b" source/$'line\nbreak\xfe' &&
  chmod 1777 source/empty && cp "$work/large" source/large
printf '\0\xff' >source/$'line\nbreak\xfe/\xff' && : >'source/a b/"\' && chmod 4711 source/large
ln -s $'/no\xffwhere' source/link && ln source/large source/twin && "$QUORUMFS" put -q source/brief x --ttl 1h
lines() { "$QUORUMFS" get --json --recursive "$1" | sed -E 's/,?"timestamp":"[0-9]+"//' | cksum; }
"$QUORUMFS" get --json --recursive source | import -q target
is "$(lines target) $(find target -mindepth 1 -printf x)" "$(lines source) xxxxxxxxx" \
  "get, import and get give the same lines"
chmod 700 source && "$QUORUMFS" get --json --recursive source | tail -1 | import -q private
is "$(stat -c %a private)" 700 "the copy of a private directory is private"
if [ -n "$allow_other" ]; then
  setfacl -m u:1234:rwx source/empty source/brief && chmod 750 source/empty && setfacl -m m::rwx source/empty
  lists=$(getfacl -R source)
  "$QUORUMFS" get --json --recursive source | grep -a '"empty"\|"brief"' | import -q source
  is "$(getfacl -R source)" "$lists" "lines that are imported in place leave the ACLs alone"
fi
rm -r source target private

# ---- Consul and etcd ----

errors=$(import consul 2>&1 <<'END'
[
	{"key": "app/", "flags": 0, "value": ""},
	{"key": "app/empty/", "flags": 0, "value": null},
	{"key": "app/port", "flags": 18446744073709551615, "value": "ODA="}
]
END
)
is "$? $(tree consul | xargs)" "0 app d 755 app/empty d 755 app/port f 644 app/port:80" "Consul's export is imported"
has "$errors" "flags of 1 of Consul's keys are dropped" "its flags cause a warning"
etcd='{"header":{"cluster_id":14841639068965178418,"revision":9},"kvs":[{"key":"L2FwcC9wb3J0","value":"ODA="},
{"key":"L2VtcHR5","version":1},{"key":"L2xvY2s=","value":"eA==","lease":7587869893498511874}],"count":3}'
is "$(import etcd <<<"$etcd" 2>/dev/null)" "imported 2 keys; skipped 1 with a lease" "etcdctl's JSON is imported"
is "$(tree etcd | xargs)" "app d 755 app/port f 644 empty f 644 app/port:80" "its leading slashes are removed"

is "$(sed -E 's/:([0-9]+)/:"\1"/g' <<<"$etcd" | import gateway 2>/dev/null)" \
  "imported 2 keys; skipped 1 with a lease" "the quoted numbers of etcd's gateway are read"
is "$(import etcd <<<'{"header":{"revision":9}}')" "imported 0 keys" "an empty listing is accepted"
keys_only=$(jq -c 'del(.kvs[].value)' <<<"$etcd")
is "$(jq '.kvs[].value = ""' <<<"$keys_only" | import blank 2>/dev/null)" "imported 2 keys; skipped 1 with a lease" \
  "values that are explicitly empty are accepted"
passes "keys of one namespace are accepted" import consul \
  <<<'[{"key":"a","flags":0,"value":"","namespace":"n"},{"key":"b","flags":0,"value":"","namespace":"n"}]'
array='[{"key":"k","value":"ODA="}]'
advice=$(import advised <<<"$array" 2>&1)
is "$(grep -o "jq '[^']*'" <<<"$advice" | cut -d "'" -f 2 | while read -r filter; do
  jq "$filter" <<<"$array" | import -q advised && cat advised/k && echo
done | xargs)" "80 ODA=" "an array without flags gets a conversion for base64, and one for plain text"

pairs=$(jq -n '["site", "site/a", "site/a/b", "folder/", "plain"] | map({key: ., flags: 0, value: (. | @base64)})')
is "$(import -q --index main indexed <<<"$pairs" && cd indexed && grep -r '' | sort | xargs)" \
  "folder/main:folder/ plain:plain site/a/b:site/a/b site/a/main:site/a site/main:site" \
  "--index moves a key that is also a prefix into its directory"
fails_with 2 "'site/a/b' occurs more than once" "--index overwrites no other key" import --index b other <<<"$pairs"
fails_with 2 "without '/'" "--index takes one name" import --index ../up other <<<"$pairs"

# ---- Memory ----

value=$(head -c 60000 /dev/zero | tr '\0' A)
repeat() { for i in {1000..1999}; do echo "${1//@/$i}$value${2-}"; done; }
peak_mib() {
  python3 -c 'import resource as r, subprocess, sys; subprocess.run(sys.argv[1:], check=True)
print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss >> 10)' "$QUORUMFS" import --dry-run -q big
}
# A sanitizer keeps freed memory for a while.
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}quarantine_size_mb=1
limit=$(($(peak_mib </dev/null) + 30))
passes "the values of lines do not stay in memory" test "$(repeat '{"key":"@","value":"' '"}' | peak_mib)" -lt $limit
passes "nor do those of Consul" \
  test "$({ echo [ && repeat '{"key":"@","flags":0,"value":"' '"},' | sed '$s/,$/]/'; } | peak_mib)" -lt $limit
passes "nor do those of etcd" test "$({ echo '{"header":{},"kvs":[' && repeat '{"key":"YWFh@","value":"' '"},' |
  sed '$s/,$/]}/; s/YWFh\(.\)\(.\)\(.\)\(.\)/YW\1hYW\2hYW\3hYW\4h/'; } | peak_mib)" -lt $limit
fails_with 2 "cut off" "a fault after many values is found in time" import big < <(repeat '{"key":"@","value":"' '"}' |
  head -c 10M)
passes "and changes nothing" test ! -e big

# ---- Bad input ----

before=$(tree .)
errors=$(jq -n '["a//b", "../up", "x", "x/y", "fine", "", "twice", "/twice", "nul\u0000", "full/", "n" * 256] |
  map({key: ., flags: 0, value: "eA=="})' | import bad 2>&1)
is "$? $(sed -E "s/.* the key '([^']{0,9})[^']*'.*/\1/" <<<"$errors" | paste -sd ' ')" \
  "2  ../up a//b full/ nnnnnnnnn nul twice x" "every name that cannot be a file is listed"
is "$(import --dry-run --json app <<<'{"key":"a\u0000b","value":""}' 2>/dev/null | jq -r .key_base64)" YQBi \
  "a dry run prints all of a key that has a NUL byte"
has "$(import bad <<<"${etcd/L2VtcHR5/L2FwcA==}" 2>&1)" "have a lease" "skipped keys are mentioned beside bad names"
ln -s "$work" app/planted && before=$(tree .)
errors=$(import app 2>&1 <<<'{"key":"new","value":""} {"key":"conf","value":""} {"key":"dated/x","value":""}
{"key":"planted/x","value":""} {"key":"current","value":""}')
is "$? $(grep -o 'app/[a-z]*' <<<"$errors" | sort | xargs)" "1 app/conf app/current app/dated app/planted" \
  "every place that a file of another type has is listed"
is "$(tree .)" "$before" "such names change nothing"

refused 2 "line 2: invalid JSON" "invalid JSON is named by its line" '{key: 1}'
refused 2 "cut off" "input that is cut off is refused" '{"key":"a","value":"b"'
for text in '[' '[{"key":"a","flags":0,"value":""}' '{"header":{},"kvs":[]' '{"header":{},"count":1'; do
  refused 2 "cut off" "an export that ends after $text is refused" "$text"
done
for text in '[,]' '[{"key":"a","flags":0,"value":""},]' '{"header":{},}' '{"header":{} "kvs":[]}' \
  '{"header":{},"kvs":[],"kvs":[]}'; do
  refused 2 "invalid JSON" "$text is refused" "$text"
done
refused 2 'line 4: unknown member "vaule"' "a mistyped member is named" $'\n\n{"key":"a","vaule":"b"}'
refused 2 'has neither "value"' "a key needs a value" '{"key":"a"}'
refused 2 '"value" must be a string' "a number is no value" '{"key":"a","value":80}'
refused 2 "in base64" "invalid base64 is refused" '{"key":"a","value_base64":"a b="}'
refused 2 "set-ID" "set-ID bits are refused" '{"key":"a","value":"","mode":"4755"}'
refused 2 '"expires" must be a time' "a deadline needs its zone" \
  '{"key":"a","value":"","expires":"2999-01-01T00:00:00"}'
refused 2 "quorumfs txn" "a condition is refused" '{"key":"a","value":"","if_timestamp":"0"}'
refused 2 "both a file and the directory" "nothing is written through a link" \
  '{"key":"l","type":"symlink","value":"/tmp"} {"key":"l/x","value":""}'
refused 2 "consul kv export" "an array of lines is not taken for base64" '[{"key":"a","value":"abcd"}]'
refused 2 "only a part" "a part of etcd's keys is refused" "${etcd/\"count\"/\"more\":true,\"count\"}"
refused 2 "only a part" "a quoted count is compared" '{"header":{},"count":"3"}'
refused 2 "--keys-only" "a listing without values is refused" "$keys_only"
refused 2 "not that of txn" "the reply of a transaction is refused" '{"header":{},"succeeded":true,"responses":[]}'
for change in '.kvs = {}' '.more = "true"' '.count = "3x"' '.kvs[2].lease = ""' '.kvs[2].lease = true' \
  '.kvs[0].value = 80'; do
  refused 2 "must be" "a listing with $change is refused" "$(jq "$change" <<<"$etcd")"
done
refused 2 'element 2: unknown member "Value"' "a mistyped member of a listing is named" \
  "$(jq '.kvs[1].Value = "eA=="' <<<"$etcd")"
for member in namespace partition; do
  refused 2 "mixes the namespaces" "an export with a second $member is refused" \
    "$(jq -n "[{key: \"a\"}, {key: \"b\", $member: \"x\"}] | map(. + {flags: 0, value: \"\"})")"
done
refused 2 "folder with a value" "a folder with a value is named" '[{"key":"a/","flags":0,"value":"DQo="}]'
fails_with 2 'has no "timestamp"' "--timestamps keep needs a timestamp" import --timestamps keep app \
  <<<'{"key":"conf/port","value":"1"}'
fails_with 2 "have no timestamps" "--timestamps keep refuses an export" import --timestamps keep app <<<"$etcd"
fails_with 2 "byte-order mark" "UTF-16 without its mark is named" import app <(iconv -t UTF-16LE "$work/lines")
fails_with 2 "line 8: the UTF-16 text" "half a character is refused" import app <(utf16 LE <"$work/lines" | head -c -1)
fails_with 2 "line 9: the UTF-16 text" "a lone surrogate is refused" import app \
  <(utf16 BE <"$work/lines" && printf '\xdc\0\0\n')
fails_with 2 "invalid JSON" "endless junk is refused" import app /dev/zero
fails_with 1 "Is a directory" "a directory is no input" import app "$work"

if has_nodes "a failure half-way has the status 4"; then
  "$QUORUMFS" config -q "$mnt" size=2M 2>/dev/null
  errors=$(import full "$work/many" 2>&1)
  is "$? $(grep -c 'No space left\|repeat it' <<<"$errors")" "4 2" "a failure half-way has the status 4"
fi
cd / || exit 1
finish
