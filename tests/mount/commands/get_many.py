"""The checks of test_get_many.sh. Usage: get_many.py PROGRAM MOUNTPOINT PART..."""

import base64
import errno
import json
import os
import random
import shutil
import struct
import subprocess
import sys
import threading

import rpc

PROGRAM, MOUNT = sys.argv[1:3]
NOBODY = 65534
MIB = 1 << 20
HELD_MIB = 24  # The command holds back this much output.


def check(got, expected, name):
    print(("ok - " if got == expected else "not ok - ") + name)
    if got != expected:
        print(f"# got      {got!r:.600}\n# expected {expected!r:.600}")


def run(*words, **options):
    return subprocess.run([PROGRAM, *words], capture_output=True, **options)


def member(line, name):
    if name + "_base64" in line:
        return base64.b64decode(line[name + "_base64"], validate=True)
    return line[name].encode() if name in line else None


class Dump:
    def __init__(self, *words, **options):
        result = run("get", "--json", *words, **options)
        self.status, self.text = result.returncode, result.stdout
        self.lines = [json.loads(line) for line in result.stdout.split(b"\n")[:-1]]
        self.pairs = [(member(line, "key"), member(line, "value")) for line in self.lines]
        self.keys = [os.fsdecode(key) for key, _ in self.pairs]
        self.by_key = dict(zip(self.keys, self.lines))
        self.errors = [json.loads(line) for line in result.stderr.splitlines()]
        self.codes = [error["code"] for error in self.errors]


def write(path, value, mode=0o644):
    os.makedirs(os.path.dirname(path) or ".", exist_ok=True)
    with open(path, "wb") as file:
        file.write(value)
    os.chmod(path, mode)


def part_lines():
    write("t/a/x", b"1", 0o4750)
    write("t/a.b", b"")
    write("t/B", b'"\\\n\t\x01\x7f\xc2\x85\xc2\xa0\xe2\x82\xac')
    os.mkdir("t/empty")
    os.chmod("t/empty", 0o3777)
    os.symlink("a", "t/link")
    os.link("t/a/x", "t/second")
    os.mkfifo("t/pipe")
    run("put", "--ttl", "1h", "t/lease", "held", check=True)
    dump = Dump("--recursive", "t")
    check(dump.keys, ["B", "a", "a/x", "a.b", "empty", "lease", "link", "second"], "parents come first, in byte order")
    check((dump.status, dump.codes), (0, ["warning"]), "a special file is skipped with a warning")
    single = json.loads(run("get", "--json", "t/lease").stdout)
    expected = '{"key":"lease","value":"held","mode":"0644","timestamp":"%(timestamp)s","expires":"%(expires)s",'
    expected = expected % single + '"author":%s}' % json.dumps(single["author"], separators=(",", ":"))
    check(dump.text.split(b"\n")[5].decode(), expected, "a line has the timestamp, deadline and author of a single get")
    common = "key", "timestamp", "author"
    rest = {key: {n: v for n, v in line.items() if n not in common} for key, line in dump.by_key.items()}
    check(rest["empty"], {"type": "directory", "mode": "1777"}, "a directory keeps only its sticky bit")
    check(rest["link"], {"type": "symlink", "value": "a"}, "a link in the tree is not followed")
    check(
        [rest["a/x"], rest["second"]], [{"value": "1", "mode": "0750"}] * 2, "hard links are keys without set-ID bits"
    )
    check(
        b'"\\"\\\\\\n\\t\\u0001\\u007f\\u0085\xc2\xa0\xe2\x82\xac"' in dump.text, True, "control characters are escaped"
    )

    names = [b"new\nline", b"\xff\xfe", b'q"\\', b"-r", b" ", b"\x1b[2J", b"x" * 255, "é".encode()]
    for name in names:
        write(b"names/" + name + b"/" + name, name)
    os.symlink(b"\xff", b"names/~")
    expected = [pair for name in sorted(names) for pair in ((name, None), (name + b"/" + name, name))]
    expected.insert(-4, (b"~", b"\xff"))
    check(Dump("-r", "names").pairs, expected, "hostile names and targets are printed exactly")

    # The directories differ in size, so that some of the pages that are listed in advance are cut short.
    expected = []
    for i, count in enumerate([1, 0, 40, 2, 1, 20] + [0] * 130):
        os.makedirs(f"wide/{i:03}/sub")
        expected += [f"{i:03}", f"{i:03}/sub"] + [f"{i:03}/sub/{k:02}" for k in range(count)]
        for k in range(count):
            write(f"wide/{i:03}/sub/{k:02}", f"{i:03}/sub/{k:02}".encode() * 40)
    dump = Dump("-r", "wide")
    check(dump.keys, expected, "a tree of many directories is complete")
    check([key for key, value in dump.pairs if value not in (None, key * 40)], [], "each key has its own value")

    os.mkdir("due")
    write("due/brief", b"1")
    os.setxattr("due/brief", "user.quorumfs.expires", b"1000000000.000")
    check((Dump("-r", "due").keys, Dump("due/brief", "t/B").status), ([], 1), "a key that is due is absent")
    write("emptied", b"old")
    os.close(os.open("emptied", os.O_WRONLY | os.O_TRUNC))
    check(Dump("-r", "emptied").pairs, [(b"emptied", b"")], "a truncation that was closed before is shown")


