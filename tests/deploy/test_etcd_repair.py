"""maroonctl install repairs, replaces and rebuilds real etcd members: test_etcd_repair.py [CASE...]
Each host is a pair of network and mount namespaces, whose systemctl runs only etcd. No real node runs."""
import base64
import json
import os
import shutil
import subprocess
import sys
import time

import fake

sys.path.insert(0, str(fake.ROOT / "tests/cluster"))
from lib.process import wait_until  # noqa: E402

PATIENCE_S = 180
PREFIX = "/maroon/main/"
SYSTEMCTL = """#!/bin/sh
case "$*" in
is-active*) exit 3 ;;
"stop maroon-etcd.service" | "restart maroon-etcd.service")
    [ ! -e /var/lib/pid ] || kill -9 "$(cat /var/lib/pid)" 2>/dev/null
    rm -f /var/lib/pid
    flock /var/lib/lock true
    [ "$1" = restart ] || exit 0 ;;
*maroon.target) [ ! -e /var/lib/pid ] || exit 0 ;;
*) exit 0 ;;
esac
set -a; . /etc/maroon/etcd.env; . /etc/maroon/etcd-members.env
install -d -m 700 -o etcd -g etcd /var/lib/maroon-etcd
flock -F /var/lib/lock setpriv --reuid=etcd --regid=etcd --clear-groups etcd --data-dir /var/lib/maroon-etcd >>/var/lib/log 2>&1 &
echo $! >/var/lib/pid
"""
BOOT = """mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc
mount --bind lib /var/lib
grep -q ^maroon: /etc/passwd || { echo maroon:x:64999:64999::/:/bin/false >>/etc/passwd; echo maroon:x:64999: >>/etc/group; }
echo booted
exec sleep infinity
"""


def encode(text):
    return base64.b64encode(text.encode()).decode()


