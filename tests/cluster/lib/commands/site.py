"""A secured cluster with its level, settings, members and restarts."""
import itertools
import json
import shutil
import types

from .. import cluster as c
from .. import http, maroonctl, members, released
from ..process import wait_until
from . import step

INDEXES = {0, 1, 2, 3}
SETTINGS = {"state-bytes": (64 << 20, 256 << 20), "results-kept": (1024, 65536), "idempotency-keys": (1000, 100000),
            "idempotency-bytes": (4 << 20, 64 << 20), "idempotency-span-s": (86400, 864000), "ranges-max": (64, 2048),
            "ranges-retired-max": (1024, 100000), "dump-keep": (5, 100), "max-work": (10**7, 10**9)}


class Site:
    def __init__(self, cluster, random, from_release=False):
        """With `from_release`, the previous release's nodes create the cluster, so that a step can raise the level."""
        self.cluster, self.random, self.store = cluster, random, f"dir:{cluster.workdir / 'store'}"
        self.keys = {**c.CALM, "store-url": self.store, "segment-bytes": "1M", "snapshot-bytes": "1M", "memory-budget": "256M",
                     "dump-interval-s": 0}
        self.model = types.SimpleNamespace(is_upgraded=not from_release, settings={"max-transaction-bytes": None})
        self.roles, self.revoked = dict.fromkeys(range(3), "voter"), set()  # a restore does not take these back
        self.turns = itertools.count()
        (cluster.workdir / "store").mkdir()

        self.first_level = released.LEVEL if from_release else c.LEVEL
        if from_release:
            cluster.node_programs = dict.fromkeys(self.roles, released.programs()[0])
        cluster.start(nodes=3, gateways=1, etcd=1, node_keys=self.keys, gateway_keys={"http-import": "on"})
        cluster.wait_level(0, self.first_level)
        self.gateway = cluster.gateway_addresses[0]
        if from_release:
            cluster.node_programs = {}
            for node in cluster.nodes:
                node.command[0] = str(c.absolute(c.NODE))
            cluster.restart()

    def ctl(self, *words, status=0):
        """Gives each command the address of the next member."""
        index = list(self.roles)[next(self.turns) % len(self.roles)]
        return maroonctl.run(*words, admin=self.cluster.admin(index), status=status)

    def query(self, statement):
        return [json.loads(line) for line in self.ctl("sql", "--format", "jsonl", statement).stdout.split("\n") if line]

    def call(self, service, method, message, key, headers=None):
        return http.call_until(http.has_result, self.gateway, service, method, message, {"Idempotency-Key": key, **(headers or {})})

    @step("upgrade")
    def upgrade(self):
        self.ctl("upgrade")
        self.model.is_upgraded = True

    @step("set", weight=4)
    def set(self):
        least = self.model.settings["max-transaction-bytes"] or 2 << 20  # it can only grow
        name, bounds = self.random.choice([*SETTINGS.items(), ("max-transaction-bytes", (least, least + 10000))])
        self.model.settings[name] = self.random.randint(*bounds)
        self.ctl("set", name, self.model.settings[name])

    @step("cert revoke")
    def revoke(self):
        name = f"clerk-{self.random.randrange(4)}"
        self.ctl("cert", "revoke", name)
        self.revoked.add(name)

    @step("clock confirm", "clock rewind")
    def correct_time(self):
        """maroonctl would send nothing, because the clocks are right."""
        for verb in ("confirm", "rewind"):
            path = f"/v1/clock/{verb}?nonce={self.random.randrange(1, 2**64)}"
            wait_until(lambda: http.request(self.cluster.admin(self.cluster.leader()), path, "POST").status == 202, 120, path)

    @step("accept-loss", "term-base", "task release", "etcd compact", "etcd forget")
    def recover_needlessly(self):
        self.ctl("accept-loss", "--yes", status=None)
        self.ctl("term-base", "--raise")
        self.ctl("task", "release", "--all", "--yes", status=None)
        etcd = ["--etcd-endpoints", self.cluster.etcd.endpoints]
        maroonctl.run("etcd", "compact", *etcd)
        maroonctl.run("etcd", "forget", *etcd, "--cluster", "tes", "--yes", status=None)  # a prefix of this cluster's name

    # ---- members ----

    def join(self):
        [index] = INDEXES - self.roles.keys()
        members.joiner(self.cluster, index, self.keys).start()
        return index

    @step("leader")
    def hand_over(self):
        self.ctl("leader", "--handover", "--wait-s", 120)

    @step("member add", "member promote", "member demote", "member remove", "member replace", weight=3)
    def change_members(self):
        """Keeps three voters, and at most one more member."""
        old = self.random.choice(list(self.roles))
        spare = [index for index, role in self.roles.items() if role != "voter"]
        if len(self.roles) == 3 and self.random.random() < 0.4:
            self.ctl("member", "replace", old, "--with", new := self.join(), "--force")
            self.roles[new] = self.roles.pop(old)
        elif len(self.roles) == 3:
            self.ctl("member", "add", new := self.join())
            self.roles[new] = "non-voter"
        elif self.random.random() < 0.4:
            self.ctl("member", "remove", old := (spare or [old])[0], "--force")
            del self.roles[old]
        else:
            self.ctl("member", "promote" if spare else "demote", old := (spare or [old])[0], "--force")
            self.roles[old] = "voter" if spare else "non-voter"
        if old not in self.roles:
            self.cluster.nodes[old].kill()

    # ---- restarts ----

    @step(weight=3)
    def restart(self):
        """A stopped node starts from its new snapshot, and a killed one replays its journal."""
        indexes = self.random.sample(list(self.roles), self.random.choice([1, 2, len(self.roles)]))
        for index in indexes:
            if self.random.random() < 0.5:
                self.cluster.nodes[index].stop(120)
        self.cluster.restart(*indexes)

    def restore(self):
        """Replaces the cluster by three nodes with the newest dump."""
        cluster, self.roles = self.cluster, dict.fromkeys(range(3), "voter")
        directories = [cluster.workdir / f"n{index}.data" for index in self.roles]
        for process in cluster.nodes + cluster.gateways:
            process.kill()
        for directory in directories:
            shutil.rmtree(directory)
        wait_until(lambda: not cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/test/leader").get("kvs"), 120, "the lease expires")
        maroonctl.run("restore", *directories, "--etcd-endpoints", cluster.etcd.endpoints, "--cluster", "test", "--replace", "--yes",
                      "--segment-bytes", "1M", "--store-url", self.store)

        self.store = self.keys["store-url"] = self.store + "+"
        (cluster.workdir / self.store.removeprefix("dir:")).mkdir()
        nodes = ",".join(f"/ip4/{address}/udp/{c.PORT}" for address in cluster.node_addresses[:3])
        cluster.nodes[:3] = [cluster._node(index, {**self.keys, "nodes": nodes}).start() for index in self.roles]
        cluster.gateways[0].start()
        self.wait_executed()

    def wait_executed(self):
        for index in self.roles:
            self.cluster.wait_executed(index)
        wait_until(lambda: http.request(self.gateway, "/readyz").status == 200, 120, "the gateway is ready", alive=self.cluster.gateways)

    def check(self):
        self.cluster.wait_equal(120, self.roles)
        assert members.roles(self.cluster) == self.roles
        assert self.cluster.status(min(self.roles))["level"] == (c.LEVEL if self.model.is_upgraded else self.first_level)
        assert set(self.ctl("cert", "revoked").stdout.split()) == self.revoked
        settings = http.request(self.cluster.admin(min(self.roles)), "/v1/settings").json()["settings"]
        shown = {line["name"]: int(line["value"]) for line in settings}
        assert all(value in (None, shown[name]) for name, value in self.model.settings.items()), (shown, self.model)
