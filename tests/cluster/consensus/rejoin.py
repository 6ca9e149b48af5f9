"""A rolling restart in memory mode while writes go on: each node comes back with the state, tens of megabytes, out of a peer's
memory, and with the epochs since, which peers have long let go of in theirs.

    rejoin.py [--mib N] [--defaults] [--seconds N] [--epochs N]
        size of the state; the keys that a cluster has by itself; most seconds until a node is ready; least epochs a second meanwhile.
        For the last an idle leader makes an epoch each millisecond, besides those of the load: a full machine makes few, large ones"""
import argparse
import concurrent.futures
import time

from lib import cluster as c
from lib import scenario
from lib.process import wait_until

# By default a log holds half a second of a fast machine's epochs. Here it is so short that on a slow one, too, it is over long
# before a snapshot has come.
SHORT = {"log-epochs": 128}
RESULT_BYTES = 60000  # remembered under an idempotency key


def fill(cluster, mib):
    """State that has to be copied: results that idempotency keys keep."""
    message = {"payload": "QUFB" * (RESULT_BYTES // 3)}

    def keyed(number):
        answer = c.http.call(cluster.gateway_addresses[0], c.ECHO, "Echo", message, headers={"idempotency-key": f"fill-{number}"})
        assert answer.status == 200, answer
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(keyed, range((mib << 20) // RESULT_BYTES)))


def wait_same(cluster):
    """Where epochs never end: all get past the newest there is now, and nobody is cut off for other results."""
    newest = max(cluster.status(index)["execSeq"] for index in range(3))

    def past():
        states = [cluster.status(index) for index in range(3)]
        assert all(state["role"] != "quarantined" for state in states), states
        return all(state["execSeq"] > newest for state in states)
    wait_until(past, 60, f"all nodes are past epoch {newest}", alive=cluster.nodes)


def rejoin(cluster, arguments):
    room = {"idempotency-bytes": 2 * arguments.mib << 20}
    many = {"idle-epoch-ms": 1} if arguments.epochs else {}
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={**room, **many, **({} if arguments.defaults else SHORT)})
    fill(cluster, arguments.mib)
    load = cluster.start_load(count=0, seconds=250, connections=16, timeout=300)
    for index in range(3):
        other = (index + 1) % 3
        cluster.nodes[index].stop()
        before, began = cluster.status(other)["execSeq"], time.monotonic()
        cluster.nodes[index].start()
        cluster.wait_node_ready(index)
        seconds = time.monotonic() - began
        epochs = cluster.status(other)["execSeq"] - before
        print(f"n{index} is ready after {seconds:.1f} s, with {epochs} epochs since, {epochs / seconds:.0f} a second", flush=True)
        assert load.popen.poll() is None and epochs > 0, "writes went on"
        assert not arguments.seconds or seconds <= arguments.seconds, f"more than {arguments.seconds} s"
        assert epochs / seconds >= arguments.epochs, f"less than {arguments.epochs} epochs a second"
    load.end()
    if many:
        wait_same(cluster)
    else:
        cluster.wait_equal()


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--mib", type=int, default=57)
    parser.add_argument("--defaults", action="store_true")
    parser.add_argument("--seconds", type=float)
    parser.add_argument("--epochs", type=float, default=0)
    chosen = parser.parse_args()
    scenario.main(lambda cluster: rejoin(cluster, chosen), programs=(c.NODE, c.GATEWAY, c.LOAD))
