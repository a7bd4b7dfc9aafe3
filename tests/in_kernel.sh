#!/usr/bin/env bash
# in_kernel.sh SUITE COMMAND... - runs a command under the stock kernel of a Debian suite (bookworm, trixie, sid or
# experimental), and passes on its output and its exit status. The status is 125 if the machine did not get that far.
#
# QEMU emulates an x86-64 machine without a network device. The command runs there as root, in the current directory
# and with the current environment. It sees the files of this machine, but its changes are lost at the end. /tmp is a
# fresh ext4 disk; of this machine's /tmp, only the folder that leads to the current directory is visible.
#
# The script needs root, installs the packages that it lacks, and downloads the kernel from apt's mirror. If $KERNELS
# names a directory, the kernels are kept there for later runs. $VM_CPUS (1) and $VM_MIB (2048) size the machine.
set -eEu -o pipefail
trap 'exit 125' ERR HUP INT TERM

top=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=fs/dist/packages.sh
. "$top/fs/dist/packages.sh"
# shellcheck source=tests/lib/debian_mirror.sh
. "$top/tests/lib/debian_mirror.sh"

refuse() {
  echo "in_kernel.sh: $1" >&2
  exit 125
}

# Unpacks the suite's kernel in $kernel. apt gets lists of its own, and checks the signatures as usual.
fetch_kernel() (
  mkdir -p "$work/apt/lists/partial" && cd "$work/apt"
  mirror=$(find_mirror "$suite" .) || refuse "none of apt's mirrors has Debian $suite"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
  apt=(-qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null -o Dir::Cache="$PWD"
    -o Dir::State::Lists="$PWD/lists" -o Dir::State::Status=/dev/null -o APT::Sandbox::User=root
    -o APT::Architectures=amd64)
  apt-get "${apt[@]}" update
  apt-cache "${apt[@]}" depends --recurse --important linux-image-amd64 |
    grep -E '^linux-(image|base|binary|modules)-[0-9]' | grep -v unsigned | xargs apt-get "${apt[@]}" download
  for package in *.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --one-top-level=tree --exclude={gpu,media,net/ethernet,wireless,sound}
  done
  [ -d tree/lib ] || ln -s usr/lib tree/lib
  depmod -b tree "$(ls tree/lib/modules)"
  mv tree "$kernel"
)

# The first process loads the drivers, mounts the filesystems, and continues with the job.
make_initrd() (
  mkdir -p "$work"/initrd/{bin,modules,host,changes,new} && cd "$work/initrd"
  cp "$(command -v busybox)" .
  modprobe -d "$kernel" -S "$version" -a --show-depends virtio_pci virtio_blk 9pnet_virtio 9p overlay ext4 fuse loop |
    awk '$1 == "insmod" && !seen[$2]++ { print NR + 100, $2 }' |
    while read -r order module; do xz -dcf "$module" >"modules/$order.ko"; done
  cat >init <<END
#!/busybox sh
/busybox --install -s /bin
for module in /modules/*; do insmod \$module; done
set -e
mount -t 9p -o ro,cache=loose,msize=512000 host /host
mount -t tmpfs none /changes && mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work none /new
cd /new
mount -t proc none proc && mount -t sysfs none sys && mount -t devtmpfs none dev && mount -t tmpfs -o mode=755 none run
mkdir dev/pts dev/shm run/job run/tmp && mount -t devpts none dev/pts && mount -t tmpfs none dev/shm
mount -t 9p job run/job
mkdir -p lib/modules/$version && mount --bind /host${kernel@Q}/lib/modules/$version lib/modules/$version
mount --bind tmp run/tmp && mount -t ext4 dev/vda tmp && chmod 1777 tmp
ip link set lo up
exec switch_root . /bin/bash /run/job/command
END
  chmod +x init
  find . | cpio -o -H newc --quiet >../initrd.cpio
)

# The job sets the machine up as systemd would, runs the command, and turns the machine off.
make_job() {
  mkdir "$work/job" && : >"$work/job/output"
  {
    export -p
    [[ ! $PWD =~ ^/tmp/[^/]+ ]] || printf 'mount --mkdir --bind %q %q\n' {/run,}"${BASH_REMATCH[0]}"
    cat <<END
export TMPDIR=/tmp
ln -s /proc/self/fd /dev/fd; ln -s fd/0 /dev/stdin; ln -s fd/1 /dev/stdout; ln -s fd/2 /dev/stderr
chmod 666 /dev/fuse; mount -t fusectl none /sys/fs/fuse/connections; mount -t cgroup2 none /sys/fs/cgroup
sysctl -q fs.protected_{hardlinks,symlinks,fifos}=1 fs.protected_regular=2
(cd ${PWD@Q} && exec setsid -w ${*@Q}) </dev/null >>/run/job/output 2>&1
echo \$? >/run/job/status; echo o >/proc/sysrq-trigger; sleep 60
END
  } >"$work/job/command"
}

[ $# -ge 2 ] || refuse "usage: tests/in_kernel.sh SUITE COMMAND..."
[ "$(id -u)" -eq 0 ] || refuse "only root can run this"
[ "$(uname -m)" = x86_64 ] || refuse "the emulated machine runs this machine's programs, so they must be for x86-64"
export PATH=$PATH:/usr/sbin:/sbin
packages_require kernel
suite=$1
shift
work=$(mktemp -d /var/tmp/quorumfs-kernel-XXXXXX)
qemu=
trap '[ -z "$qemu" ] || kill "$qemu"; rm -rf "$work"' EXIT

kernel=$(realpath -m "${KERNELS:-$work}/$suite")
mkdir -p "${kernel%/*}"
{
  flock 9
  [ -d "$kernel" ] || fetch_kernel >&2
} 9<"${kernel%/*}"
version=$(ls "$kernel/lib/modules")
make_initrd
make_job "$@"
mkfs.ext4 -q "$work/disk" 8G >/dev/null

# For speed: Nehalem lacks instructions that QEMU emulates slowly, and with norandmaps it translates each program once.
qemu-system-x86_64 -accel tcg -cpu Nehalem -smp "${VM_CPUS:-1}" -m "${VM_MIB:-2048}" -nodefaults -nic none \
  -display none -no-reboot -serial file:"$work/console" -kernel "$(find "$kernel" -name 'vmlinuz*' -type f)" \
  -initrd "$work/initrd.cpio" -append 'console=ttyS0 loglevel=5 panic=-1 mitigations=off tsc=reliable norandmaps' \
  -drive file="$work/disk",format=raw,if=virtio,cache=unsafe,discard=unmap \
  -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
  -virtfs local,path="$work/job",mount_tag=job,security_model=none </dev/null &
qemu=$!
tail -c +1 -f --pid="$qemu" "$work/job/output" &
wait
qemu=
[ -s "$work/job/status" ] || { tail -40 "$work/console" >&2 && refuse "the machine stopped before the command ended"; }
grep -E -A 25 'BUG:|WARNING:|blocked for more than|Out of memory' "$work/console" >&2 || true
exit "$(<"$work/job/status")"
