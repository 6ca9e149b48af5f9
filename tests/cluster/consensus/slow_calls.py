"""During a call that outlasts the election timeout, other threads keep a node in its role, healthy and ready. --wasm runs WebAssembly with
tcc up to its work limit, instead of native code, and --af-packet uses that fabric without a disk. Other arguments are keys of the nodes.

A busy machine also causes resends and repeated reads, so tests/unit/stages/test_slow_calls.c counts those in virtual time."""
import concurrent.futures
import sys
import time

from lib import cluster as c
from lib import apps, http, scenario
from lib.process import wait_until
from lib.reads import is_read

SERVICE = "slow.v1.Slow"
WASM = "--wasm" in sys.argv
NODES = range(3)


def call(cluster, method, message):
    return http.call(cluster.gateway_addresses[0], SERVICE, method, message, 120)


def long_call(cluster, method, ms):
    answer = call(cluster, method, {"ms": ms})
    assert "exceeds a limit" in answer.json()["message"] if WASM else answer.status == 200, answer
    return answer


def stays_healthy(cluster, method, beside):
    """Clients call the method `beside` throughout."""
    def keep_calling():
        while not slow.done():
            call(cluster, beside, {}).expect(200)
            time.sleep(0.01)

    term = cluster.status(cluster.leader())["term"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        slow = pool.submit(long_call, cluster, method, 3000)
        others = pool.submit(keep_calling)
        while concurrent.futures.wait([slow], 0.1).not_done:
            for address in cluster.admin_addresses() + cluster.gateway_addresses:
                for path in ("/healthz", "/readyz"):
                    http.request(address, path).expect(200)
    slow.result()
    others.result()
    assert cluster.status(cluster.leader())["term"] == term, f"{method} has caused an election"


def dead_node(cluster):
    """Its reads move to the others."""
    victim = (cluster.leader() + 1) % 3
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        futures = [pool.submit(long_call, cluster, "Read", 500) for _ in range(3)]
        time.sleep(0.2)
        cluster.nodes[victim].kill()
        for future in futures:
            future.result()


def run(cluster):
    folder = cluster.copy_application(c.ROOT / "tests/cluster/apps/slow")
    if WASM:
        schema, longest = folder / "slow.proto", "Longest(Duration) returns (Duration)"
        schema.write_text(schema.read_text().replace(f"{longest};", f"{longest} {{ option (maroon.work) = 1000000000; }}"))
    else:  # only the key `applications` loads native code
        apps.drop_semantics(folder)
    cluster.ctl("app", "build", folder, admin=False)
    keys = c.CALM | dict(word.split("=") for word in sys.argv[1:] if "=" in word)
    if WASM:
        cluster.compilers = dict.fromkeys(NODES, "tcc")
        cluster.start(etcd=1, node_keys=keys)
        cluster.deploy(folder / "slow.wasm")
    else:
        cluster.start(etcd=1, node_keys={**keys, "applications": folder / "slow.so"})
    wait_until(lambda: is_read(answer := call(cluster, "Quick", {})) and answer.status == 200, 60, "nodes serve reads")
    stays_healthy(cluster, "Longest", beside="Quick")
    stays_healthy(cluster, "Read", beside="Write")
    cluster.wait_equal()
    assert not any(cluster.status(index)["alarms"] for index in NODES), cluster.status(0)["alarms"]
    dead_node(cluster)


scenario.main(run, (c.NODE, c.GATEWAY, c.CTL), production="--af-packet" not in sys.argv)
