"""The latency of a cheap method beside a backlog of expensive calls, through one gateway to one node on disk.

    python3 perf/backlog.py [--calls N] [--call-ms MS]"""
import argparse
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/cluster"))
from lib import cluster as c  # noqa: E402
from lib import apps, http, http2, local  # noqa: E402
from lib.solo import Solo  # noqa: E402

SERVICE = "shares.v1.Shares"
STREAMS = 250  # on one connection
PROBE_INTERVAL_S = 0.02
CALIBRATION_ROUNDS = 400000


def time_call(address: str, method: str, rounds: int = 0) -> float:
    began = time.monotonic()
    http.call(address, SERVICE, method, {"rounds": rounds}, 300).expect(200)
    return time.monotonic() - began


def calibrate(address: str, call_s: float) -> int:
    """Returns the rounds that take `call_s`."""
    idle, busy = (min(time_call(address, "Work", rounds) for _ in range(50)) for rounds in (0, CALIBRATION_ROUNDS))
    return round(CALIBRATION_ROUNDS * call_s / (busy - idle))


def flood(address: str, calls: int, rounds: int) -> float:
    """Sends all calls at once. Returns the time until the last response."""
    body = json.dumps({"rounds": rounds}).encode()
    requests = [http2.post(1 + 2 * i, f"/{SERVICE}/Work", body) for i in range(STREAMS)]
    counts = [min(STREAMS, calls - sent) for sent in range(0, calls, STREAMS)]
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(http2.Connection(address)) for _ in counts]
        for connection, count in zip(connections, counts):
            connection.send(b"".join(requests[:count]))
        for connection, count in zip(connections, counts):
            responses = (frame.payload for frame in connection.frames() if frame.kind == http2.DATA)
            assert sum(b'"sum"' in response for response in itertools.islice(responses, count)) == count
    return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=10000)
    parser.add_argument("--call-ms", type=float, default=2)
    options = parser.parse_args()
    with c.Cluster() as cluster, concurrent.futures.ThreadPoolExecutor(500) as pool:
        solo = Solo(cluster, local.free_port(), gateway_flags=("--request-timeout-ms", 300000))
        solo.deploy(cluster.build_application(apps.SOURCES / "shares"))
        solo.call(SERVICE, "Peek", {}).expect(200)
        rounds = calibrate(solo.address, options.call_ms / 1000)
        address = solo.add_gateway("fresh", "--request-timeout-ms", 300000)  # it has measured nothing yet
        backlog, probes = pool.submit(flood, address, options.calls, rounds), []
        while not concurrent.futures.wait([backlog], PROBE_INTERVAL_S).done:
            probes.append(pool.submit(time_call, address, "Peek"))
        latencies = [1000 * probe.result() for probe in probes]
    percentiles = statistics.quantiles(latencies, n=100, method="inclusive")
    print(f"{options.calls} calls of {rounds} rounds took {1000 * backlog.result() / options.calls:.2f} ms each")
    print(f"{len(latencies)} calls beside them: p50 {percentiles[49]:.0f} ms, p99 {percentiles[98]:.0f} ms, max {max(latencies):.0f} ms")


if __name__ == "__main__":
    main()
