"""A crowd of durable calls that is due at once, and how long ordinary calls take beside it: three nodes, over HTTP."""
import json
import time

import apps
import bench
import cluster
from lib import http
from lib.process import wait_until

AT_ONCE = 250  # calls that one transaction begins
STATE_BYTES = 1 << 30
PATH = "/bank.v1.Bank/Deposit"
BODY = '{"account":"1","amount":"1"}'


def waiting(running: cluster.Bench) -> int:
    return int(http.metrics(f"{running.node_addresses[0]}:9100")["maroon_durable_calls"])


def measure(crowd: int) -> dict[str, float]:
    """Latencies of ordinary calls in ns, one at a time: alone, and from the moment on when all of the crowd is due."""
    with cluster.Bench() as running:
        running.start_network()
        steps = apps.build("perf/durable/steps", running.workdir, ".wasm")
        running.start_rest(nodes=3, gateways=1, node_keys={"durability": "memory", "state-bytes": STATE_BYTES})
        running.deploy(steps)
        gateway = running.gateway_addresses[0]
        address, port = gateway.rsplit(":", 1)

        def calls(seconds: int) -> dict[str, float]:
            latency: dict[str, float] = bench.probe(bench.PROBE, "http", address=address, port=port, path=PATH, body=BODY, flight=1,
                                                    warm_up=0, seconds=seconds)["latency"]
            return latency

        due_us = int(time.time() * 1e6) + 10_000_000 + crowd * 40
        begun = time.monotonic()
        for _ in range(0, crowd, AT_ONCE):
            answer = http.call(gateway, "steps.v1.Steps", "Gather", {"count": AT_ONCE, "dueUs": str(due_us)})
            assert answer.status == 200, answer
        gathered_s = time.monotonic() - begun
        alone = calls(2)
        assert waiting(running) >= crowd, "all of them wait"
        time.sleep(max(0.0, due_us / 1e6 - time.time()))
        at = time.monotonic()
        beside = calls(4)
        wait_until(lambda: waiting(running) == 0, 600, "the crowd has gone on", alive=running.nodes)
        return {"crowd": crowd, "gathered_s": gathered_s, "took_s": time.monotonic() - at, "alone_p50": alone["p50"],
                "alone_max": alone["max"], "p50": beside["p50"], "p99": beside["p99"], "max": beside["max"]}


if __name__ == "__main__":
    import sys
    print(json.dumps(measure(int(sys.argv[1]))))
