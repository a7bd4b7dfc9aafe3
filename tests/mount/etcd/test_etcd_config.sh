#!/usr/bin/env bash
# Goal: all hosts of a store in etcd use the same settings. `quorumfs config` changes them, and a mount option only
# fills a setting that was never saved.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single || exit 1
defaults="history=1d history_size=2G tombstone_grace=1d gc_delay=1m compact=5m etcd_quota=0"

settings() { paste -s -d ' ' "$work/$1/.quorumfs/config"; }
config() { "$QUORUMFS" config "$work/$1" "${@:2}"; }
has_setting() { [ "$(config "$1" "${2%=*}")" = "${2#*=}" ]; } # HOST NAME=VALUE
saved() { etcd_ctl get --prefix /quorumfs/fs/h/setting/ | sed 's,.*/,,' | paste -d = - - | paste -s -d ' '; }
log_of() { cat "$work/$1/.quorumfs/log"; }

# ---- mount options ----
mount_host a || exit 1
is "$(settings a)" "$defaults" "a new store has the default settings"
is_empty "$(saved)" "defaults are not saved"
mount_host look ro,gc_delay=7h || exit 1
is "$(saved)|$(settings look)" "|$defaults" "a read-only mount neither saves nor uses its option"
has "$(log_of look)" "gc_delay=7h" "the read-only mount warns"
touch "$work/file"
passes "a mount on a file fails" not "$QUORUMFS" mount -o "$(etcd_options),gc_delay=8h" "$work/file"
is_empty "$(saved)" "a failed mount saves nothing"

echo value >"$work/a/deleted" && rm "$work/a/deleted"
warning=$("$QUORUMFS" mount -q \
  -o "$(etcd_options),history=0,history_size=1,tombstone_grace=0,gc_delay=3s,etcd_quota=64M" "$work/b" 2>&1)
is "$? $(saved)|$(settings b)" "0 |$defaults" "options that could discard data are neither saved nor used"
is "$(grep -c "quorumfs config" <<<"$warning")" 5 "the mount warns of each and names the remedy"
"$QUORUMFS" gc --history --dry-run "$work/b" &>/dev/null
has "$(config b --dry-run history=1h 2>&1)" "in the trash" "config says what a shorter history would discard"
passes "the trash is intact" "$QUORUMFS" undelete "$work/b/deleted"
"$QUORUMFS" umount "$work/b" >/dev/null
"$QUORUMFS" mount -q --create -o "$(etcd_options),prefix=/new,history=0,etcd_quota=64M" "$work/b"
is "$(config b history) $(config b etcd_quota)" "0 64M" "the mount that creates a store saves them"
random_bytes 1M >"$work/b/large"
within 120 host_shows b '.db_used_bytes > 1000000'
fails_with 1 "leaves no space" "config refuses a quota that is already used up" config b etcd_quota=1M
fails_with 2 "at least 1M" "config refuses a tiny quota" config b etcd_quota=64
"$QUORUMFS" umount "$work/b" >/dev/null

mount_host b gc_delay=6h,sync || exit 1
is "$(saved)" "gc_delay=6h" "an option fills a setting that was never saved"
passes "a host that was already mounted follows" within 120 has_setting a gc_delay=6h
passes "so does a read-only host" within 120 has_setting look gc_delay=6h
unmount_host b
warning=$("$QUORUMFS" mount -q -o "$(etcd_options),gc_delay=5s,history=2d" "$work/b" 2>&1)
is "$? $(saved)" "0 gc_delay=6h history=2d" "a conflicting option neither fails the mount nor overrides the setting"
has "$warning" "option gc_delay=5s is ignored, because the store has gc_delay=6h" "even a quiet mount warns"
is "$(grep -c history <<<"$warning")" 0 "an option that was saved causes no warning"
is "$(config b gc_delay)" 6h "the mount uses the saved value"
"$QUORUMFS" umount "$work/b" >/dev/null

# ---- quorumfs config ----
mount_host b gc_delay=6h || exit 1
passes "config changes several settings" config b gc_delay=3s compact=0 tombstone_grace=1h history_size=1.5G
given="history=2d history_size=1.5G tombstone_grace=1h gc_delay=3s compact=0 etcd_quota=0"
is "$(settings b)" "$given" "the change applies at once, whatever the mount's options were"
within 120 has_setting a compact=0
is "$(settings a)" "$given" "the other host gets the whole change"
is "$(config a --json | jq -c '.settings | [keys, .gc_delay.number]')" \
  '[["compact","etcd_quota","gc_delay","history","history_size","tombstone_grace"],3]' \
  "config --json has the settings of this engine"
random_bytes 200K >"$work/b/large" && rm "$work/b/large" && "$QUORUMFS" gc --history "$work/b" &>/dev/null
passes "the collecting host uses the new gc_delay" within 50 host_shows a '.blobs_collected > 0'

fails_with 2 "size does not apply" "config refuses a setting of the embedded engine" config a history=5d size=1G
fails_with 2 "sync does not apply" "config refuses to print such a setting" config a sync
fails_with 2 "from 3s" "config refuses a value that is out of range" config a history=5d gc_delay=1s
fails_with 1 "Invalid argument" "the control file refuses a setting of the embedded engine" \
  bash -c 'env echo history=5d size=1G >"$0"' "$work/a/.quorumfs/config"
passes "a read-only mount changes no setting" not config look history=5d
is "$(settings a)" "$given" "a refused change leaves every setting as it was"

etcd_ctl put /quorumfs/fs/h/setting/gc_delay nonsense >/dev/null
passes "an invalid saved value counts as the maximum" within 120 has_setting a gc_delay=30d
has "$("$QUORUMFS" status "$work/a")" "setting gc_delay is invalid" "status warns about it"
config a gc_delay=3s >/dev/null

unmount_host a && unmount_host b && unmount_host look && mount_host a timeout=5s || exit 1
is "$(settings a)" "$given" "the settings outlast all mounts"
kill_member 1
# The host may report a refusal or an unknown outcome, depending on when it notices the failure.
fails_with 1 "cannot change the settings" "config fails while etcd is down" config a tombstone_grace=5d
is "$(settings a)" "$given" "the settings can still be read"
restart_member 1

# ---- the embedded engine ----
"$QUORUMFS" copy "$work/a" "store=$work/embedded" >/dev/null && store=$work/embedded mount_store || exit 1
is "$("$QUORUMFS" config "$mnt" history)" 2d "copy passes on the settings that both engines have"
fails_with 2 "gc_delay applies only" "the embedded engine refuses a setting of etcd" \
  "$QUORUMFS" config "$mnt" gc_delay=1h
copied_settings() { # OPTIONS
  "$QUORUMFS" copy "$mnt" "$(etcd_options),timeout=${request_timeout_ms}ms,prefix=/moved,$1" >/dev/null &&
    etcd_ctl get --prefix /moved/fs/h/setting/ | sed 's,.*/,,' | paste -d = - - | paste -s -d ' '
}
"$QUORUMFS" config -q "$mnt" history=1d size=1G 2>/dev/null
is "$(copied_settings history_size=1G)" "history_size=1G tombstone_grace=1h" \
  "a new store in etcd inherits what its options do not name"
"$QUORUMFS" config -q "$mnt" history=30d
is "$(copied_settings existing)" "history_size=1G tombstone_grace=1h" "an existing store inherits nothing"
unmount_store
finish
