"""Planted bugs crash every node of a secured cluster: a fault in a transaction, a stack overflow after a timer, and a failed assertion in
an admin command. Each time, the remedy in the log brings back every row, although the nodes and maroonctl still have the bugs."""
import json
import re
import resource
import signal

from lib import cluster as c
from lib import apps, http, maroonctl, scenario
from lib.process import Process, wait_until

NODE, CTL = (c.BUILD / f"tests/cluster/cluster-{name}-crashing" for name in ("node", "ctl"))
SERVICE = "mine.v1.Mine"
PROTO = """syntax = "proto3";
package mine.v1;
import "maroon/options.proto";
message Row { option (maroon.table) = {key: "id"}; uint64 id = 1; }
service Mine {
  rpc Add(Row) returns (Row);
  rpc Fault(Row) returns (Row);
  rpc Nap(Row) returns (Row) { option (maroon.durable) = true; }
}
"""
SOURCE = """#include "mine.h"
enum mrn_code mine_add(const struct mine_row *request, struct mine_row *response) {
    mine_row_insert(request);
    response->id = mine_row_count();
    return MRN_CODE_OK;
}
enum mrn_code mine_fault(const struct mine_row *request, struct mine_row *response) {
    return mine_add(request, response);
}
enum mrn_code mine_nap(struct mrn_task *task, const struct mine_row *request, struct mine_row *response) {
    mrn_sleep(task, 100000);
    return mine_add(request, response);
}
"""


class Site:
    def __init__(self, cluster):
        self.cluster, self.rows, self.restores = cluster, 0, 0
        self.store = cluster.workdir / "store"
        self.store.mkdir()
        cluster.node_programs = dict.fromkeys(range(3), NODE)
        self.keys = {**c.CALM, "segment-bytes": "1M"}
        cluster.start(etcd=1, node_keys={**self.keys, "durability": "memory", "store-url": f"dir:{self.store}", "dump-interval-s": 0})
        folder = cluster.workdir / "mine"
        folder.mkdir()
        for name, text in (("Makefile", apps.makefile("mine")), ("mine.proto", PROTO), ("mine.c", SOURCE)):
            (folder / name).write_text(text)
        cluster.deploy(folder)
        self.add_row()

    def add_row(self):
        self.rows += 1
        answer = http.call_until(http.has_result, self.cluster.gateway_addresses[0], SERVICE, "Add", {"id": self.rows},
                                 {"idempotency-key": str(self.rows)}, alive=self.cluster.nodes)
        assert answer.json() == {"id": str(self.rows)}, answer
        self.cluster.wait_equal()

    def send(self, method):
        """Returns the call's id. A transaction that crashes the nodes gets no result, but its timeout has the id too."""
        return http.call_until(lambda answer: "maroon-tx-id" in answer.headers, self.cluster.gateway_addresses[0], SERVICE, method, {},
                               {"prefer": "respond-async", "connect-timeout-ms": "1000"}).headers["maroon-tx-id"]

    def wait_crash(self, number, activity):
        """Stops the cluster, and returns the epoch and the remedy of each crashed node. The last node may never learn of the commit."""
        nodes = self.cluster.nodes
        wait_until(lambda: sum(node.alive() for node in nodes) < 2, 120, "a quorum has crashed")
        found = []
        for node in [node for node in nodes if not node.alive()]:
            log = node.log_path.read_text().rsplit("\n--- ", 1)[-1]
            line = re.search(rf"execution_crashed signal={number.name} epoch=(\d+) {activity} do=.*`maroonctl restore (.*) NEW-DIR", log)
            assert line and node.popen.returncode == -number, log
            found.append((int(line[1]), line[2].split()))
        for process in nodes + self.cluster.gateways:
            process.kill()
        etcd = self.cluster.etcd
        wait_until(lambda: not etcd.get(etcd.addresses[0], "/maroon/test/leader").get("kvs"), 120, "the leader's lease expires")
        epoch, = {epoch for epoch, _ in found}
        return epoch, [remedy for _, remedy in found]

    def directories(self):
        return [self.cluster.workdir / f"restored-{self.restores}-{index}" for index in range(3)]

    def restore(self, *words, status=0):
        self.restores += 1
        return maroonctl.run("restore", *words, *self.directories(), "--cluster", "test", "--replace", "--yes", "--segment-bytes", "1M",
                             "--etcd-endpoints", self.cluster.etcd.endpoints, program=CTL, status=status)

    def restore_listing(self, remedies, listed, *flags):
        """A node can crash before its own journal has the epoch, but every quorum includes one that has it."""
        for remedy in remedies:
            done = self.restore(*remedy, *flags, status=None)
            assert done.returncode == 0 or "reaches only" in done.stderr, done
            if listed in done.stdout:
                return remedy, done.stdout
        raise AssertionError(done)

    def start(self):
        for index, directory in enumerate(self.directories()):
            self.cluster.nodes[index] = self.cluster._node(index, {**self.keys, "data-dir": directory}).start()
        for index in range(3):
            self.cluster.wait_executed(index)
        self.cluster.gateways[0].start()
        self.add_row()