def part_values():
    text = "aé€😀\u0085".encode() * (MIB // 5)
    values = {
        "binary": random.Random(1).randbytes(2 * MIB + 1),
        "cut": text[:-1],
        "inline": b"i" * 65536,
        "late-nul": text + b"\0",
        "nul": b"a\0b",
        "text": text,
    }
    for name, value in values.items():
        write("v/" + name, value)
    write("v/with-hole", b"x")
    os.truncate("v/with-hole", 200000)
    values["with-hole"] = b"x".ljust(200000, b"\0")
    dump = Dump("-r", "v")
    check(dump.pairs == [(name.encode(), value) for name, value in values.items()], True, "large values are exact")
    check(
        [key for key, line in dump.by_key.items() if "value" in line], ["inline", "text"], "only text is not in base64"
    )

    # Plain text is tested in runs of 32 bytes.
    specials = [b"\0", b"\x1f", b'"', b"\\", b"\x7f", b"\x80", b"\xc2\x85", b"\xc2\xa0", b"\xff"]
    mixed = [b"a" * at + special + b"b" * 70 for special in specials for at in (0, 31, 32, 63)]
    for i, value in enumerate(mixed):
        write(f"mixed/{i:02}", value)
    dump = Dump("-r", "mixed")
    check([value for _, value in dump.pairs], mixed, "a special byte is noticed within plain text")
    check([raw for raw in (b"\x7f", b"\xc2\x85") if raw in dump.text], [], "it is escaped there too")
    check(sum("value" not in line for line in dump.lines), 12, "it selects base64 if it is not text")


def part_paths():
    write("p/one/k", b"1")
    write("p/two/k", b"2")
    links = {"rel": "one", "abs": os.path.abspath("p/two"), "loop": "loop", "out": "/etc/passwd", "gone": "nothing"}
    links["up"] = "../" * 3 + "etc/passwd"
    for name, target in links.items():
        os.symlink(target, "p/" + name)
    paths = ["p/two/k", "./p//one/k", "p/rel/k", "p/abs/k", "p/rel/../two/./k", os.path.abspath("p/one/k")]
    dump = Dump(*paths)
    check(dump.pairs, list(zip(map(str.encode, paths), b"2 1 1 2 2 1".split())), "each key is its path as given")
    check(Dump("-r", "p/rel").pairs, [(b"k", b"1")], "a link to a directory is followed")
    check(
        Dump("-r", "p/one/", "p/two/k").keys, ["p/one", "p/one/k", "p/two/k"], "one of several directories has a line"
    )
    check("paths/p/one/k" in Dump("-r", MOUNT).keys, True, "the mount point can be read")
    failures = {
        "p/missing": (1, "not-found"),
        "p/gone": (1, "not-found"),
        "p/one": (2, "not-a-key"),
        "p/one/k/": (2, "not-a-key"),
        "p/loop": (2, "not-a-key"),
        "p/out": (2, "not-mounted"),
        "p/up": (2, "not-mounted"),
        "/etc/passwd": (2, "not-mounted"),
    }
    for path, (status, code) in failures.items():
        dump = Dump("p/one/k", path, "p/two/k")
        check((dump.status, dump.codes, len(dump.lines)), (status, [code], 2), f"{path} fails, and the rest continues")
    dump = Dump("-r", MOUNT + "/.quorumfs")
    check((dump.status, dump.text), (2, b""), "control files are not keys")
    check([run("get", *words).returncode for words in (paths[:2], ["-r", "p"])], [2, 2], "many keys need --json")
    with open("/dev/full", "wb") as full:
        result = subprocess.run([PROGRAM, "get", "--json", "-r", "p"], stdout=full, stderr=subprocess.DEVNULL)
    check(result.returncode, 2, "output that cannot be written is an error")
    for request in (b"", b"short", b"/\0unterminated"):
        with open(rpc.open_rpc(MOUNT), "rb") as scan:
            rpc.send(scan.fileno(), rpc.SCAN, data=request)
            got = rpc.receive(scan.fileno())[0]
        check(got, errno.EINVAL, f"a malformed request of {len(request)} bytes is refused")


def during(change, read, rounds):
    """Calls `change` with increasing numbers. Returns the results of `read` until `rounds` changes are done."""
    writer = threading.Thread(target=lambda: [change(i) for i in range(rounds)])
    writer.start()
    results = [read()]
    while writer.is_alive():
        results.append(read())
    return results


def part_busy():
    for i in range(10):
        write(f"moving/{i}/fixed", b"")
    write("moving/0/token", b"1")

    def move(i):
        os.rename(f"moving/{i * 7 % 10}/token", f"moving/{(i + 1) * 7 % 10}/token")

    counts = during(move, lambda: sum(key.endswith("token") for key in Dump("-r", "moving").keys), 300)
    check(set(counts), {1}, "a file that is being renamed is shown once")

    for i in range(20):
        write(f"bank/{i % 4}/{i}", b"100")
    balances = [100] * 20
    statuses = set()

    def transfer(i):
        source, target = random.Random(i).sample(range(20), 2)
        balances[source] -= i
        balances[target] += i
        steps = [word for k in (source, target) for word in ("put", f"{k % 4}/{k}", str(balances[k]))]
        statuses.add(run("txn", "bank", *steps).returncode)

    sums = during(transfer, lambda: sum(int(value or 0) for _, value in Dump("-r", "bank").pairs), 100)
    check((statuses, set(sums)), ({0}, {2000}), "transfers keep the sum in every dump")

    def deploy(i):
        write(f"release{i + 1}/cert", b"%d" % i)
        write(f"release{i + 1}/key", b"%d" % i)
        os.symlink(f"release{i + 1}", "next")
        os.rename("next", "current")
        shutil.rmtree(f"release{i}", ignore_errors=True)

    def read_pair():
        dump = Dump("current/cert", "current/key")
        return dump.status, len({value for _, value in dump.pairs})

    deploy(-1)
    check(set(during(deploy, read_pair, 60)), {(0, 1)}, "paths through a link that is being switched show one release")


def start_long_dump():
    """Returns a command that has printed its first byte, and waits for its reader before it reaches the directory z."""
    write("long/hole", b"")
    os.truncate("long/hole", (HELD_MIB + 8) * MIB)
    words = [PROGRAM, "get", "--json", "-r", "long"]
    command = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0)
    return command, command.stdout.read(1)


