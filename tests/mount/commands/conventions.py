"""conventions.py QUORUMFS MOUNT WORK MAN_PAGE: checks every command against the CONVENTIONS of the man page.

The commands come from --help, which prints the program's command table. A new command fails this test until COMMANDS
describes it. MOUNT is a store with five nodes and the option `faults`.
"""

import collections
import itertools
import json
import os
import pathlib
import pty
import re
import select
import subprocess
import sys
import time
import urllib.parse

PROGRAM, MOUNT, WORK, MAN_PAGE = sys.argv[1:]
KEY, OUTSIDE, SECOND, TARGET = f"{MOUNT}/key", f"{WORK}/outside", f"{WORK}/second", f"{WORK}/target"
LINES, SOURCE = f"{WORK}/lines", f"{WORK}/source"
ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("QUORUMFS", "NO_COLOR")}
ENVIRONMENT.update(TZ="IST-5:30", TERM="xterm")
SERIAL = itertools.count()
UTC_TIME, LOCAL_TIME = r"\d\d:\d\d:\d\dZ", r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\+05:30"


def check(is_right, name, got=""):
    print("ok -" if is_right else "not ok -", name)
    if not is_right:
        print("#", repr(got)[:1500])
    sys.stdout.flush()


def run(*words):
    return subprocess.run(
        [PROGRAM, *words], env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )


def result(*words):
    return json.loads(run(*words, "--json").stdout)


def on_terminal(*words, when_seen=None, **variables):
    """Returns what the command prints on a terminal. `when_seen` is a pattern, and a function to call once it has
    appeared."""
    master, slave = pty.openpty()
    seen = ""
    with subprocess.Popen(
        [PROGRAM, *words], env=ENVIRONMENT | variables, stdin=subprocess.DEVNULL, stdout=slave, stderr=slave
    ):
        os.close(slave)
        try:
            while select.select([master], [], [], 120)[0]:
                seen += os.read(master, 65536).decode()
                if when_seen and re.search(when_seen[0], seen):
                    when_seen[1]()
                    when_seen = None
        except OSError:  # The command has closed the terminal.
            pass
        if when_seen:
            when_seen[1]()
    os.close(master)
    return seen.replace("\r\n", "\n")


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def write(path, text):
    pathlib.Path(path).write_text(text, encoding="utf-8")


# ---- The commands, and how to prepare the store for each of their forms ----


def nothing():
    pass


def all_up():
    run("nodes", MOUNT, "1", "2", "3", "4", "5", "up")
    wait_until(lambda: all(node["in_sync"] for node in result("nodes", MOUNT)["nodes"]))


def two_down():
    all_up()
    run("nodes", MOUNT, "4", "5", "down")


def with_key():
    write(KEY, "x" * 3000)


def with_lines():
    with_key()
    write(LINES, '{"key": "key", "value": "imported"}')


def with_source():
    with_key()
    os.makedirs(SOURCE, exist_ok=True)
    write(f"{SOURCE}/key", "applied")


def with_deleted_keys():
    for path in KEY, KEY + "2":
        write(path, "old")
        os.unlink(path)


def with_tombstones():
    all_up()
    with_deleted_keys()


def with_history():
    run("config", MOUNT, "history=1d")
    with_deleted_keys()


def without_snapshot():
    run("snapshot", "delete", "named", MOUNT)


def with_snapshot():
    without_snapshot()
    with_key()
    run("snapshot", "create", "named", MOUNT)
    write(KEY, "changed")


def with_second():
    run("mount", "--reuse", "-o", f"store={TARGET}", SECOND)


def without_second():
    run("umount", SECOND)


def with_news_for_second():
    with_second()
    write(KEY, f"news {next(SERIAL)}")


def with_news_for_target():
    with_news_for_second()
    without_second()


