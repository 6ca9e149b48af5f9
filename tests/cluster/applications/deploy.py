"""Applications come, change and go back in a cluster that works. No request fails, also when the leader is killed in the middle of an
upload; nodes that start again, or begin with an empty disk, have the code as well.

    deploy.py [--versions N]"""
import argparse
import json
import pathlib
import random
import shutil
import subprocess
import threading

from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--versions", type=int, default=3, help="in a row, at the end")
arguments = parser.parse_args()

COUNTER = "counter.v1.Counter"
LARGE_BYTES = 400000  # an upload of a second


class Author:
    """examples/counter in many versions."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.folder = cluster.workdir / "counter"
        shutil.copytree(c.ROOT / "examples/counter", self.folder)
        self.first = {path.name: path.read_text() for path in self.folder.iterdir()}

    def write(self, proto=(), code=()):
        """The first version with these pieces of text replaced."""
        for name, pairs in (("counter.proto", proto), ("counter.c", code)):
            text = self.first[name]
            for old, new in pairs:
                assert old in text, (old, text)
                text = text.replace(old, new)
            (self.folder / name).write_text(text)

    def command(self, *words):
        nodes = ", ".join(f"http://{self.cluster.admin(index)}/" for index in range(3))  # as people copy them
        return [c.absolute(c.CTL), "app", *words, "--admin", nodes]

    def run(self, *words, status=0):
        said = subprocess.run(self.command(*words), capture_output=True, text=True, timeout=120, check=False)
        print(f"app {words[0]}: {said.stdout}{said.stderr}".strip(), flush=True)
        assert said.returncode == status, said
        return said.stdout + said.stderr

    def deploy(self, **options):
        return self.run("deploy", str(self.folder), "--yes", **options)

    def versions(self):
        return json.loads(self.run("versions", "--json"))

    def active(self):
        return next(version["code"] for version in self.versions() if version["status"] == "active")


class Caller(threading.Thread):
    """Adds to one number until it is ended; each call must succeed."""

    def __init__(self, address):
        super().__init__()
        self.address, self.count, self.failed, self.ended = address, 0, [], False

    def run(self):
        while not self.ended and not self.failed:
            answer = http.call(self.address, COUNTER, "Add", {"name": "calls", "value": "1"}, timeout=30)
            self.count += 1
            if answer.status != 200 or int(answer.json()["value"]) != self.count:
                self.failed.append((self.count, answer))

    def end(self):
        self.ended = True
        self.join()
        assert not self.failed and self.count > 0, self.failed
        print(f"{self.count} calls of the counter", flush=True)


def add(cluster, name, value):
    return http.call(cluster.gateway_addresses[0], COUNTER, "Add", {"name": name, "value": str(value)}).expect(200).json()


def changes(cluster, author):
    """A field comes, goes, and is there again; an index that rows contradict is refused."""
    first = author.active()
    field = ("uint64 value = 2;", "uint64 value = 2;\n  uint64 changes = 3;")
    counted = ("counter_number_save(response);", "response->changes++;\n    counter_number_save(response);")
    author.write(proto=[field], code=[counted])
    assert "+ changes" in author.deploy()
    assert add(cluster, "a", 1)["value"] == "6"
    wait_until(lambda: "changes" in add(cluster, "a", 0), 60, "the gateway knows the field")
    changed = int(add(cluster, "a", 0)["changes"])
    second = author.active()
    author.run("activate", "counter", first[:12], "--yes")
    assert add(cluster, "a", 1)["value"] == "7"
    answer = http.request(cluster.admin(cluster.leader()), f"/v1/applications/activate?code={second}&replaces={first}&nonce=7", "POST")
    assert answer.status == 503 and "prepare" in answer.json()["message"], answer  # all would wait for the leader
    author.run("activate", "counter", second[:12], "--yes", "--allow", "stored-values")
    assert add(cluster, "a", 0)["value"] == "7"
    wait_until(lambda: "changes" in add(cluster, "a", 0), 60, "the gateway knows the field again")
    assert int(add(cluster, "a", 0)["changes"]) > changed  # what the first version did not know is still there

    add(cluster, "b", 7)
    unique = ('{key: "name"}', '{key: "name" index {name: "by_value" fields: "value" unique: true}}')
    author.write(proto=[field, unique], code=[counted])
    assert "by_value" in author.deploy(status=1)
    assert author.active() == second and add(cluster, "b", 0)["value"] == "7"


def leader_dies(cluster, author):
    """In the middle of an upload. The command goes on with the next leader."""
    table = random.Random(7).randbytes(LARGE_BYTES // 2).hex()
    author.write(code=[("enum mrn_code counter_add", f'static const char large[] = "{table}";\n\nenum mrn_code counter_add'),
                       ("counter_number_save(response);", "if (request->value == 12345)\n"
                                                          "        response->value += (uint64_t)large[response->value % sizeof large];\n"
                                                          "    counter_number_save(response);")])
    maroonctl.run("app", "build", author.folder)
    with subprocess.Popen(author.command("deploy", str(author.folder), "--yes"), text=True, stdout=subprocess.PIPE) as command:
        leader = cluster.leader()

        def coming():
            listed = http.request(cluster.admin(leader), "/v1/applications").json()["applications"]
            return any(version["status"] == "coming" and version["receivedBytes"] != "0" for version in listed)
        wait_until(coming, 60, "the upload has begun")
        cluster.nodes[leader].kill()
        output, _ = command.communicate(timeout=120)
    print(output, flush=True)
    assert command.returncode == 0 and "is served by 2 of 2 nodes" in output, output
    cluster.nodes[leader].start()
    cluster.wait_executed(leader)


def joins(cluster, author):
    """One node starts again, another one has lost its disk: both get the code and run it."""
    victims = [index for index in range(3) if index != cluster.leader()]
    cluster.restart(victims[0])
    cluster.nodes[victims[1]].kill()
    shutil.rmtree(pathlib.Path(cluster.workdir, f"n{victims[1]}.data"))
    cluster.nodes[victims[1]].start()
    cluster.wait_executed(victims[1])
    active = author.active()

    def ready():
        listed = [http.request(cluster.admin(index), "/v1/applications").json()["applications"] for index in range(3)]
        return all(any(version["code"] == active and version["ready"] for version in node) for node in listed)
    wait_until(ready, 60, "all nodes have the machine code")


def deploy(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
    load = cluster.start_load(0, count=0, seconds=3600, timeout=3600, connections=8)
    author = Author(cluster)
    author.deploy()
    wait_until(lambda: http.call(cluster.gateway_addresses[0], COUNTER, "Add", {"name": "a", "value": "0"}).status == 200, 60,
               "the gateway knows the service")
    assert add(cluster, "a", 5) == {"name": "a", "value": "5"}
    caller = Caller(cluster.gateway_addresses[0])
    caller.start()
    changes(cluster, author)
    leader_dies(cluster, author)
    joins(cluster, author)
    for number in range(arguments.versions):
        author.write(code=[("the number would overflow", f"version {number}: the number would overflow")])
        author.deploy()
    caller.end()
    result = load.end()
    assert result["ok"] > 0 and cluster.total(0) == result["deposited"], result
    cluster.wait_equal()
    for index in range(3):
        status = cluster.status(index)
        assert status["role"] in ("leader", "follower") and not status["alarms"], status
    print(f"longest wait for an answer: {result['max_ms']:.0f} ms")


if __name__ == "__main__":
    scenario.application(deploy, programs=[c.LOAD])
