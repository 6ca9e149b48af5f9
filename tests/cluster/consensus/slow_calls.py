"""On default settings, a call that lasts many election timeouts causes no election, handover, resend or repeated read, and every node
stays ready. --wasm runs WebAssembly with tcc up to its work limit, instead of native code, and --af-packet uses that fabric without a
disk. Other arguments are keys of the nodes.

A busy machine also causes elections and timeouts, so each check passes on its first undisturbed attempt. A node that is silent during
a call fails all attempts."""
import concurrent.futures
import sys
import time

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until
from lib.reads import is_read, runs

SERVICE = "slow.v1.Slow"
WASM = "--wasm" in sys.argv
ATTEMPTS = 20
NODES = range(3)


def call(cluster, method, message):
    return http.call(cluster.gateway_addresses[0], SERVICE, method, message, 120)


def counters(cluster):
    gateway = http.metrics(cluster.gateway_addresses[0])
    return {"terms": max(cluster.status(index)["term"] for index in NODES),
            "handovers": sum(cluster.metric(index, "maroon_unfit_handovers_total") for index in NODES),
            "runs of Read": runs(cluster, "Read"), "runs of Quick": runs(cluster, "Quick"),
            "resends": gateway["maroon_resends_total"]}


def undisturbed(cluster, what, attempt, expected):
    """attempt(pool) returns its complaints, and must change the counters by `expected` and no more. None ignores a counter."""
    for number in range(ATTEMPTS):
        cluster.leader()
        before = counters(cluster)
        with concurrent.futures.ThreadPoolExecutor(400) as pool:
            complaints = attempt(pool)
        time.sleep(0.2)  # the gateway publishes its counters on a timer
        changes = {name: value - before[name] for name, value in counters(cluster).items()}
        complaints += [f"{change:g} {name}" for name, change in changes.items() if expected.get(name, 0) not in (None, change)]
        print(f"{what}, attempt {number + 1}: {sorted(set(complaints)) or 'undisturbed'}", flush=True)
        if not complaints:
            return
    raise AssertionError(what)


def long_call(cluster, method, ms):
    answer = call(cluster, method, {"ms": ms})
    assert "units of work" in answer.json()["message"] if WASM else answer.status == 200, answer
    return answer


def not_reads(futures):
    return ["a read became a transaction" for future in futures if not is_read(future.result())]


def watch_health(cluster, futures):
    """Until the calls have ended."""
    complaints = []
    while concurrent.futures.wait(futures, 0.1).not_done:
        for address in cluster.admin_addresses() + cluster.gateway_addresses:
            complaints += [f"{address}{path} failed" for path in ("/healthz", "/readyz") if http.request(address, path).status != 200]
    return complaints


def long_reads(cluster):
    """Two for each node, so that one of them is queued."""
    def attempt(pool):
        futures = [pool.submit(long_call, cluster, "Read", 100) for _ in range(6)]
        return not_reads(futures)
    undisturbed(cluster, "long reads", attempt, {"runs of Read": 6})


def long_transaction(cluster, method, ms, reads):
    """Reads queue behind it on all nodes. After a second, the nodes must also confirm again that their state is fresh."""
    def attempt(pool):
        committed = cluster.status(0)["commitSeq"]
        write = pool.submit(long_call, cluster, method, ms)
        wait_until(lambda: cluster.status(0)["commitSeq"] > committed, 60, "the transaction is committed")
        futures = [pool.submit(call, cluster, "Quick", {}) for _ in range(reads)]
        return watch_health(cluster, [write]) + not_reads(futures)
    undisturbed(cluster, f"the transaction {method}", attempt, {"runs of Quick": reads})


def long_read_under_load(cluster):
    """The leader executes nothing for over 2 s, and falls hundreds of epochs behind its idle followers. A follower returns the results."""
    def attempt(pool):
        leader = cluster.leader()
        while True:  # reads go to the nodes in turn
            ran = cluster.metric(leader, "maroon_reads_answered_total")
            call(cluster, "Quick", {})
            if cluster.metric(leader, "maroon_reads_answered_total") > ran:
                break
        for _ in range(2):
            call(cluster, "Quick", {})
        read = pool.submit(long_call, cluster, "Read", 3000)
        health, lag = pool.submit(watch_health, cluster, [read]), 0
        while not read.done():
            for _ in range(20):
                call(cluster, "Write", {}).expect(200)
            status = cluster.status(leader)
            lag = max(lag, status["commitSeq"] - status["execSeq"])
        return health.result() + not_reads([read]) + ([] if lag > 64 else [f"the leader lagged by only {lag} epochs"])
    undisturbed(cluster, "a long read on the leader", attempt, {"runs of Read": 1, "runs of Quick": None, "resends": None})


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
    if WASM:  # for its higher work limit; nodes load no native code of this ABI
        schema, longest = folder / "slow.proto", "Longest(Duration) returns (Duration)"
        schema.write_text(schema.read_text().replace(f"{longest};", f"{longest} {{ option (maroon.work) = 1000000000; }}")
                          + "option (maroon.abi) = 2;\n")
    cluster.ctl("app", "build", folder, admin=False)
    keys = dict(word.split("=") for word in sys.argv[1:] if "=" in word)
    if WASM:
        cluster.compilers = dict.fromkeys(NODES, "tcc")
        cluster.start(etcd=1, node_keys=keys)
        cluster.deploy(folder / "slow.wasm")
    else:
        cluster.start(etcd=1, node_keys={**keys, "applications": folder / "slow.so"})
    wait_until(lambda: is_read(answer := call(cluster, "Quick", {})) and answer.status == 200, 60, "nodes serve reads")
    long_reads(cluster)
    long_transaction(cluster, "Write", 200, 300)
    long_transaction(cluster, "Longest", 2500, 3)
    if not WASM:
        long_read_under_load(cluster)
    cluster.wait_equal()
    assert not any(cluster.status(index)["alarms"] for index in NODES), cluster.status(0)["alarms"]
    dead_node(cluster)


scenario.main(run, (c.NODE, c.GATEWAY, c.CTL), production="--af-packet" not in sys.argv)
