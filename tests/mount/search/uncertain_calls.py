"""Searches for wrong results after a call that timed out, was refused or was killed.

Each history injects one fault into a new store and heals it. Meanwhile twelve clients (uncertain_calls_client.py) run,
each in a directory of its own. uncertain_calls_oracle.py judges each client's calls, its final tree, and its tree after
a remount. A seed fixes the fault and the choices of the clients, but not their timing, so a replay may differ.
"""

import concurrent.futures
import contextlib
import queue
import random
import re
import time

import harness
import tcp_relay
from harness import ETCD_OPTIONS, QUORUMFS, counts
from uncertain_calls_client import Client, read_tree
from uncertain_calls_oracle import FAULT_ERRORS, Call, possible_states
from verdict import Unjudged, expect, outcome

CLIENTS = 12
TIMEOUT = 0.5  # The mount's timeout, in seconds.
NODES = range(1, 6)
# In an outage, the links are dead until calls have timed out, and then three nodes crash.
NODE_FAULTS = (
    "slow",
    "three slow",
    "lossy links",
    "dead links",
    "partition",
    "three crashes",
    "kills",
    "outage",
    "outage",
)
ETCD_FAULTS = "slow requests", "slow replies", "one late commit", "kills"


class Relay(tcp_relay.Relay):
    """Forwards connections to etcd. Delays begin at a commit, because most calls would otherwise end at a lookup."""

    def __init__(self):
        self.endpoint = re.search(r"http://([\d.]+):(\d+)", ETCD_OPTIONS)
        self.delays, self.commits_left, self.last_due = {}, 0, 0
        super().__init__((self.endpoint[1], 0), self.endpoint.groups())

    def reroute(self, options):
        return options.replace(self.endpoint[0], "http://{}:{}".format(*self.listener.getsockname()))

    def carry(self, pieces, are_requests):
        delayed = queue.SimpleQueue()
        tcp_relay.in_background(self.receive, pieces, delayed, "requests" if are_requests else "replies")
        for due, data in iter(delayed.get, None):
            sleep_until(due)
            yield data

    def receive(self, pieces, delayed, direction):
        for data in pieces:
            if direction == "requests" and b"data/w/" in data:  # Each commit writes such a key.
                self.commits_left -= 1
            delay = 0 if self.commits_left > 0 else self.delays.pop("commit", 0) + self.delays.get(direction, 0)
            delayed.put((time.monotonic() + delay, data))
            self.last_due = max(self.last_due, time.monotonic() + delay)
        delayed.put(None)


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def patiently(call, *arguments):
    """Repeats a call for up to a minute, because the short timeout can also end calls on a healthy store."""
    limit = time.monotonic() + 60
    while (result := outcome(call, *arguments)) in FAULT_ERRORS and time.monotonic() < limit:
        time.sleep(0.2)
    return result