def part_stalled():
    large = random.Random(2).randbytes(300000)
    before = {"changed": b"old", "large": large, "patched": large, "removed": b"old", "renamed": b"old"}
    for name, value in before.items():
        write("long/z/" + name, value)
    command, first = start_long_dump()
    write("long/z/changed", b"new")
    write("long/z/created", b"new")
    write("long/z/large", large[::-1])
    with open("long/z/patched", "r+b") as file:
        file.write(bytes(100000))
    os.remove("long/z/removed")
    os.rename("long/z/renamed", "long/z/other")
    os.rename("long/z", "elsewhere")
    # Over etcd, --history ends all earlier revisions on purpose, including that of the dump.
    run("gc", *([] if os.environ.get("OVER_ETCD") else ["--history"]), MOUNT)
    with open(f"/proc/{command.pid}/status") as status:
        peak_kib = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
    lines = [json.loads(line) for line in (first + command.communicate()[0]).splitlines()]
    shown = {line["key"][2:]: member(line, "value") for line in lines[2:]}
    check((command.returncode, shown == before), (0, True), "a stalled dump shows the state of its beginning")
    check(peak_kib <= 64 * 1024 or "ASAN_OPTIONS" in os.environ, True, "a long dump needs at most 64 MiB")


def part_overflow():
    names = [f"churn{i}" for i in range(1100)]
    for name in names:
        write(name, bytes(65536))
    write("long/z/last", b"1")
    command, first = start_long_dump()
    for name in names:
        os.remove(name)
    output, errors = command.communicate()
    check((command.returncode, b"the output is incomplete" in errors), (2, True), "a dump fails if its state is lost")
    check((first + output).endswith(b"\n"), False, "its output ends inside a line, so that a reader fails too")


