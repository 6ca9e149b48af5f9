"""maroonctl --partitions, on two partitions with different CAs: wrong lists, a refused plan, a partial failure and its rerun."""
import json
import re
import shutil
import time

from lib import cluster as c
from lib import apps, local, maroonctl, scenario
from lib.identities import Identities
from lib.process import wait_until
from lib.solo import Solo

CONFIG = "message Config { option (maroon.config) = true; optional uint32 fee = 1; }\n"
UNIQUE = ('key: "name"', 'key: "name" index {name: "by_value" fields: ["value"] unique: true}')


class Partition:
    def __init__(self, cluster, number):
        name = f"p{number}"
        identities = Identities(c.absolute(c.CTL), cluster.workdir / f"certs-{name}", name)
        self.solo = Solo(cluster, local.free_port(), "--cluster", name, "--partition", number, "--identity-file", identities.node,
                         gateway_flags=("--identity-file", identities.gateway), secure=False, folder=name)
        self.file = cluster.workdir / f"{name}.conf"
        self.file.write_text(f"admin = {self.solo.admin}\nidentity-file = {identities.admin}\n")
        # A new node is ready before it has reached its level, and refuses `set partitions` until then.
        wait_until(lambda: json.loads(self.ctl("settings", "--json"))[0]["level"] == c.LEVEL, 60, f"{name} is at the newest level")

    def ctl(self, *words):
        return maroonctl.run(*words, "--config", self.file).stdout

    def active(self):
        """Returns the start of the active version's hash, and its number."""
        found = [(v["code"][:12], int(v["version"])) for v in json.loads(self.ctl("app", "versions", "--json")) if v["status"] == "active"]
        return found[0] if found else None

    def add(self, name):
        assert self.solo.call("counter.v1.Counter", "Add", {"name": name, "value": 1}).status == 200


def project(cluster, name, old="", new=""):
    folder = shutil.copytree(c.ROOT / "examples/counter", cluster.workdir / name / "counter")
    schema = folder / "counter.proto"
    schema.write_text(schema.read_text().replace(old, new) + CONFIG)
    return folder


def run(partitions, *words, status=0):
    """The files take precedence over the environment."""
    return maroonctl.output(*words, "--partitions", ",".join(str(partition.file) for partition in partitions), status=status,
                            environment={"MAROON_ADMIN": partitions[0].solo.admin})


def table(output):
    return re.findall(r"^(\d+) +(\S+) +(done|not done)\s*$", output, re.M)


def wrong_lists(cluster, both, module):
    first, second = both
    deploy = ("app", "deploy", module, "--yes")
    assert "partition 0 is missing" in run([second], *deploy, status=1)
    assert "are both partition 1" in run([first, second, second], *deploy, status=1)
    assert "partition 2 is missing" in run(both, "set", "partitions", 3, status=1)
    assert "cannot call partition 1" in run(both, "app", "versions")
    assert run(both, "set", "partitions", 2).count("partitions is 2 now") == 2
    assert "partition 1 is missing" in run([first], *deploy, status=1)
    assert "not supported" in run(both, "member", "remove", 0, status=2)
    assert "not both" in run(both, *deploy, "--admin", first.solo.admin, status=2)
    empty = cluster.workdir / "empty.conf"
    empty.write_text("log-level = info\n")
    assert "must set `admin`" in maroonctl.output(*deploy, "--partitions", f"{first.file},{empty}", status=2)
    second.solo.node.kill()
    assert "p1.conf: no node responds" in run(both, *deploy, status=1)
    output = run(both[::-1], "app", "versions", status=1)
    assert "p1.conf: no node responds" in output and "== partition 0" in output and "changed" not in output, output
    second.solo.node.start()
    second.solo.wait_ready()
    assert "needs confirmation" in run(both, "app", "deploy", module, status=1)
    assert not first.active() and not second.active()


def refused_plan(cluster, both, module):
    """Only the last partition objects, and the first is not changed either."""
    first, second = both
    second.ctl("app", "deploy", apps.build(project(cluster, "other", "package counter.v1", "package acme.counter.v1")), "--yes")
    output = run(both, "app", "deploy", module, "--yes", status=1)
    assert "--allow package" in output and table(output) == [("0", "-", "not done"), ("1", second.active()[0], "not done")], output
    assert not first.active()
    assert "active in 2 of 2 partitions" in run(both, "app", "deploy", module, "--yes", "--allow", "package")


def partial_failure(cluster, both):
    """Duplicates in a new unique index show only at the switch."""
    first, second = both
    old, _ = first.active()
    second.add("ann")
    second.add("bob")
    deploy = ("app", "deploy", project(cluster, "unique", *UNIQUE), "--yes")
    output = run(both[::-1], *deploy, status=1)
    new, version = first.active()
    assert new != old and table(output) == [("0", new, "done"), ("1", old, "not done")] and "in 1 of 2 partitions" in output, output
    second.add("bob")
    output = run(both, *deploy)
    assert table(output) == [("0", new, "done"), ("1", new, "done")] and output.count(" over counter ") == 1, output
    assert first.active() == (new, version) and second.active()[0] == new
    run(both, "app", "activate", "counter", old[:6], "--yes")
    assert first.active()[0] == second.active()[0] == old


def replays(cluster, both):
    """An idle partition is no obstacle, unless all are idle."""
    folder = project(cluster, "doubling")
    source = folder / "counter.c"
    source.write_text(source.read_text().replace("request->value", "2 * request->value"))
    since = int(time.time()) + 1  # after the earlier calls
    deploy = ("app", "deploy", apps.build(folder), "--replay", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(since)), "--yes")
    wait_until(lambda: time.time() > since, 60, "the window has begun")
    old = both[0].active()
    assert "nothing to compare" in run(both, *deploy, status=2)
    both[1].add("cy")
    assert "1 call replayed, 1 differ" in run(both, *deploy, status=1)
    assert both[0].active() == old
    assert "active in 2 of 2 partitions" in run(both, *deploy, "--ignore", "Counter/Add")


def other_commands(both):
    run(both, "app", "config", "set", "counter", "fee=30")
    for partition in both:
        assert json.loads(partition.ctl("app", "config", "show", "counter")) == {"fee": 30}
    assert "stopped at partition 0" in run(both, "app", "config", "set", "counter", "fare=1", status=1)
    both[1].ctl("set", "idempotency-span-s", 600)
    assert "600 in partition 1" in run(both, "app", "versions")
    run(both, "set", "idempotency-span-s", 600)
    assert "warning" not in run(both, "app", "prune", "counter", "--yes")


def deploy_partitions(cluster):
    both = [Partition(cluster, number) for number in range(2)]
    module = apps.build(project(cluster, "plain"))
    wrong_lists(cluster, both, module)
    refused_plan(cluster, both, module)
    partial_failure(cluster, both)
    replays(cluster, both)
    other_commands(both)


if __name__ == "__main__":
    scenario.application(deploy_partitions, root=False, secure=False)
