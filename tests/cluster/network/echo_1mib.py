"""A transaction of 1 MiB in hundreds of parts over a lossy bridge; one over the limit is refused."""
import base64

from lib import cluster as c
from lib import http, scenario
from lib.echo import payload
from lib.payloads import as_proto
from lib.process import wait_until

LIMIT = 1 << 20


def echo_1mib(cluster):
    cluster.start(nodes=3, gateways=1)
    address = cluster.gateway_addresses[0]
    cluster.network.lose(5)
    cluster.network.reorder(5)

    data = payload(LIMIT - 4)  # with field number and length exactly 1 MiB
    assert len(as_proto(data)) == LIMIT
    path = f"/{c.ECHO}/Echo"
    answer = http.request(address, path, "POST", as_proto(data), {"content-type": "application/proto"}, timeout=60)
    assert answer.status == 200 and answer.body == as_proto(data), (answer.status, len(answer.body))
    lookup = f"/v1/tx/{answer.headers['maroon-tx-id']}"  # a lagging follower may be the only node whose response arrives in time
    wait_until(lambda: http.request(address, lookup, timeout=60).json()["state"] == "executed", 60, "the result is fetched again")

    leader = cluster.leader()
    for name in ("committed", "executed"):
        metric = f"maroon_transactions_{name}_total"
        wait_until(lambda metric=metric: cluster.metrics(leader)[metric] >= 1, 60, f"it is counted as {name}")
        assert cluster.metrics(leader)[metric] <= 2, "one transaction, however many its parts, and one that reports its result"

    small = payload(100000)
    answer = http.call(address, c.ECHO, "Echo", {"payload": base64.b64encode(small).decode()})
    assert answer.status == 200 and base64.b64decode(answer.json()["payload"]) == small, answer

    for size in (LIMIT - 3, 2 * LIMIT):
        answer = http.request(address, path, "POST", as_proto(payload(size)), {"content-type": "application/proto"}, timeout=60)
        assert answer.status == 413 and answer.json()["code"] == "resource_exhausted", answer
    cluster.network.lose(0)
    cluster.network.reorder(0)
    assert cluster.bank("Total", {}).status == 200, "the gateway goes on"
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(echo_1mib)
