"""The cost of backups to a directory. Run it as root, on an idle machine.

    backups.py cost [--mib N] [--calls N]    bytes uploaded per day, requests per dump, and the time of a restore
    backups.py loss [--seconds N]            at dump-interval-s = 5: the writes lost with all nodes, and the throughput beside no store"""
import argparse
import concurrent.futures
import json
import os
import pathlib
import random
import statistics
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "tests/cluster"))
from lib import cluster as c  # noqa: E402
from lib import dumps, http, maroonctl, scenario  # noqa: E402
from lib.local import free_port  # noqa: E402
from lib.solo import Solo  # noqa: E402

CALLS_PER_DAY = 100 * 86400
INTERVAL_S = 5
ROWS_PER_CALL, ROW_BYTES = 500, 416
PROTO = """
message Work { uint64 id = 1; uint64 amount = 2; string note = 3; }
message Row { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 balance = 2; string note = 3 [(maroon.max_bytes) = 399]; }
service Shop { rpc Add(Work) returns (Work); rpc Pay(Work) returns (Work); }
"""
# Random hexadecimal notes compress to half their size.
SOURCE = """enum mrn_code shop_add(const struct shop_work *request, struct shop_work *response) {
    for (uint64_t i = 0; i < request->amount; i++) {
        struct shop_row row = {.id = shop_row_count()};
        for (uint64_t j = 0, bits = 0; j < 399; j++, bits >>= 4)
            row.note[j] = "0123456789abcdef"[(bits = j % 16 ? bits : mrn_random()) & 15];
        shop_row_insert(&row);
    }
    return MRN_CODE_OK;
}
enum mrn_code shop_pay(const struct shop_work *request, struct shop_work *response) {
    struct shop_row row;
    shop_row_get(request->id % shop_row_count(), &row);
    response->amount = row.balance += request->amount;
    shop_row_save(&row);
    return MRN_CODE_OK;
}
"""


def stored_bytes(store: pathlib.Path, prefix: str = "") -> int:
    return sum(path.stat().st_size for name, path in dumps.files_in(store).items() if name.startswith(prefix))


def write_base(solo: Solo, store: pathlib.Path) -> int:
    """Returns its size in bytes."""
    before = stored_bytes(store, "bases/")
    dumps.write_base(lambda: dumps.files_in(store), lambda: solo.ctl("dump", "now"), 0)
    return stored_bytes(store, "bases/") - before


def log_bytes_per_call(solo: Solo, store: pathlib.Path, count: int, has_keys: bool) -> float:
    """The calls are sequential, because at 100 a second each has an epoch of its own."""
    before = stored_bytes(store)
    connection = http.connect(solo.address, 60)
    for _ in range(count):
        request = {"id": random.getrandbits(32), "amount": random.randrange(10000), "note": os.urandom(16).hex()}
        headers = {"content-type": "application/json", **({"idempotency-key": os.urandom(16).hex()} if has_keys else {})}
        connection.request("POST", "/shop.v1.Shop/Pay", json.dumps(request), headers)
        response = connection.getresponse()
        assert response.read() and response.status == 200, response.status
    connection.close()
    solo.ctl("dump", "now")
    return (stored_bytes(store) - before) / count


def count_requests(solo: Solo) -> int:
    def requests() -> int:
        return int(http.metric_sum(http.metrics(solo.admin), "maroon_store_requests_total"))
    before = requests()
    solo.call("shop.v1.Shop", "Pay", {"amount": 1}).expect(200)
    solo.ctl("dump", "now")
    return requests() - before