READS, CHANGES, DISCARDS = range(3)
# `outside` has the arguments for a path outside a store. Each form is its effect, its preparation and its arguments.
Command = collections.namedtuple("Command", "outside forms has_json refusal effect", defaults=(True, 2, READS))
COMMANDS = {
    "mount": Command(
        None,
        [
            (CHANGES, without_second, ["-o", f"store={TARGET}", SECOND]),
            (CHANGES, with_second, ["--reuse", "-o", f"store={TARGET}", SECOND]),
        ],
    ),
    "umount": Command([OUTSIDE], [(CHANGES, with_second, [SECOND])]),
    "put": Command([f"{OUTSIDE}/key", "value"], [(CHANGES, nothing, [KEY, "value"])]),
    "get": Command([f"{OUTSIDE}/key"], [(READS, with_key, [KEY])]),
    "delete": Command([f"{OUTSIDE}/key"], [(DISCARDS, with_key, [KEY])]),
    "txn": Command([OUTSIDE, "put", "key", "value"], [(DISCARDS, with_key, [MOUNT, "put", "key", "value"])]),
    "import": Command([OUTSIDE, LINES], [(DISCARDS, with_lines, [MOUNT, LINES])]),
    "apply": Command(
        ["--from", SOURCE, OUTSIDE], [(DISCARDS, with_source, ["--from", SOURCE, "--exclude", "[!k]*", MOUNT])]
    ),
    "session": Command([OUTSIDE], [], has_json=False),
    "undelete": Command(
        [f"{OUTSIDE}/key"],
        [(CHANGES, with_history, [KEY, KEY + "2"]), (READS, with_history, ["--list", KEY, KEY + "2"])],
    ),
    "snapshot": Command(
        ["list", OUTSIDE],
        [
            (CHANGES, without_snapshot, ["create", "named", MOUNT]),
            (DISCARDS, with_snapshot, ["delete", "named", MOUNT]),
            (READS, with_snapshot, ["list", MOUNT]),
        ],
    ),
    "log": Command([f"{OUTSIDE}/key"], [(READS, with_snapshot, [KEY])]),
    "diff": Command(["named", "--", OUTSIDE], [(READS, with_snapshot, ["named", KEY])]),
    "restore": Command(["--at", "named", OUTSIDE], [(DISCARDS, with_snapshot, ["--at", "named", KEY])]),
    "status": Command([OUTSIDE], [(READS, all_up, ["-v", MOUNT])], refusal=3),
    "config": Command(
        [OUTSIDE],
        [
            (DISCARDS, with_history, [MOUNT, "history=0"]),
            (READS, with_history, [MOUNT]),
            (READS, nothing, [MOUNT, "history"]),
        ],
    ),
    "nodes": Command(
        [OUTSIDE],
        [
            (DISCARDS, two_down, [MOUNT, "4", "5", "evict"]),
            (DISCARDS, two_down, [MOUNT, "4", "5", "replace"]),
            (CHANGES, all_up, [MOUNT, "4", "5", "down"]),
            (CHANGES, all_up, [MOUNT, "4", "5", "crash"]),
            (CHANGES, two_down, [MOUNT, "4", "5", "up"]),
            (READS, all_up, [MOUNT]),
        ],
    ),
    "top": Command([OUTSIDE], [(READS, nothing, ["-n", "1", "-d", "100ms", MOUNT])], has_json=False),
    "watch": Command([OUTSIDE], []),  # See check_watch.
    "sync": Command([OUTSIDE, f"{WORK}/local"], [(CHANGES, with_key, ["--once", MOUNT, f"{WORK}/local"])]),
    "gc": Command([OUTSIDE], [(DISCARDS, with_tombstones, [MOUNT]), (DISCARDS, with_history, ["--history", MOUNT])]),
    "scrub": Command([OUTSIDE], [(CHANGES, all_up, [MOUNT])]),
    "copy": Command(
        [OUTSIDE, MOUNT],
        [(DISCARDS, with_news_for_second, [MOUNT, SECOND]), (DISCARDS, with_news_for_target, [MOUNT, TARGET])],
    ),
    "takeover": Command(None, [], effect=DISCARDS),  # test_etcd_restore.sh runs it.
    "lock": Command(None, [], has_json=False, refusal=125),
    "with": Command(None, [], has_json=False, refusal=125),
    "partition": Command(
        [OUTSIDE],
        [(CHANGES, all_up, [MOUNT, "1 2 3 4 5"]), (CHANGES, nothing, [MOUNT, "heal"]), (READS, nothing, [MOUNT])],
    ),
}


# ---- The checks of every command ----


def one_object(text):
    """Returns the object that is the only line of `text`, or else an empty one."""
    try:
        value = json.loads(text) if text.count("\n") == 1 and text.endswith("\n") else {}
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def is_error(line, code=None):
    error = one_object(line)
    return list(error)[:2] == ["code", "message"] and code in (None, error["code"])


def state(name):
    """Returns everything that a command can discard."""
    status = result("status", MOUNT)
    is_mounted = os.path.ismount(SECOND)
    with_second()
    files = {str(path): path.read_bytes() for top in (MOUNT, SECOND) for path in pathlib.Path(top).iterdir()}
    if not is_mounted:
        without_second()
    # The periodic collection raises this count too, whichever command is running.
    collected = status["gc_collected"] if name == "gc" else None
    return (
        files,
        [snapshot["name"] for snapshot in status["snapshots"] if snapshot["name"]],
        collected,
        [node["state"] for node in status["node"]],
        result("config", MOUNT),
        result("undelete", "--list", MOUNT),
    )


