"""Runs any workloads under any faults (lib/faults.py), on three nodes, two gateways and one etcd member.

    run(workloads=[Saga(), Feed(), Watches()], faults=[KillLeader(), ReplaceMember()])

The seed fixes the order of the faults, their delays and every other random choice. It cannot fix how the processes are scheduled."""
import random
import threading
import time
import uuid

from .. import http, maroonctl
from .. import cluster as c
from ..cases import SharedCluster
from ..process import wait_until
from ..reader import READER, Reader

PATIENCE_S = 300
STEP_PAUSE_S = 0.3
REPORTED_ATTEMPT = 100  # a misspelled method would otherwise look like a hang


def is_ready(address):
    """Raises ValueError with the reason, which wait_until reports."""
    answer = http.request(address, "/readyz")
    if answer.status != 200:
        raise ValueError(answer.status, answer.body, http.request(address, "/v1/status").body)
    return True


class Part:
    """A workload or a fault. run() gives it `site`, `cluster`, and a seeded generator of its own, `random`."""

    def configure(self):
        """Adds to site.node_keys, site.gateway_keys, site.services or site.reader_count. The network exists, but no process runs yet."""

    def __str__(self):
        return type(self).__name__


class Workload(Part):
    def setup(self):
        """Deploys the application and creates its data, before the first fault."""

    def run(self):
        """Does one short step, and returns only after the cluster has done new work for it. The workload's thread calls it repeatedly.
        Any process may fail meanwhile."""
        raise NotImplementedError

    def check(self):
        """Asserts the guarantees, after the last fault has ended and all workloads have stopped."""
        raise NotImplementedError


class Fault(Part):
    def inject(self):
        """Breaks something and repairs it. Calls site.progress() in between if the cluster must keep serving."""
        raise NotImplementedError


class Runner(threading.Thread):
    """Repeats a workload's step. A failure stops only this workload, and its case reports it."""

    def __init__(self, workload):
        super().__init__(daemon=True)
        self.workload, self.started, self.finished = workload, 0, 0
        self.failure, self.stopping = None, threading.Event()

    def run(self):
        try:
            while not self.stopping.wait(STEP_PAUSE_S):
                self.started += 1
                self.workload.run()
                self.finished += 1
        except Exception as error:
            self.failure = error

    def wait(self, condition, what):
        try:
            wait_until(lambda: self.failure or condition(), PATIENCE_S, f"{self.workload} {what}")
        except AssertionError as error:
            self.failure = error

    def check(self):
        if self.failure:
            raise self.failure
        self.workload.check()


