#!/usr/bin/env bash
# Goal: nodes that return replace a silent one, so that a responding majority serves.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=3000
mount_store faults,noatime,history=0 || exit 1

put_all() { for i in {1..20}; do echo "$1" >"$mnt/key$i" || return; done; }
have_caught_up() { is_up 4 && is_up 5; }

passes "keys are written with all nodes" put_all old
for node in 4 5; do passes "node $node goes down" "$QUORUMFS" nodes "$mnt" "$node" down; done
passes "keys are written without nodes 4 and 5" put_all missed
passes "node 2 is cut off" "$QUORUMFS" partition -q "$mnt" '1 3 4 5 | 2'
for node in 4 5; do passes "node $node returns" "$QUORUMFS" nodes "$mnt" "$node" up; done
passes "returned nodes catch up while another node is silent" within 60 have_caught_up
is "$(sort -u "$mnt"/key*)" missed "every key has the value that they missed"
passes "keys are written without the silent node" put_all new
passes "the writes become durable" sync "$mnt"
passes "the partition heals" "$QUORUMFS" partition -q "$mnt" heal
finish
