#!/usr/bin/env bash
# Goal: this version opens and copies a sample store of every schema since 15. An upgrade is checked before it changes
# anything, and an interrupted one resumes.
. "$(dirname "$0")/../../lib/tap.sh"
# shellcheck source=tests/mount/installation/stores/describe.sh
. "$top/tests/mount/installation/stores/describe.sh"
request_timeout_ms=60000
samples=$top/tests/mount/installation/stores
current=$("$QUORUMFS" --version | sed -n 's/.*schema //p')

unpack() { # SAMPLE STATE
  rm -rf "$work/sample" && mkdir "$work/sample"
  tar -C "$work/sample" --no-same-owner -xf "$samples/schema-$1.tar.gz" || exit 1
  store=$work/sample/$2
}
fingerprint() { find "$@" -type f ! -name lock -exec cksum {} + | sort; }
has_scrubbed() { # RUNS: the number of earlier scrubs
  jq -e --argjson runs "$1" '.scrub_runs > $runs and .scrub_last_verified and
    (.scrub_requested or .scrub_running | not)' "$mnt/.quorumfs/status.json"
}
# Prints what a scrub finds. It uses the control file, because qemu-user does not pass on the command's ioctl.
scrub_findings() {
  local runs
  runs=$(status_number scrub_runs)
  echo now >"$mnt/.quorumfs/scrub" && within 60 has_scrubbed "$runs" >/dev/null &&
    jq -r '"\(.scrub_last_corrupt) corrupt, \(.scrub_last_lost + .scrub_last_lost_history + .lost_files) lost"' \
      "$mnt/.quorumfs/status.json"
}
opens() { # NAME [OPTIONS]
  mount_store "${2-}" || exit 1
  within 60 "$QUORUMFS" status "$mnt"
  is "$? $(status_number replicas_quarantined) $(status_number replicas_rebuilt)" "0 0 0" "$1: all replicas are used"
  is "$(describe "$mnt")" "$(cat "$store.txt")" "$1: the files and the snapshot are intact"
  is "$(echo x >"$mnt/new" && scrub_findings)" "0 corrupt, 0 lost" "$1: the store can be written and scrubbed"
  unmount_store
}

# Each schema must have a sample. A later release that kept the schema has added another, such as 19-0.11.0.
for sample in $(seq 15 "$current") $(cd "$samples" && basename -s .tar.gz schema-*-*.tar.gz | cut -d - -f 2-); do
  for state in closed killed; do
    unpack "$sample" $state
    if [ "${sample%%-*}" != "$current" ]; then
      before=$(fingerprint "$store")
      fails_with 2 "mount it once without 'ro'" "schema $sample, $state: a read-only mount says how to upgrade" \
        "$QUORUMFS" mount -o "store=$store,ro" "$mnt"
      is "$(fingerprint "$store")" "$before" "schema $sample, $state: the refusal changes nothing"
    fi
    opens "schema $sample, $state"
  done
  if [ -n "${UNDER_QEMU_USER-}" ]; then
    skip "schema $sample: the store can be copied" "qemu-user does not pass on the ioctl that copy uses"
    continue
  fi
  # The sample's tombstone must outlast the mount, however old it is by now. A mount option would race with the
  # collection that begins the mount.
  unpack "$sample" killed
  sed -i -e '/^# checksum/d' -e '$a [settings]\ntombstone_grace=36500d' "$store/store.conf"
  mount_store && unmount_store || exit 1
  store=$work/sample/target mount_store nodes=1 && "$QUORUMFS" put -q --timestamp 1 "$mnt/deleted" old || exit 1
  passes "schema $sample: the store can be copied" \
    "$QUORUMFS" copy --merge "store=$store,timeout=${request_timeout_ms}ms" "$mnt"
  is "$(cat "$mnt/small" "$mnt/deleted" 2>/dev/null)" last "schema $sample: the copy has the values and the deletions"
  unmount_store
done

# A daemon that cannot open nodes 2 and 3 converts node 1 only. Node 2 then gets an unfinished copy.
unpack 15 closed
exec 7<"$store/node-2/replica.lock" 8<"$store/node-3/replica.lock"
flock 7 && flock 8
mount_store 7<&- 8<&- || exit 1
kill_daemon
exec 7<&- 8<&-
is "$(sql 1 'pragma user_version') $(sql 2 'pragma user_version')" "$current 15" "an upgrade is interrupted"
mkdir "$store/node-2/replica.new"
head -c 10000 "$store/node-1/replica.db" >"$store/node-2/replica.new/replica.db"
opens "an interrupted upgrade"

unpack 15 closed
mount_disks 1 16m
mv "$store/node-3" "$work/disk1/node"
fallocate -l $(($(df -B1 --output=avail "$work/disk1" | tail -1) - (1 << 20))) "$work/disk1/filler"
before=$(fingerprint "$store" "$work/disk1")
fails_with 2 "$work/disk1/node needs 3 MiB and has 1" "an upgrade names the node that lacks space" \
  "$QUORUMFS" mount -o "store=$store,node3=$work/disk1/node" "$mnt"
is "$(fingerprint "$store" "$work/disk1")" "$before" "that upgrade changes no node"
rm "$work/disk1/filler"
opens "an upgrade with enough space" "node3=$work/disk1/node"
release_disks
finish
