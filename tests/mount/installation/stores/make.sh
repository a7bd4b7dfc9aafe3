#!/usr/bin/env bash
# make.sh QUORUMFS - adds a sample of the store that this build writes, for test_schemas.sh. Never replace a sample.
# The first sample of a schema is schema-N.tar.gz. A later release that keeps the schema adds schema-N-VERSION.tar.gz.
#
# The archive holds a closed store, the same store after its daemon was killed with writes in its logs, and a
# description of the files in each.
set -eu
here=$(dirname "$(realpath "$0")")
# shellcheck source=tests/mount/installation/stores/describe.sh
. "$here/describe.sh"
quorumfs=$(realpath "$1")
schema=$("$quorumfs" --version | sed -n 's/.*schema //p')
archive=$here/schema-$schema.tar.gz
[ ! -e "$archive" ] || archive=$here/schema-$schema-$("$quorumfs" --version | sed -n 's/^quorumfs //p').tar.gz
[ ! -e "$archive" ] || { echo "make.sh: $archive already exists" >&2 && exit 2; }
work=$(mktemp -d)
cd "$work"
umask 0
mkdir mnt

"$quorumfs" mount -q -o store=killed,nodes=3,replicas=2 mnt
chmod 777 mnt
mkdir -p mnt/a/b
echo old | tee mnt/{small,deleted} >mnt/a/b/linked
yes large | head -c 300000 >mnt/unnamed
mv mnt/unnamed mnt/a/large
yes compressible | head -c 5000 >mnt/a/compressible
ln mnt/a/b/linked mnt/hard
ln -s a/b mnt/soft
setfattr -n user.colour -v blue mnt/small
mkdir mnt/.quorumfs/snapshots/first
rm mnt/deleted
echo new >mnt/small
echo patch | dd of=mnt/a/large bs=1000 seek=70 conv=notrunc status=none
echo end | dd of=mnt/sparse bs=1M seek=1 status=none
describe mnt >closed.txt
"$quorumfs" umount mnt
cp -a killed closed

"$quorumfs" mount -q -o store=killed mnt
echo last | tee mnt/small >mnt/a/last
yes recent | head -c 150000 >mnt/a/recent
describe mnt >killed.txt
sync mnt/small
kill -KILL "$(cat killed/lock)"
flock killed/lock "$quorumfs" umount mnt
tar -czSf "$archive" --numeric-owner closed{,.txt} killed{,.txt}
rm -r "$work"
