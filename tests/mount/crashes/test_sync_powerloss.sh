#!/usr/bin/env bash
# Goal: after a power failure at any step of `quorumfs sync`, `current` is a whole copy, and the new one if its hook has
# begun. The copy is on ext4, which is shut down without writing its data.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/sync.sh"
request_timeout_ms=30000
cd "$work" && mkdir disk && truncate -s 64M image || exit 1
if ! mkfs.ext4 -q image 2>/dev/null || ! mount -o loop image disk 2>/dev/null; then
  skip "a power failure" "needs mkfs.ext4 and a loop device"
  finish
fi
mount_store || exit 1

# EXT4_IOC_SHUTDOWN. With the flag 1, the journal is committed, so names survive whose data does not. With 2 it is not.
cut_power() { # FLAG
  python3 -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open("disk", os.O_RDONLY), 0x8004587D, struct.pack("I", int(sys.argv[1])))' "$1" &&
    umount disk && mount -o loop image disk
}
round=0
change() { quorumfs txn -q mnt/app put a $((++round)) put sub/b $round; }
shown() { echo "$(<disk/local/current/a) $(<disk/local/current/sub/b)"; }
publish() { quorumfs sync -q --once mnt/app disk/local; }
change && publish && publish

for flag in 1 2; do
  for call in mkdirat write symlinkat syncfs /^renameat fsync unlinkat; do
    wrong=
    for ((n = 1; ; n++)); do
      change && rm -f loaded
      { strace -o trace -e "trace=$call" -e "inject=$call:signal=KILL:when=$n" \
        "$QUORUMFS" sync -q --once --exec ': >loaded' mnt/app disk/local; } 2>said
      cut_power $flag || exit 1
      oldest=$((round - 1))
      [ ! -e loaded ] || oldest=$round
      [[ $(shown) == "$round $round" || $(shown) == "$oldest $oldest" ]] || wrong+="call $n: '$(shown)' in $round; "
      publish || wrong+="call $n: no recovery; "
      grep -q SIGKILL trace || break
    done
    is "$((n > 1)) $wrong" "1 " "current is whole after a shutdown of kind $flag at each $call"
  done
done
finish
