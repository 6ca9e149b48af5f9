"""A cluster of ec82abc2, whose state and idempotency keys are both full, is upgraded. Every row, key and waiting call survives, what fit
before still fits, and the work limits of a deployed module rise."""
from lib import effort, http, samples, scenario

SETTINGS = {"state-bytes": "4M", "idempotency-keys": 400, "idempotency-bytes": 65536}


def call(cluster, method, first, count, key=None):
    """Put, Remove and Check act on `count` rows, and Check counts the intact ones. Await waits for a change of the row `first`.
    Check and Await also return their call's id."""
    return http.call_until(http.has_result, cluster.gateway_addresses[0], "archive.v1.Archive", method, {"first": first, "count": count},
                           {"idempotency-key": key} if key else {})


def check_stored(cluster, stored):
    rows, results = stored["rows"], stored["results"]
    assert sum(int(call(cluster, "Check", first, 200).expect(200).json()["rows"]) for first in range(0, rows, 200)) == rows
    assert [call(cluster, "Check", number, 1, f"key-{number}").expect(200).json() for number in range(len(results))] == results


def run(cluster):
    cluster.start_network()
    samples.start(cluster, samples.SAMPLES / "ec82abc2/full.tar.xz", SETTINGS)
    samples.upgrade(cluster)
    cluster.add_gateway()
    stored = samples.expected(cluster)
    check_stored(cluster, stored)
    cluster.restart()
    check_stored(cluster, stored)

    for method in ("Remove", "Put"):
        call(cluster, method, stored["rows"] - 200, 200).expect(200)
    call(cluster, "Remove", 400, 1).expect(200)
    for number, call_id in enumerate(stored["waiting"]):
        assert call(cluster, "Await", 400, 0, f"await-{number}").expect(200).json()["call"] == call_id
    cluster.ctl("set", "idempotency-keys", 800)
    call(cluster, "Check", 0, 1, "one too many").expect(200)

    cluster.ctl("set", "state-bytes", "16M")  # new durable calls need room
    for method, millions in effort.LIMITS.items():  # level 8 allowed 10
        effort.check_limit(cluster, method, millions)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(run)
