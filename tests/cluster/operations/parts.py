"""Each part of a node fails in turn, and SIGTERM comes while each starts: the node ends by itself, with the status and the
words that say why, and leaves nothing in the way of the next start. Worth most in a build with sanitizers
(docs/internals/development.md)."""
import concurrent.futures
import pathlib
import re
import time

from lib import cluster as c
from lib import http, scenario
from lib.process import Process, wait_until
from lib.local import free_port

NODE = c.BUILD / "tests/cluster/cluster-node-parts"
FAULTS = ("Sanitizer", "runtime error:", "Assertion", "dumped core")


class Node:
    def __init__(self, cluster, name):
        port = free_port()
        home = cluster.workdir / name
        store = cluster.workdir / f"{name}.store"
        home.mkdir()
        store.mkdir()
        self.admin = f"127.0.0.1:{port + 1}"
        self.began = 0
        self.environment = {"HOME": str(home), "XDG_RUNTIME_DIR": str(home)}
        self.process = Process(name, [NODE, "--port", port, "--admin", self.admin, "--durability", "disk", "--store-url", f"dir:{store}"],
                               home, environment=self.environment)
        cluster.others.append(self.process)

    def start(self, **environment):
        self.process.log_path.unlink(missing_ok=True)
        self.process.environment = {**self.environment, **environment}
        self.began = time.time()
        self.process.start()

    def wait_ready(self):
        wait_until(lambda: http.request(self.admin, "/readyz").status == 200, 60, "the node is ready", alive=[self.process])

    def check_end(self, status, last, where):
        found = self.process.popen.wait(60)
        log = self.process.tail(1000)
        assert found == status and last in self.process.tail(1), f"{where}: status {found}\n{log}"
        left = [word for word in FAULTS if word in log]
        for directory in (pathlib.Path("/var/run/dpdk"), self.process.workdir / "dpdk"):  # of root, and of others
            left += [path for path in directory.glob(f"maroon-{self.process.pid}")
                     if path.stat().st_mtime >= self.began]  # an older one is of a process that had this number before
        assert not left, f"{where}: {left}\n{log}"

    def end_whole(self):
        """Ends a node that is ready. Returns the parts as they were started: (number, name)."""
        self.process.signal(15)
        self.check_end(0, "stopped why=signal", "a whole life")
        return re.findall(r"^part (\S+) (.*)$", self.process.tail(1000), re.M)

    def fail_at(self, number, name, outer):
        self.start(PARTS_AT=number, PARTS_DO="fail")
        quoted = f'"{outer}"' if " " in outer else outer
        self.check_end(1, f"not_started part={quoted} error=NO_MEMORY", f"part {number}, {name}, fails")

    def interrupt_at(self, number, name):
        self.start(PARTS_AT=number, PARTS_DO="interrupt")
        self.check_end(0, "stopped why=signal", f"SIGTERM during part {number}, {name}")
        if name == "state":  # a journal may be long
            assert " info started " not in self.process.tail(1000), f"it replayed to the end\n{self.process.tail()}"


def parts(cluster):
    one = Node(cluster, "one")
    one.start()
    one.wait_ready()
    two = Node(cluster, "two")  # finds other ports
    two.start()
    two.wait_ready()
    all_parts = one.end_whole()
    assert two.end_whole() == all_parts
    assert len(all_parts) > 30 and all_parts[0] == ("0.0", "signals"), all_parts
    outer = {"1": "membership", "2": "dataplane", "3": "control thread"}  # whose parts the table has

    def fail():
        for number, name in all_parts:
            one.fail_at(number, name, outer.get(number.split(".")[0], name))

    def interrupt():
        for number, name in all_parts[1:]:  # who hears no signal yet is ended by it
            two.interrupt_at(number, name)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for lane in [pool.submit(fail), pool.submit(interrupt)]:
            lane.result()
    for node in (one, two):
        node.start()
        node.wait_ready()
        assert node.end_whole() == all_parts


if __name__ == "__main__":
    scenario.main(parts, programs=(NODE,), root=False)