def check_refusal(name, command, arguments, code, what):
    done = run(name, *arguments)
    check(
        (done.returncode, done.stdout, done.stderr.count("\n")) == (command.refusal, "", 1),
        f"{name} exits with {command.refusal} for {what}",
        done,
    )
    if command.has_json:
        done = run(name, "--json", *arguments)
        check(
            (done.returncode, done.stdout) == (command.refusal, "") and is_error(done.stderr, code),
            f"{name} --json reports {what} as {code}",
            done,
        )


def check_options(name, command):
    effect = max([command.effect] + [form[0] for form in command.forms])
    options = re.findall(r"^  (-j, --json|-q, --quiet|--dry-run) ", run(name, "--help").stdout, re.M)
    wanted = (
        ["--dry-run"] * (effect == DISCARDS) + ["-q, --quiet"] * (effect >= CHANGES) + ["-j, --json"] * command.has_json
    )
    check(options == wanted, f"{name} has the common options that apply to it", options)
    page = pathlib.Path(MAN_PAGE).read_text(encoding="utf-8").split(".SH CONVENTIONS")[1].split("\n.SH ")[0]
    lists = [
        re.search(rf"^{start}\n\.BR (.*)", page, re.M)[1] for start in ("These commands have it:", "It applies to")
    ]
    check(
        [name in re.findall(r"\w+", names) for names in lists] == [effect >= CHANGES, effect == DISCARDS],
        f"the man page says whether {name} has --quiet and --dry-run",
        lists,
    )


def check_form(name, command, effect, prepare, arguments):
    title = " ".join([name, *arguments]).replace(WORK + "/", "")
    prepare()
    if effect == DISCARDS:
        before, plain, as_json = (
            state(name),
            run(name, "--dry-run", *arguments),
            run(name, "--dry-run", "--json", *arguments),
        )
        check(
            plain.returncode == 0 and "would" in plain.stdout and one_object(as_json.stdout).get("dry_run") is True,
            f"{title} --dry-run says what it would do",
            (plain, as_json),
        )
        changes = [pair for pair in zip(before, state(name)) if pair[0] != pair[1]]
        check(not changes, f"{title} --dry-run changes nothing", changes)
    done = run(name, *arguments)
    check(
        done.returncode == 0
        and done.stdout != ""
        and not re.search(r"\033|\r|:\d\d\+05:30", done.stdout + done.stderr),
        f"{title} prints plain text in UTC to a pipe",
        done,
    )
    if effect == DISCARDS:
        check(state(name) != before, f"{title} makes a change that the check of --dry-run would notice")
    prepare()
    seen = on_terminal(name, *arguments)
    check(
        seen.endswith("\n") and not re.search(UTC_TIME, re.sub(r"before-restore-\S+|apply --at \S+", "", seen)),
        f"{title} prints whole lines with local times on a terminal",
        seen,
    )
    if command.has_json:
        prepare()
        done = run(name, "--json", *arguments)
        check(
            done.returncode == 0
            and list(one_object(done.stdout).items())[:1] == [("command", name)]
            and all(is_error(line, "warning") for line in done.stderr.splitlines(True)),
            f"{title} --json prints one object",
            done,
        )
    if effect >= CHANGES:
        prepare()
        done = run(name, "-q", *arguments)
        check((done.returncode, done.stdout, done.stderr) == (0, "", ""), f"{title} -q prints nothing", done)


def check_commands():
    names = re.findall(r"^  ([a-z]+) ", run("--help").stdout, re.M)
    check(sorted(names) == sorted(COMMANDS), "this test describes every command", names)
    for name in names:
        command = COMMANDS[name]
        check_options(name, command)
        check_refusal(name, command, ["--wibble"], "usage", "invalid usage")
        if command.outside:
            check_refusal(name, command, command.outside, "not-mounted", "a path outside a store")
        for form in command.forms:
            check_form(name, command, *form)
    done = run("wibble", "--json")
    check(
        done.returncode == 2 and is_error(done.stderr, "usage"),
        "an unknown command is an error of the same shape",
        done,
    )


# ---- The checks of single conventions ----


