"""A cluster whose volumes are rolled back, for the scenarios of `maroonctl accept-loss`."""
import secrets
import shutil

from . import cluster as c
from . import http, maroonctl, members
from .local import free_port
from .process import wait_until
from .solo import Solo

MISSING = "a published epoch is missing"
DIVERGED = "the history has diverged"


class Site:
    """One node without etcd, or several with it. It runs the bank, and dumps when asked."""

    def __init__(self, cluster, nodes, gateway_keys=None):
        self.cluster, self.store = cluster, cluster.workdir / "store"
        self.store.mkdir()
        self.keys = keys = {"store-url": f"dir:{self.store}", "dump-interval-s": 0, "segment-bytes": 1 << 18, "applications": "bank"}
        if nodes == 1:
            solo = Solo(cluster, free_port(), *c.flags(keys), gateway_flags=c.flags(gateway_keys or {}))
            self.nodes, self.admins, self.dirs = [solo.node], [solo.admin], [solo.workdir / "data"]
            self.gateway, self.address = solo.gateway, solo.address
            del self.gateway.command[1:3]  # the pinned key range
            self.restart_gateway()
        else:
            cluster.start(nodes=nodes, etcd=1, node_keys={**c.CALM, **keys}, gateway_keys=gateway_keys)
            self.nodes, self.admins = cluster.nodes, cluster.admin_addresses()
            self.dirs = [cluster.workdir / f"n{index}.data" for index in range(nodes)]
            self.gateway, self.address = cluster.gateways[0], cluster.gateway_addresses[0]
        self.all = range(nodes)

    def add_member(self, voters):
        """Adds a node under the next index, and then makes these nodes the voters."""
        index = len(self.nodes)
        self.all = range(index + 1)
        members.change(self.cluster, list(self.all), list(range(index)))
        members.joiner(self.cluster, index, {**c.CALM, **self.keys}).start()
        self.admins.append(self.cluster.admin(index))
        self.dirs.append(self.cluster.workdir / f"n{index}.data")
        self.wait_ready(index)
        members.change(self.cluster, list(self.all), voters, force=True)

    def ctl(self, *words, status=0):
        return maroonctl.output(*words, admin=self.admins, status=status)

    def status(self, index=0):
        return http.request(self.admins[index], "/v1/status").json()

    def kill(self, *indexes):
        for index in indexes or self.all:
            self.nodes[index].kill()

    def start(self, *indexes):
        for index in indexes or self.all:
            self.nodes[index].start()

    def restart_gateway(self):
        """A running gateway also moves to a restored cluster, but only after 5 s."""
        self.gateway.kill()
        self.gateway.start()

    def wait_ready(self, *indexes):
        for index in indexes or self.all:
            c.wait_executed(self.nodes[index], self.admins[index], self.admins, 120)

    def wait_alarm(self, text, *indexes):
        indexes = indexes or self.all
        wait_until(lambda: any([text in "".join(self.status(index)["alarms"]) for index in indexes]), 120, f"the alarm: {text}",
                   alive=[self.nodes[index] for index in indexes])

    def call(self, service, method, message, **headers):
        return http.call_until(lambda answer: answer.status in (200, 202), self.address, service, method, message,
                               {"Idempotency-Key": secrets.token_hex(8), **headers}, seconds=120)

    def deposit(self, amount):
        """Returns the transaction's id."""
        return int(self.call(c.BANK, "Deposit", {"account": 1, "amount": amount}).headers["maroon-tx-id"])

    def total(self):
        self.deposit(1)
        return int(self.call(c.BANK, "Total", {}, **{"Maroon-Read": "latest"}).json()["total"]) - 1

    def save_volumes(self):
        """Leaves the nodes stopped."""
        self.kill()
        for data in self.dirs:
            shutil.rmtree(data.with_suffix(".old"), ignore_errors=True)
            shutil.copytree(data, data.with_suffix(".old"), symlinks=True)

    def roll_back(self, *indexes):
        """Leaves all nodes stopped."""
        self.kill()
        for index in indexes or self.all:
            shutil.rmtree(self.dirs[index])
            shutil.copytree(self.dirs[index].with_suffix(".old"), self.dirs[index], symlinks=True)

    def fall_behind_dump(self):
        """Rolls all volumes back to before a dump, and leaves the nodes stopped. Returns the dump's total."""
        self.save_volumes()
        self.start()
        self.restart_gateway()
        for _ in range(10):
            self.deposit(100)
        total = self.total() + 1
        self.ctl("dump", "now")
        self.roll_back()
        return total

    def accept(self, *flags, index=0):
        """Runs accept-loss, which must give the cluster a new id and keep the old data."""
        old_id = int(self.status(index)["clusterId"])
        print(self.ctl("accept-loss", "--yes", *flags), flush=True)
        assert int(self.status(index)["clusterId"]) != old_id
        assert (self.dirs[index] / f"abandoned-{old_id:x}/journal").is_dir() and not (self.dirs[index] / "restoring").exists()
        return old_id