def crash_in_memory(site):
    site.cluster.ctl("dump", "now")
    site.send("Fault")
    _, remedies = site.wait_crash(signal.SIGSEGV, f"in=transaction method={SERVICE}/Fault")
    assert remedies[0] == ["--store-url", "URL"], remedies
    site.restore("--store-url", f"dir:{site.store}")
    site.start()


def crash_in_transaction(site):
    call, activity = site.send("Fault"), f"in=transaction method={SERVICE}/Fault"
    epoch, _ = site.wait_crash(signal.SIGSEGV, activity)
    for node in site.cluster.nodes:
        node.start()
    again, remedies = site.wait_crash(signal.SIGSEGV, activity)
    assert again == epoch and remedies[0][2:] == ["--to-epoch", str(epoch - 1)], remedies

    remedy, _ = site.restore_listing(remedies, f"dropped: epoch {epoch}, transaction {call}, {SERVICE}/Fault\n")
    assert f"epoch={epoch} {activity}\n" in site.restore(*remedy[:2], status=-signal.SIGSEGV).stderr
    assert "no longer holds" in site.restore(*remedy[:3], 1, status=1).stderr
    site.restore(*remedy)
    site.start()


def crash_after_timer(site):
    call = site.send("Nap")
    epoch, remedies = site.wait_crash(signal.SIGSEGV, f"in=step method={SERVICE}/Nap call={call}")
    site.restore_listing(remedies, f"left out as requested: epochs {epoch} to")
    site.start()
    site.cluster.ctl("task", "cancel", call)
    site.cluster.ctl("task", "resume", "--all", "--yes")
    wait_until(lambda: not json.loads(site.cluster.ctl("task", "list", "--json")), 60, "the call has ended", alive=site.cluster.nodes)
    site.add_row()


def crash_in_command(site):
    words = ("app", "remove", "mine", "--yes", "--admin", ",".join(site.cluster.admin_addresses()))
    command = Process("remove", [c.absolute(c.CTL), *words, "--identity-file", site.cluster.identities.admin], site.cluster.workdir)
    site.cluster.others.append(command.start())
    epoch, remedies = site.wait_crash(signal.SIGABRT, "in=command command=remove")
    command.kill()
    remedy, output = site.restore_listing(remedies, '"remove"', "--json")
    assert json.loads(output)["dropped"][0] == {"epoch": str(epoch), "command": "remove"}, output
    assert "reaches only" in maroonctl.output("restore", *remedy[:3], epoch + 10**6, site.cluster.workdir / "unused", "--yes", status=1)
    site.start()


def crash_loop(cluster):
    site = Site(cluster)
    for case in (crash_in_memory, crash_in_transaction, crash_after_timer, crash_in_command):
        print(f"--- {case.__name__}", flush=True)
        case(site)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    scenario.application(crash_loop, programs=(NODE, CTL))
