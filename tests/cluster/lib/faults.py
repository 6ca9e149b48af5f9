"""Faults for lib/workloads. After each one, run() waits until all processes are ready and every workload has made progress."""
import subprocess

from . import cluster as c
from . import damage, members, rolling
from .process import wait_until
from .workloads import PATIENCE_S, Fault

MEMBERS_MAX = 7


def crash(processes, meanwhile=lambda: None):
    for process in processes:
        assert process.alive(), f"{process.name} has exited by itself"
        process.kill()
    print("killed", *(process.name for process in processes), flush=True)
    meanwhile()
    for process in processes:
        process.start()


class KillLeader(Fault):
    def inject(self):
        crash([self.cluster.nodes[self.cluster.leader()]], self.site.progress)


class KillFollower(Fault):
    def inject(self):
        followers = sorted(set(self.site.members) - {self.cluster.leader()})
        crash([self.cluster.nodes[self.random.choice(followers)]], self.site.progress)


class KillAllNodes(Fault):
    def configure(self):
        assert self.site.node_keys.get("durability") != "memory", f"{self} would lose all data with durability memory; use disk"

    def inject(self):
        crash([self.cluster.nodes[index] for index in self.site.members])


class KillGateways(Fault):
    def inject(self):
        crash(self.cluster.gateways)


class KillWorkers(Fault):
    def inject(self):
        crash(self.site.workers)


class DamageDisk(Fault):
    """A node crashes, finds one of its files damaged, and repairs it from its peers."""

    def configure(self):
        assert self.site.node_keys.get("durability") != "memory", f"{self} needs durability disk"

    def inject(self):
        cluster, index = self.cluster, self.random.choice(self.site.members)
        node = cluster.nodes[index]
        crash([node], lambda: print(damage.anywhere(cluster.workdir / f"{node.name}.data", self.random), flush=True))
        self.site.progress()
        cluster.wait_executed(index, PATIENCE_S)
        wait_until(lambda: cluster.status(index)["damage"] is None, PATIENCE_S, f"{node.name} is repaired", alive=[node])


class CutLeader(Fault):
    """The leader keeps running, but the network drops all of its packets."""

    def inject(self):
        leader = self.cluster.leader()
        route = ("unreachable", self.cluster.node_addresses[leader])  # otherwise maroonctl waits for a timeout in each of its rounds
        subprocess.run(["ip", "-n", self.cluster.network.namespace("client"), "route", "add", *route], check=True)
        self.cluster.network.isolate(f"n{leader}")
        self.site.progress()
        subprocess.run(["ip", "-n", self.cluster.network.namespace("client"), "route", "delete", *route], check=True)
        self.cluster.network.heal()


class EtcdOutage(Fault):
    def inject(self):
        def serve():
            leader = self.cluster.leader()
            wait_until(lambda: "etcd does not answer" in str(self.cluster.status(leader)["alarms"]), PATIENCE_S, "the alarm is raised", 0.2)
            self.site.progress()
        crash(self.cluster.etcd.members, serve)
        self.cluster.etcd.wait_healthy()


class RollingRestart(Fault):
    def inject(self):
        processes = [self.cluster.nodes[index] for index in self.site.members] + self.cluster.gateways
        for process in self.random.sample(processes, len(processes)):
            rolling.restart(process)
            self.site.wait_ready()


class RestartReader(Fault):
    """The first reader stops cleanly, which writes a checkpoint."""

    def configure(self):
        self.site.reader_count = max(self.site.reader_count, 2)

    def stop(self, reader):
        assert reader.process.stop() == 0, reader.process.tail()

    def inject(self):
        reader = self.site.readers[0]
        self.stop(reader)
        self.site.progress()
        reader.start()
        assert reader.metric("maroon_reader_snapshots_total") == 0, "the reader continues from its checkpoint"


class KillReader(RestartReader):
    """The first reader crashes in mid-write, and executes everything since its last checkpoint again."""

    def stop(self, reader):
        reader.process.kill()
        with max((reader.data_dir / "changes").glob("*.log")).open("ab") as torn:
            torn.write(b"\x20\0\0\0torn")


class ReplaceMember(Fault):
    """An empty node replaces the oldest member, so three rounds leave none of the first nodes."""

    def inject(self):
        site, cluster = self.site, self.cluster
        old, new = site.members[0], (site.members[-1] + 1) % MEMBERS_MAX
        members.joiner(cluster, new, site.node_keys).start()
        site.ctl("member", "replace", old, "--with", new, "--wait-s", PATIENCE_S)
        site.members = site.members[1:] + [new]
        assert members.roles(cluster) == dict.fromkeys(site.members, "voter")
        assert cluster.nodes[old].popen.wait(PATIENCE_S) == 0, cluster.nodes[old].tail()
        # Running gateways and readers must follow by themselves. These addresses are for their next start.
        urls = ",".join(f"/ip4/{cluster.node_addresses[index]}/udp/{c.PORT}" for index in site.members)
        for gateway in cluster.gateways:
            rolling.reconfigure(gateway, keys={"node-urls": urls})
        for reader in site.readers:
            reader.admins = [cluster.admin(index) for index in site.members]
            rolling.reconfigure(reader.process, keys={"admin": ",".join(reader.admins)})


# In this order, KillReader makes the reader repeat the deployment that Feed starts before the second fault.
ALL = (RestartReader, KillLeader, KillReader, ReplaceMember, KillGateways, KillFollower, KillAllNodes, EtcdOutage, RollingRestart,
       KillWorkers, DamageDisk, CutLeader)