def check_watch():
    with subprocess.Popen([PROGRAM, "watch", "--json", "-n", "2", KEY], stdout=subprocess.PIPE, text=True) as watch:
        wait_until(lambda: with_key() or watch.poll() is not None)
        events = [one_object(line) for line in watch.stdout]
    check(
        [event.get("command") for event in events] == ["watch"] * 2,
        "watch --json prints one object for each event",
        events,
    )
    with_key()
    words = "watch", "--since", events[0]["token"], "-n", "1", KEY
    check(
        re.search(LOCAL_TIME, on_terminal(*words)) and re.search(UTC_TIME, run(*words).stdout),
        "watch shows local times only on a terminal",
    )


def check_tables():
    with_history()
    with_snapshot()
    # The newest entry of a name always stays in the trash, whereas older ones compete by their lifetimes.
    with_key()
    os.unlink(KEY)
    write(KEY, "changed")
    for words in ["config"], ["nodes"], ["snapshot", "list"], ["log"], ["undelete", "--list"]:
        heading, *rows = run(*words, KEY).stdout.splitlines()
        last_column = heading.rindex("  ") + 2
        check(
            re.fullmatch(r"[a-z -]+", heading)
            and rows
            and all(row[last_column - 2 : last_column] == "  " for row in rows),
            f"the table of {' '.join(words)} has lower-case headings above its columns",
            (heading, rows),
        )
        if words[0] in ("log", "undelete"):
            check(any(" 2.9 KiB  " in row for row in rows), f"{' '.join(words)} shows sizes with units", rows)


def check_times():
    run("config", MOUNT, "snapshot_interval=100ms")
    write(KEY, "automatic")

    def newest_has_value():
        times = [snapshot["time"] for snapshot in result("status", MOUNT)["snapshots"] if not snapshot["name"]]
        return times and run("get", "--at", times[-1], KEY).stdout == "automatic"

    wait_until(newest_has_value)
    local = re.findall(rf"^({LOCAL_TIME}) .*\(automatic\)", on_terminal("snapshot", "list", MOUNT), re.M)[-1]
    check(
        run("get", "--at", local, KEY).stdout == "automatic", "--at accepts the local time that a terminal shows", local
    )
    seen = on_terminal("snapshot", "list", "--json", MOUNT)
    check(re.search(UTC_TIME, seen) and "+05:30" not in seen, "JSON stays in UTC on a terminal", seen)


def check_terminal():
    for prepare, verdict in (two_down, "\033[33mDEGRADED\033[0m: "), (all_up, "\033[32mHEALTHY\033[0m: "):
        prepare()
        seen = on_terminal("status", MOUNT)
        check(seen.startswith(verdict), f"the verdict {verdict[5:-6]} has its colour on a terminal", seen)
    check("\033" not in on_terminal("status", MOUNT, NO_COLOR="1"), "NO_COLOR turns the colour off")
    for value, shown in ("blue", "blue\n"), ("blue\n", "blue\n"), ("", "\n"):
        write(KEY, value)
        check(
            (on_terminal("get", KEY), run("get", KEY).stdout) == (shown, value),
            f"get of {value!r} ends with one newline on a terminal, and is exact in a pipe",
        )


def check_progress():
    def delay(duration):
        for node in range(1, 6):
            write(f"{MOUNT}/.quorumfs/nodes/{node}/delay", duration)

    def slowly(*words, until):
        all_up()
        delay("3s")
        return on_terminal(*words, when_seen=(until, lambda: delay("0")))

    with_second()
    for words, share in (
        (["scrub", MOUNT], r" +\d+%"),
        (["copy", SECOND, MOUNT], ""),
        (["put", KEY, "slow"], ""),
        (["snapshot", "create", "slow", MOUNT], ""),
    ):
        bar = rf"\r{words[0]} \[[#.]{{40}}\]{share} (\d+) s\033\[K"
        seen = slowly(*words, until=bar)
        check(
            re.search(bar + r"\r\033\[K\w[^\r]*\n\Z", seen) and int(re.search(bar, seen)[1]) >= 2,
            f"a slow {words[0]} shows the bar after two seconds, and erases it before its result",
            seen,
        )
    seen = slowly("snapshot", "delete", "-q", "slow", MOUNT, until=".")
    check(seen == "", "-q shows no bar", seen)