def measure_cost(cluster: c.Cluster, mib: int, calls: int) -> None:
    (store := cluster.workdir / "store").mkdir()
    solo = Solo(cluster, free_port(), "--store-url", f"dir:{store}", "--dump-interval-s", 0, "--state-bytes", (2 * mib + 64) << 20)
    solo.deploy(solo.write("shop", PROTO, SOURCE))

    def add_rows(_: int) -> None:
        solo.call("shop.v1.Shop", "Add", {"amount": ROWS_PER_CALL}).expect(200)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(add_rows, range((mib << 20) // ROW_BYTES // ROWS_PER_CALL)))
    solo.ctl("dump", "now")
    base_bytes = stored_bytes(store, "bases/")
    state_bytes = 4096 * int(http.request(solo.admin, "/v1/status").json()["dumps"]["lastPages"])

    plain_bytes, keyed_bytes = (log_bytes_per_call(solo, store, calls, has_keys) for has_keys in (False, True))
    most_requests = max(count_requests(solo) for _ in range(3))
    began = time.monotonic()
    maroonctl.run("restore", "--store-url", f"dir:{store}", "--cluster", "main", "--applications", "echo", cluster.workdir / "restored")
    restore_s = time.monotonic() - began
    key_bytes = (write_base(solo, store) - base_bytes) / calls

    log_bytes = plain_bytes * CALLS_PER_DAY
    bases_per_day = max(1, log_bytes / max(base_bytes, 1 << 30))
    print(f"state: {state_bytes / 1e9:.3f} GB, whose base takes {base_bytes / 1e9:.3f} GB")
    print(f"daily upload at 100 calls a second: {(bases_per_day * base_bytes + log_bytes) / 1e9:.2f} GB (target: under 5), with "
          f"{bases_per_day:.1f} bases and {plain_bytes:.0f} bytes of log per call")
    print(f"an idempotency key on each call adds {(keyed_bytes - plain_bytes) * CALLS_PER_DAY / 1e9:.2f} GB of log, and "
          f"{key_bytes * CALLS_PER_DAY / 1e9:.2f} GB to each base if a day's keys are kept ({key_bytes:.0f} bytes each)")
    print(f"requests for a small dump: {most_requests} (target: at most 15)")
    print(f"restore of the base and {2 * calls} epochs, into one directory: {restore_s:.1f} s")


def exposed_s(store: pathlib.Path) -> float:
    """The age of the last epoch in the store."""
    return time.time() - int(dumps.listed(dumps.files_in(store))[-1].time) / 1e6


def measure_load(has_store: bool, seconds: int, connections: int) -> tuple[float, float, float]:
    """Returns the calls per second. With a store, also the seconds that a kill lost, and the most that it would have lost."""
    with c.Cluster(production=True) as cluster:
        (store := cluster.workdir / "store").mkdir()
        keys = {"store-url": f"dir:{store}", "dump-interval-s": INTERVAL_S} if has_store else {}
        cluster.start(etcd=1, node_keys={**c.CALM, **keys})
        cluster.load(count=1000, connections=connections)
        if has_store:
            cluster.ctl("dump", "now")
        load = cluster.start_load(seconds=seconds, connections=connections, timeout=seconds + 60, first_account=1000000)
        worst_s = 0.0
        while has_store and load.popen.poll() is None:
            worst_s = max(worst_s, exposed_s(store))
            time.sleep(0.2)
        rate = float(load.wait()["per_second"])
        if not has_store:
            return rate, 0, 0

        cluster.start_load(seconds=60, connections=connections, first_account=2000000)
        time.sleep(random.uniform(1, 1 + INTERVAL_S))
        for node in cluster.nodes:
            node.signal(9)
        lost_s = exposed_s(store)
        cluster.loads[-1].kill()
        restored = maroonctl.run("restore", "--store-url", f"dir:{store}", "--cluster", "test", "--json", cluster.workdir / "restored")
        assert int(json.loads(restored.stdout)["epoch"]) == dumps.listed(dumps.files_in(store))[-1].seq, restored
        return rate, lost_s, max(worst_s, lost_s)


def measure_loss(seconds: int, connections: int) -> None:
    before, first, second, after = (measure_load(has_store, seconds, connections) for has_store in (False, True, True, False))
    with_store, without = statistics.mean((first[0], second[0])), statistics.mean((before[0], after[0]))
    print(f"calls a second: {first[0]:.0f} and {second[0]:.0f} with a store, {before[0]:.0f} and {after[0]:.0f} without; "
          f"ratio {with_store / without:.3f} (target: at least 0.95)")
    print(f"writes lost with all nodes: {first[1]:.1f} s and {second[1]:.1f} s; at the worst moment {max(first[2], second[2]):.1f} s "
          "(target: at most 10)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("cost", "loss"))
    parser.add_argument("--mib", type=int, default=1000, help="of rows")
    parser.add_argument("--calls", type=int, default=6000, help="without idempotency keys, and as many with them")
    parser.add_argument("--seconds", type=int, default=20, help="of each of the four loads")
    parser.add_argument("--connections", type=int, default=64)
    arguments = parser.parse_args()
    if arguments.what == "cost":
        scenario.application(lambda cluster: measure_cost(cluster, arguments.mib, arguments.calls), root=False, secure=False)
    else:
        scenario.need_root()
        measure_loss(arguments.seconds, arguments.connections)


if __name__ == "__main__":
    main()
