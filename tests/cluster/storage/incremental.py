"""The cost of dumps, measured by the proxy in front of the S3 server. After the base, a dump sends its epochs and no page, whoever
dumps, and also after the dumping node was restarted. One deposit sends next to nothing.

    incremental.py [--mib N]    size of the state"""
import argparse

from storage.bootstrap import fill
from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until
from lib.store import Store


def dump_now(cluster, index, epoch):
    """A dump by this node of this epoch or a later one; returns its status. A node's status may be older than an answer."""
    wait_until(lambda: int(cluster.status(index)["execSeq"]) >= epoch, 60, f"the node executed epoch {epoch}")
    seq, _ = cluster.wait_equal()
    answer = http.request(cluster.admin(index), "/v1/dump", method="POST")
    assert answer.status == 202, answer

    def dumped():
        status = cluster.status(index)["dumps"]
        assert not status["error"], status
        return status if int(status["lastSeq"]) >= seq else None
    return wait_until(dumped, 300, "the dump is made", alive=cluster.nodes)


def put_bytes(store):
    """Bytes that the server was given: of the state, and of everything else."""
    put = store.stats()["put_bytes"]
    state = put.get("bases", 0) + put.get("keys", 0)
    return state, sum(put.values()) - state


def measured(cluster, store, index, mib, first):
    """Changes that much, dumps, and returns put_bytes for that dump."""
    before = put_bytes(store)
    status = dump_now(cluster, index, fill(cluster, mib, first=first))
    state, epochs = (after - was for after, was in zip(put_bytes(store), before))
    print(f"n{index}: {state} bytes of state, {epochs} of epochs, {status['lastDurationMs']} ms", flush=True)
    return state, epochs


def main(arguments):
    store = Store()
    if not store.s3:
        scenario.skip("no S3 server, and the proxy counts its bytes")

    def incremental(cluster):
        cluster.start_network()
        store.start(cluster)
        cluster.start_rest(nodes=3, gateways=1, node_keys={
            **store.keys(), "durability": "disk", "dump-interval-s": 0, "state-bytes": 16 << 20, "segment-bytes": 16 << 20,
            "retain-bytes": 4 * arguments.mib << 20, "idempotency-bytes": arguments.mib + arguments.mib // 8 << 20})
        whole = measured(cluster, store, 0, arguments.mib, 0)
        assert whole[0] > 0.9 * (arguments.mib << 20), "random bytes do not pack"
        percent = arguments.mib / 200  # an answer is remembered under its key, and kept for resends
        for number, index in enumerate([0, 1, 2, 0]):
            if number == 3:  # knows nothing of earlier dumps any more
                cluster.nodes[0].stop()
                cluster.nodes[0].start()
                cluster.wait_node_ready(0)
            state, epochs = measured(cluster, store, index, percent, 1000000 * (number + 1))
            assert state == 0, "pages were sent"
            assert 0 < epochs < 1.25 * percent * (1 << 20), "the epochs are the bytes of the requests"
        before = put_bytes(store)
        dump_now(cluster, 1, int(cluster.bank("Deposit", {"account": 1, "amount": 1}).headers["maroon-epoch"]))
        least = sum(put_bytes(store)) - sum(before)
        assert 0 < least < 10000, f"one deposit took {least} bytes"
        assert "sound" in store.ctl("dump", "verify", direct=True).stdout
    scenario.main(incremental, programs=(c.NODE, c.GATEWAY, c.LOAD, c.CTL))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--mib", type=int, default=64)
    main(parser.parse_args())
