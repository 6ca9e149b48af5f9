"""The first call of a gateway with key-range=0 is an ordinary one: an operator can list it, and cancel it without touching others."""
import json

from lib import apps, http, scenario
from lib.process import wait_until

HOUR_US = 3600 * 10**6


def start_call(address):
    answer = http.call(address, "waits.v1.Waits", "Sleep", {"steps": "1", "sleepUs": str(HOUR_US)}, headers={"Prefer": "respond-async"})
    assert answer.status == 202, answer
    return answer.headers["maroon-tx-id"]


def waiting(cluster):
    return {call["id"] for call in json.loads(cluster.ctl("task", "list", "--json")) if call["stage"] == "waiting"}


def range_zero(cluster):
    cluster.start(gateways=1, etcd=1, key_ranges=[0])
    cluster.deploy(cluster.build_application(apps.SOURCES / "waits"))
    first, second = (start_call(cluster.gateway_addresses[0]) for _ in range(2))
    assert (first, second) == ("1", "2")
    wait_until(lambda: waiting(cluster) == {first, second}, 60, "both calls are listed", alive=cluster.nodes)
    cluster.ctl("task", "cancel", first)
    wait_until(lambda: waiting(cluster) == {second}, 60, "the first call has ended", alive=cluster.nodes)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(range_zero)