class Trial(harness.Trial):
    @staticmethod
    @contextlib.contextmanager
    def fixture():
        healed = harness.FORK.Event()
        yield healed, [harness.Worker(Client(healed)) for _ in range(CLIENTS)], ETCD_OPTIONS and Relay()

    def __init__(self, fixture):
        super().__init__()
        self.healed, self.clients, self.relay = fixture
        (self.store,) = self.enter_context(harness.new_store() if self.relay else harness.new_store("faults"))
        self.patient_options, self.histories, self.fault_period = self.store.options, [], None
        self.directories = [self.store.path / f"client{number}" for number in range(CLIENTS)]

    def choose(self, chance):
        yield "set_up", chance.randrange(1 << 32)
        yield "disturb", chance.choice(ETCD_FAULTS if self.relay else NODE_FAULTS), chance.randrange(1 << 32)

    def set_up(self, seed):
        for directory in self.directories:
            directory.mkdir()
        self.store.unmount()
        options = re.sub(r"timeout=\w+", f"timeout={TIMEOUT * 1000:.0f}ms", self.patient_options)
        self.store.options = self.relay.reroute(options) if self.relay else options
        if not self.store.try_start():  # A stall of the machine can exceed this timeout.
            raise Unjudged
        self.wait_until_idle()
        for client, directory in zip(self.clients, self.directories):
            client.send("prepare", directory, f"{seed} {directory.name}")
        for client in self.clients:
            client.receive()

    def wait_until_idle(self):
        if self.relay:
            sleep_until(self.relay.last_due)
        else:
            harness.must(QUORUMFS, "status", "--wait=120s", self.store.path)
        expect("a write after the fault", patiently((self.store.path / "probe").write_text, "x"), 1)
        expect("a sync after the fault", patiently(harness.fsync, self.store.path), None)

    def control(self, name, value, nodes=NODES):
        for path in [f"nodes/{node}/{name}" for node in nodes] or [name]:
            with contextlib.suppress(TimeoutError):  # The node may need longer to reach its new state.
                (self.store.path / ".quorumfs" / path).write_text(f"{value}\n")

    def disturb_nodes(self, fault, chance, start_clients):
        three = chance.sample(NODES, 3)
        if fault in ("slow", "three slow"):
            self.control("delay", f"{TIMEOUT * chance.uniform(1000, 2000):.0f}ms", NODES if fault == "slow" else three)
        else:  # Some latency lets the fault, and its end, meet calls that are in progress.
            self.control("delay", f"{chance.randint(80, 180) if fault == 'kills' else chance.choice([0, 15, 30])}ms")
        if fault in ("lossy links", "dead links", "outage"):
            self.control("drop", chance.randint(20, 70) / 100 if fault == "lossy links" else 1)
        start_clients()
        time.sleep(TIMEOUT * 1.2 if fault == "outage" else chance.uniform(0, 0.03))
        if fault == "partition":
            self.control("partition", " ".join(map(str, [*set(NODES) - set(three), "|", *three])), ())
        elif fault in ("three crashes", "outage"):
            self.control("state", "crash", three)
        time.sleep(TIMEOUT * chance.uniform(1.1, 3))
        self.control("drop", 0)
        if fault == "partition":
            self.control("partition", "heal", ())
        elif fault in ("three crashes", "outage"):
            self.control("delay", f"{chance.choice([15, 50, 100])}ms")
            with concurrent.futures.ThreadPoolExecutor() as pool:  # The nodes return together.
                list(pool.map(lambda node: self.control("state", "up", [node]), three))
        time.sleep(chance.choice([0, 0.2, 1]))
        self.control("delay", "0ms")

    def disturb_etcd(self, fault, chance, start_clients):
        self.relay.commits_left = chance.randint(1, 4)
        if fault == "kills":
            self.relay.delays = {chance.choice(["requests", "replies"]): TIMEOUT * chance.uniform(0.6, 0.9)}
        else:
            self.relay.delays = {fault.split()[-1]: TIMEOUT * chance.uniform(1.1, 6 if "commit" in fault else 2.5)}
        start_clients()
        time.sleep(TIMEOUT * chance.uniform(1.5, 4))
        self.relay.delays = {}
        sleep_until(self.relay.last_due)

    def disturb(self, fault, seed):
        def start_clients():
            for client in self.clients:
                client.send("run", fault == "kills")

        self.healed.clear()
        began = time.monotonic()
        try:
            (self.disturb_etcd if self.relay else self.disturb_nodes)(fault, random.Random(seed), start_clients)
        except OSError as error:  # The clients are in the middle of their scripts, so the search cannot go on.
            raise RuntimeError(f"the fault '{fault}' cannot be injected or healed") from error
        self.fault_period = began, time.monotonic()
        self.healed.set()
        self.histories = [client.receive() for client in self.clients]

    def record_trees(self, when):
        for directory, history in zip(self.directories, self.histories):
            now = time.monotonic()
            history.append(Call("tree", ".", when, patiently(read_tree, directory), began=now, ended=now))

    def finish(self):
        self.wait_until_idle()
        self.record_trees("when idle")
        self.store.unmount()
        self.store.options = self.patient_options
        self.store.start()
        self.record_trees("after a remount")

        failed = [call for history in self.histories for call in history if call.result in FAULT_ERRORS]
        counts.update([f"calls {call.result}" for call in failed] + ["scripts"] * CLIENTS)
        # S48 promises a line in the log for a failed truncation. The log has a rate limit, so other failures count too.
        troubles = [self.fault_period] + [(call.began, call.ended) for call in failed]
        log, zero = self.store.log.read_text(), self.fault_period[0]
        for directory, history in zip(self.directories, self.histories):
            is_logged = f"deferred truncation of '{directory.name}/" in log
            for number, call in enumerate(history):
                is_near = any(began < call.ended + TIMEOUT and call.began < ended for began, ended in troubles)
                call = call._replace(began=call.began - zero, ended=call.ended - zero)
                history[number] = call._replace(is_disturbed=is_logged or is_near, is_embedded=not self.relay)
            possible_states(history)


if __name__ == "__main__":
    harness.search(Trial, "refused, timed-out and killed calls leave only the states that they may", 60, jobs=2)