def part_snapshots():
    write("s/dir/k", b"then")
    write("s/large", b"l" * 200000)
    os.symlink("dir", "s/link")
    then = Dump("-r", "s")
    os.mkdir(MOUNT + "/.quorumfs/snapshots/then")
    shutil.rmtree("s")
    check(Dump("-r", "--at", "then", "s").pairs == then.pairs, True, "--at prints the tree of a snapshot")
    check(Dump("--at", "then", "s/link/k", "s/dir/k").keys, ["s/link/k", "s/dir/k"], "--at reads several paths")
    dump = Dump("-r", "--at", "never", "s")
    check((dump.status, dump.text), (2, b""), "an unknown snapshot is an error")


def set_acl(path, user, group, mask):
    """Gives the user NOBODY and the owning group these rights, and others none."""
    entries = [(1, 6, -1), (2, user, NOBODY), (4, group, -1), (0x10, mask, -1), (0x20, 0, -1)]
    os.setxattr(
        path, "system.posix_acl_access", struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in entries)
    )


def part_users():
    for name, mode in {"acl": 0o600, "group": 0o640, "open": 0o644, "secret": 0o600}.items():
        write("u/" + name, name.encode(), mode)
    for name, mode in {"blind": 0o711, "closed": 0o700, "names": 0o744}.items():
        write(f"u/{name}/hidden", b"hidden")
        os.chmod("u/" + name, mode)
    set_acl("u/acl", user=6, group=0, mask=6)
    os.chown("u/group", 0, 4242)
    os.link("u/secret", "u/second")
    os.symlink("u/closed/hidden", "into")
    nobody = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
    dump = Dump("-r", "u", **nobody)
    check(dump.keys, ["acl", "blind", "closed", "names", "open"], "another user gets only what cat and ls would show")
    check((dump.status, dump.codes), (2, ["denied"] * 6), "everything else is reported")
    check("hidden" in str(dump.errors), False, "no message reveals a hidden name")
    check(dump.by_key["acl"]["mode"], "0600", "the mode has the rights of the owning group, not the ACL's mask")
    check("group" in Dump("-r", "u", **{**nobody, "extra_groups": [4242]}).keys, True, "supplementary groups count")
    dump = Dump("u/blind/hidden", "u/closed/hidden", "u/closed/absent", "into", "u/secret", **nobody)
    check((dump.keys, dump.codes), (["u/blind/hidden"], ["denied"] * 4), "a path needs the right to search")
    check(Dump("-r", "--at", "1s", "u", **nobody).status, 2, "another user cannot read earlier states")

    # The user's scans are open at once, and the last one asks for a snapshot.
    script = f"""
{open(rpc.__file__).read()}
error, handles = 0, [open_rpc("{MOUNT}") for _ in range(200)]
while error == 0:
    scan = handles.pop()
    send(scan, SCAN, data=b"/\\0k\\0")
    error = receive(scan)[0]
print(error)
send(scan, SCAN, struct.pack("Q", 1), b"/\\0k\\0")
print(receive(scan)[0])
"""
    output = subprocess.run(["/usr/bin/python3", "-c", script], capture_output=True, **nobody).stdout.split()
    check([int(word) for word in output], [errno.ENOMEM, errno.EACCES], "the daemon limits scans and guards snapshots")


os.umask(0o022)
for part in sys.argv[3:]:
    os.mkdir(f"{MOUNT}/{part}")
    os.chdir(f"{MOUNT}/{part}")
    globals()["part_" + part]()