class Host:
    def __init__(self, tree, number):
        self.tree, self.address, self.link = tree, f"10.0.0.{number}", f"host{number}"
        self.disk = tree.path / self.link
        self.data = self.disk / "lib/maroon-etcd/member"
        for name in ("etc", "etc/maroon", "work", "lib"):
            (self.disk / name).mkdir(parents=True)
        os.setxattr(self.disk / "etc/maroon", "trusted.overlay.opaque", b"y")  # this machine may have the package
        self.process = subprocess.Popen(["unshare", "-mn", "sh", "-ec", BOOT], cwd=self.disk, stdout=subprocess.PIPE)
        assert self.process.stdout.readline()
        fake.run(["ip", "link", "add", self.link, "up", "master", "bridge", "type", "veth", "peer", "eth0", "netns", self.process.pid])
        self.check("sh", "-ec", f"ip address add {self.address}/24 dev eth0; ip link set eth0 up; ip link set lo up")

    def start(self, *command):
        return subprocess.Popen(["nsenter", "-t", str(self.process.pid), "-m", "-n", *map(str, command)], text=True,
                                env={"PATH": f"{self.tree.path}/bin:{fake.BUILD}:{os.environ['PATH']}"},
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def check(self, *command):
        process = self.start(*command)
        output = process.communicate()[0]
        assert process.returncode == 0, (command, output)

    def start_install(self, *flags, directory="prod"):
        return self.start("maroonctl", "install", self.tree.path / directory / f"{self.address}.bundle", "--wait-s", "0", *flags)

    def install(self, *flags, directory="prod"):
        """Returns the errors, other than that no node runs."""
        output = self.start_install(*flags, directory=directory).communicate()[0]
        print(f"install {self.address} {' '.join(flags)}\n{output}", flush=True)
        return "\n".join(line for line in output.splitlines() if line.startswith("maroonctl:") and "node is not ready" not in line)

    def stop(self):
        self.check("systemctl", "stop", "maroon-etcd.service")

    def call(self, method, **request):
        """Returns the response, or None."""
        process = self.start("curl", "-fsm", "10", "--cacert", "/etc/maroon/etcd-ca.crt", "--cert", "/etc/maroon/etcd-client.pem",
                             f"https://{self.address}:2479/v3/{method}", "-d", json.dumps(request))
        output = process.communicate()[0]
        return json.loads(output) if process.returncode == 0 else None

    def ask(self, method, **request):
        return wait_until(lambda: self.call(method, **request), PATIENCE_S, f"{self.address} responds to {method}", interval=0.3)

    def put(self, key, value="1", **more):
        return self.ask("kv/put", key=encode(PREFIX + key), value=encode(value), **more)

    def content(self):
        page = self.ask("kv/range", key="AA==", range_end="AA==")
        return page["header"]["revision"], page.get("kvs", [])

    def members(self):
        """Returns whether each member votes, by the number of its host."""
        return {int(member["peerURLs"][0].removesuffix(":2480").rsplit(".")[-1]): not member.get("isLearner")
                for member in self.ask("cluster/member/list")["members"]}


def init(tree, *numbers):
    fake.run([fake.BUILD / "maroonctl", "init", "prod", "--hosts", ",".join(f"10.0.0.{number}" for number in numbers)], cwd=tree.path)


def install(*hosts):
    for host in hosts:
        assert not (errors := host.install()), errors


def create(tree, count):
    """Returns the hosts, of which the first three form a cluster."""
    tree.write("bin/systemctl", SYSTEMCTL).chmod(0o755)
    hosts = [Host(tree, number) for number in range(1, count + 1)]
    init(tree, 1, 2, 3)
    install(*hosts[:3])
    for host in hosts[:3]:
        host.content()
    return hosts


def lose_power_after_a_write(first, *others):
    """The write is in the first member's database, but its log does not say that it was committed."""
    revision = int(first.put("last-write")["header"]["revision"])
    wait_until(lambda: b"last-write" in (first.data / "snap/db").read_bytes(), PATIENCE_S, "etcd stores the write")
    time.sleep(1)  # for the sync of the database
    for host in (first, *others):
        host.stop()
    for host in others:
        shutil.rmtree(host.data)
    return revision


def rebuild_copies_the_keys(tree):
    first, *others = create(tree, 3)
    values = {f"history/{number:03}": str(number) for number in range(250)} | {"latest": "x" * 70000}
    for start in range(0, len(values), 100):
        first.ask("kv/txn", success=[{"request_put": {"key": encode(PREFIX + key), "value": encode(value)}}
                                     for key, value in list(values.items())[start:start + 100]])
    first.put("term_base", '{"termBase":"1000"}')
    first.put("leader", lease=first.ask("lease/grant", TTL=3600)["ID"])
    revision = lose_power_after_a_write(first, *others)
    assert "no node is running" in others[0].install("--rebuild-etcd")

    interrupted = first.start_install("--rebuild-etcd")
    wait_until((first.data.parent / "rebuild.log").exists, PATIENCE_S, "the copy starts")
    interrupted.kill()
    interrupted.communicate()
    assert not first.install("--rebuild-etcd")
    install(*others)

    assert first.members() == {1: True, 2: True, 3: True}
    assert all(host.content() == first.content() for host in others)
    found = {base64.b64decode(entry["key"]).decode().removeprefix(PREFIX): base64.b64decode(entry["value"]).decode()
             for entry in first.content()[1]}
    assert int(json.loads(found.pop("term_base"))["termBase"]) >= 1000 + revision, "terms must not repeat"
    assert found == values | {"last-write": "1"}, set(found) ^ set(values)


def rebuild_beside_a_running_node_starts_empty(tree):
    first, second, third = hosts = create(tree, 3)
    first.put("old")
    for host in hosts:
        host.stop()
    node = first.start(sys.executable, "-u", "-m", "http.server", "-b", first.address, "-d",
                       tree.write("node/healthz", '{"status":"ok"}').parent, 9100)
    assert node.stdout.readline()
    assert not first.install("--rebuild-etcd")

    for host in (second, third):  # the old members regain a quorum of their own
        host.check("systemctl", "restart", "maroon-etcd.service")
    assert second.content()[1]
    first.ask("cluster/member/add", peerURLs=[f"https://{third.address}:2480"], isLearner=True)  # etcd admits only one learner
    install(second, third)
    assert first.members() == {1: True, 2: True, 3: True}
    assert not any(host.content()[1] for host in hosts)


def members_that_differ_are_reported(tree):
    first, second, third = create(tree, 3)
    first.put("value", "original-value")
    third.content()
    third.check("sh", "-c", "kill $(cat /var/lib/pid); flock /var/lib/lock true")
    database = third.data / "snap/db"
    assert b"original-value" in database.read_bytes()
    database.write_bytes(database.read_bytes().replace(b"original-value", b"modified-value"))
    assert "10.0.0.3 and 10.0.0.1 hold different data" in third.install()

    for host in (first, second, third):
        host.stop()
    assert not first.install("--rebuild-etcd")
    install(second, third)
    assert first.content() == second.content() == third.content()


def failed_replacements_do_not_block_the_next(tree):
    first, second, third, fourth, fifth = create(tree, 5)
    shutil.copytree(tree.path / "prod", tree.path / "outdated")
    third.stop()
    init(tree, 1, 2, 4)
    fourth.check("ip", "rule", "add", "dport", "2480", "prohibit")
    failing = fourth.start_install()
    wait_until(lambda: 4 in first.members(), PATIENCE_S, "the replacement is added", interval=0.3)
    failing.kill()
    failing.communicate()
    fourth.stop()
    assert first.members() == {1: True, 2: True, 4: False}, "a member that never starts must not count toward the quorum"

    init(tree, 1, 2, 5)
    install(fifth)
    assert first.members() == {1: True, 2: True, 5: True}
    first.install(directory="outdated")
    assert first.members() == {1: True, 2: True, 5: True}, "an outdated bundle must not remove a member that serves"

    first.ask("cluster/member/add", peerURLs=["https://10.0.0.4:2480"])  # a voter that never starts
    install(first)
    assert first.members() == {1: True, 2: True, 5: True}
    second.stop()
    fifth.put("after-a-loss")


CASES = {case.__name__: case for case in (rebuild_copies_the_keys, rebuild_beside_a_running_node_starts_empty,
                                          members_that_differ_are_reported, failed_replacements_do_not_block_the_next)}
if os.geteuid() != 0 or not shutil.which("etcd") or subprocess.run(["unshare", "-mn", "true"]).returncode != 0:
    print("skipped: needs root and etcd")
    sys.exit(77)
if os.getpid() != 1:  # everything that a case starts ends with its namespaces
    for name in sys.argv[1:] or CASES:
        subprocess.run(["setpriv", "--pdeathsig", "KILL", "unshare", "-mnpf", "--mount-proc", "--kill-child", sys.executable, __file__,
                        name], check=True)
else:
    fake.run(["ip", "link", "add", "bridge", "up", "type", "bridge"])
    with fake.Tree() as directory:
        try:
            CASES[sys.argv[1]](directory)
        except BaseException:
            for log in directory.path.glob("host*/lib/**/*log"):
                print(f"--- {log}", *log.read_text().splitlines()[-10:], sep="\n")
            raise
    print(f"ok {sys.argv[1]}")
