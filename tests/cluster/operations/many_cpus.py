"""Node and gateway on a machine that looks as if it had 1,024 CPUs on 8 NUMA nodes, and on one CPU, where a config that wants more is
told so."""
import os
import re

from lib import cluster as c
from lib import http, local, network, scenario
from lib.process import Process, wait_until

CPUS, NUMA_NODES = 1024, 8
SYSTEM = "/sys/devices/system"
ON_IT = f"""mount --bind "$1/cpu" {SYSTEM}/cpu && mount --bind "$1/node" {SYSTEM}/node && shift && LD_PRELOAD=$1 && export LD_PRELOAD &&
shift && exec "$@" """


def make_machine(path):
    """What of /sys tells how many CPUs there are, and where."""
    for cpu in range(CPUS):
        topology = path / f"cpu/cpu{cpu}/topology"
        topology.mkdir(parents=True)
        (topology / "core_id").write_text(f"{cpu}\n")
        (path / f"node/node{cpu * NUMA_NODES // CPUS}/cpu{cpu}").mkdir(parents=True)
    for name in ("online", "possible", "present"):
        (path / "cpu" / name).write_text(f"0-{CPUS - 1}\n")


def answer(cluster, on, node, gateway):
    """Both run behind the command `on`. Returns what the node logged, and the gateway."""
    port, processes = local.free_port(), []
    url = f"/ip4/127.0.0.1/udp/{port}"
    for name, program, http_port, arguments in (
            ("node", c.NODE, port + 1, ["--nodes", url, "--admin", f"127.0.0.1:{port + 1}", *node]),
            ("gateway", c.GATEWAY, port, ["--node-urls", url, "--http-port", port, *gateway])):
        process = Process(f"{name}-{len(cluster.others)}", [*on, c.absolute(program), *arguments], cluster.workdir)
        cluster.others.append(process)
        processes.append(process.start())
        wait_until(lambda at=http_port: http.request(f"127.0.0.1:{at}", "/readyz").status == 200, 60, f"the {name} is ready",
                   alive=[process])
    assert http.call(f"127.0.0.1:{port}", c.BANK, "Deposit", {"account": "1", "amount": "100"}).json() == {"balance": "100"}
    for process in reversed(processes):
        assert process.stop() == 0, process.tail()
    return [process.tail() for process in processes]


def many_cpus(cluster):
    network.enter_own()
    machine = cluster.workdir / "machine"
    make_machine(machine)
    affinity = c.absolute(c.BUILD / "tests/cluster/cluster-many-cpus.so")
    answer(cluster, ["unshare", "--mount", "sh", "-c", ON_IT, "sh", machine, affinity], [], [])
    one = min(os.sched_getaffinity(0))
    node, gateway = answer(cluster, ["taskset", "--cpu-list", str(one)],
                           ["--poll", "busy", "--lcore-execute", "1", "--cpus", f"{one},1000"], ["--cpus", "1000"])
    assert "2 busy threads share 1 CPUs" in node and re.findall("not_pinned cpu=(.*?) ", node) == ["1000"], node
    assert "not_pinned cpu=1000 " in gateway, gateway


if __name__ == "__main__":
    scenario.main(many_cpus, programs=(c.NODE, c.GATEWAY))