class Site:
    """What workloads and faults share. Its requests retry as a careful client does, so they survive any fault."""

    def __init__(self, cluster, runners, node_keys):
        self.cluster, self.node_keys, self.gateway_keys = cluster, {**c.CALM, **node_keys}, {}
        self.reader_count, self.readers, self.runners = 0, [], runners
        self.members = [0, 1, 2]
        self.fault_number = 0  # rises shortly before each fault, so that a workload can start work for the fault to interrupt
        self.services, self.workers = "", []  # the text of the outside-file; the processes that run actions
        cluster.compilers = dict.fromkeys(range(7), "tcc")  # every node and reader compiles every version

    def start(self):
        if self.services:
            self.gateway_keys["outside-file"] = self.cluster.workdir / "outside.conf"
            self.gateway_keys["outside-file"].write_text(self.services)
        self.cluster.start_rest(nodes=len(self.members), gateways=2, etcd=1, node_keys=self.node_keys, gateway_keys=self.gateway_keys)
        self.readers = [Reader(self.cluster, name=f"reader{index}", environment={"MAROON_COMPILERS": "tcc"})
                        for index in range(self.reader_count)]

    def wait_ready(self):
        cluster = self.cluster
        servers = {**{cluster.admin(index): cluster.nodes[index] for index in self.members},
                   **dict(zip(cluster.gateway_addresses, cluster.gateways)), **{reader.address: reader.process for reader in self.readers}}
        for address, process in servers.items():
            wait_until(lambda: is_ready(address), PATIENCE_S, f"{process.name} is ready", alive=servers.values())
        for index in self.members:
            cluster.wait_executed(index, PATIENCE_S)

    def progress(self):
        """Waits until every workload has started and finished another step."""
        for runner, started in [(runner, runner.started) for runner in self.runners]:
            runner.wait(lambda: runner.finished > started, "makes progress")

    def call(self, service, method, message, status=200, key=None, **headers):
        """Executes a call exactly once. The response's `attempts` is the number of requests."""
        headers["idempotency-key"] = key or str(uuid.uuid4())
        attempts = 0

        def final():
            nonlocal attempts
            attempts += 1
            answer = http.call(self.cluster.gateway_addresses[0], service, method, message, 120, headers)
            # A gateway responds with 400, 404 or 501 until it has learned of a deployment.
            if (answer.status == 400 or not http.has_result(answer)) and answer.headers.get("maroon-outcome") != "refused":
                if attempts == REPORTED_ATTEMPT:
                    print(f"still retrying {service}/{method}: {answer}", flush=True)
                raise ValueError(answer)
            return answer
        answer = wait_until(final, PATIENCE_S, f"{method} has a result")
        assert status in (None, answer.status), (method, answer)
        answer.attempts = attempts
        return answer

    def state(self, call):
        try:
            answer = http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", timeout=60)
        except OSError:
            return {"state": "unknown"}
        return answer.json() if answer.status == 200 else {"state": "unknown"}

    def begin(self, service, method, message):
        """Starts a durable call exactly once, and returns its id."""
        options = {"key": str(uuid.uuid4()), "prefer": "respond-async"}
        answer = self.call(service, method, message, status=None, **options)
        if answer.status != 202:
            # If a fault loses the acceptance, the call's final error arrives first. Its key proves that it was accepted.
            assert answer.headers.get("maroon-outcome") == "refused", (method, answer)
            joined = self.call(service, method, message, status=202, **options)
            assert joined.json()["id"] == answer.headers["maroon-tx-id"], (answer, joined)
            answer = joined
        return answer.json()["id"]

    def ctl(self, *words, check=True):
        """Runs maroonctl against the current members."""
        return maroonctl.run(*words, admin=[self.cluster.admin(index) for index in self.members], status=0 if check else None)

    def ctl_until_done(self, *words):
        """Repeats a command that a fault may interrupt."""
        def done():
            result = self.ctl(*words, check=False)
            if result.returncode:
                raise ValueError(result)
            return True
        wait_until(done, PATIENCE_S, "maroonctl succeeds", interval=0.5)


def inject_all(site, faults, rounds, generator):
    """The first round has the given order, and later ones are shuffled."""
    for number in range(rounds):
        for fault in generator.sample(faults, len(faults)) if number else faults:
            site.fault_number += 1
            time.sleep(STEP_PAUSE_S + generator.random())
            print(f"fault {site.fault_number}: {fault}, after {[runner.finished for runner in site.runners]} steps", flush=True)
            fault.inject()
            site.wait_ready()
            site.progress()
            if any(runner.failure for runner in site.runners):
                return  # keeps the cause near the end of the logs


def run(workloads, faults, rounds=1, seed=None, node_keys=None):
    """A whole scenario. Each round injects every fault once."""
    seed = random.randrange(1 << 32) if seed is None else seed
    print(f"--seed {seed}", flush=True)
    runners = [Runner(workload) for workload in workloads]

    def start(cases):
        cluster = cases.cluster
        cluster.start_network()
        site = cases.site = Site(cluster, runners, node_keys or {})
        for part in (*workloads, *faults):
            part.site, part.cluster, part.random = site, cluster, random.Random(f"{seed} {part}")
            part.configure()
        site.start()
        for workload in workloads:
            workload.setup()
        for runner in runners:
            runner.start()
        try:
            site.progress()
            inject_all(site, faults, rounds, random.Random(seed))
        finally:
            for runner in runners:
                runner.stopping.set()
        for runner in runners:
            runner.wait(lambda: not runner.is_alive(), "stops")

    checks = {f"test_{runner.workload}".lower(): staticmethod(runner.check) for runner in runners}
    checks["test_nodes_agree"] = lambda case: case.assertTrue(case.cluster.wait_equal(PATIENCE_S, case.site.members))
    type("Workloads", (SharedCluster,), {"__module__": "__main__", "start": classmethod(start), **checks}).main(programs=(READER,))