def check_nodes():
    def states():
        return [node["state"] for node in result("nodes", MOUNT)["nodes"]]

    all_up()
    done = run("nodes", MOUNT, "4", "9", "down")
    check(
        done.returncode == 2 and states() == ["up"] * 5,
        "nodes changes nothing if one of the nodes does not exist",
        done,
    )
    done = run("nodes", MOUNT, "5", "5", "4", "3", "2", "down")
    check(
        (done.returncode, done.stdout) == (1, "stopped node 5\nstopped node 4\n")
        and states() == ["up"] * 3 + ["down"] * 2,
        "nodes stops at the first failure, and confirms what it has done",
        done,
    )
    done = run("nodes", MOUNT, "5", "1", "evict")
    check(done.returncode == 1 and "evicted" not in states(), "nodes evicts none if one of the nodes is in use", done)


def check_predictions():
    all_up()
    run("put", f"{MOUNT}/dir/sub/key", "value", "--timestamp", "7")
    for arguments, status, said in (
        (["--if-timestamp", "6"], 3, ""),
        (["--timestamp", "6"], 0, "would be superseded by 7\n"),
        (["--if-timestamp", "7"], 0, f"would delete {MOUNT}/dir/sub/key\n"),
    ):
        done = run("delete", "--dry-run", *arguments, f"{MOUNT}/dir/sub/key")
        check(
            (done.returncode, done.stdout) == (status, said),
            f"delete --dry-run predicts the outcome of {' '.join(arguments)}",
            done,
        )
    check(run("delete", "--dry-run", f"{MOUNT}/dir").returncode == 1, "delete --dry-run refuses a directory with files")
    check(
        [run("nodes", "--dry-run", MOUNT, *nodes, "down").returncode for nodes in ("12", "123")] == [0, 1],
        "nodes --dry-run refuses to stop more nodes than the store can spare",
    )
    check(
        run("snapshot", "--dry-run", "delete", "absent", MOUNT).returncode == 1,
        "snapshot --dry-run refuses an unknown name",
    )
    write(f"{MOUNT}/dir/large", "x" * 300000)
    os.link(f"{MOUNT}/dir/large", f"{MOUNT}/link")
    for target in "a new", "an existing":
        planned = result("copy", "--dry-run", MOUNT, f"store={WORK}/new,nodes=1")
        check(os.path.exists(f"{WORK}/new") == (target != "a new"), f"copy --dry-run to {target} store creates nothing")
        copied = result("copy", MOUNT, f"store={WORK}/new,nodes=1")
        check(
            planned == copied | {"dry_run": True} and copied["copied"] > 0,
            f"copy --dry-run predicts the counts for {target} store",
            (planned, copied),
        )
        write(f"{MOUNT}/dir/sub/{target}", "more")
        os.unlink(f"{MOUNT}/dir/sub/key" if target == "a new" else f"{MOUNT}/link")
    for option in "nodes=3", f"node1={WORK}/moved":
        before = sorted(os.listdir(f"{WORK}/new"))
        done = run("copy", "--dry-run", MOUNT, f"store={WORK}/new,{option}")
        check(
            done.returncode == 2 and "omit that option" in done.stderr and sorted(os.listdir(f"{WORK}/new")) == before,
            f"copy --dry-run refuses {option.partition('=')[0]}= instead of changing the target's layout",
            done,
        )


def exact_names(value):
    """Returns the decoded content of all members NAME_uri in a JSON value."""
    if isinstance(value, list):
        return [name for element in value for name in exact_names(element)]
    if not isinstance(value, dict):
        return []
    encoded = [
        member if isinstance(member, list) else [member] for name, member in value.items() if name.endswith("_uri")
    ]
    return [*map(urllib.parse.unquote_to_bytes, itertools.chain(*encoded)), *exact_names(list(value.values()))]


def check_names():
    directory = f"{MOUNT}/names"
    names = [os.fsencode(directory) + name for name in (b"/%41\xfe", b"/%41\xff")]
    with_history()
    os.mkdir(directory)
    for name in names:
        write(os.fsdecode(name), "value")
    run("snapshot", "create", "names", MOUNT)
    for name in names:
        os.unlink(name)
    for words in (
        ["diff", "names", "--"],
        ["undelete", "--list"],
        ["restore", "--dry-run", "--at", "names"],
        ["undelete"],
    ):
        if words == ["undelete"]:
            run("undelete", "-q", directory)  # The second run lists the files as skipped.
        printed = json.loads(run(words[0], "--json", *words[1:], directory).stdout)
        check(
            sorted(exact_names(printed)) == names,
            f"{' '.join(words[:2])} --json has the exact bytes of names that are not UTF-8",
            printed,
        )


os.mkdir(OUTSIDE)
try:
    for step in (
        check_commands,
        check_watch,
        check_tables,
        check_times,
        check_terminal,
        check_progress,
        check_nodes,
        check_predictions,
        check_names,
    ):
        step()
finally:
    without_second()
