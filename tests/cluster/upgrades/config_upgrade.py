"""In 4dc02d02, `app config set` overwrites other values or crashes the nodes. The sample's journals have both kinds of command, and its
nodes crashed at every start. Today's nodes replay them, agree with that release, and change the configuration correctly."""
import concurrent.futures
import json

from lib import http, maroonctl, samples, scenario


def configure(cluster, **values):
    cluster.ctl("app", "config", "set", "shop", *(f"{name}={value if isinstance(value, str) else json.dumps(value)}"
                                                  for name, value in values.items()))


def agreed(cluster):
    """Returns the configuration, once the state hashes are equal."""
    cluster.wait_equal(120)
    return http.request(cluster.admin(1), "/v1/applications/config?name=shop").json()["values"]


def try_add(cluster, number, tags):
    return http.call_until(http.has_result, cluster.gateway_addresses[0], "shop.v1.Shop", "Add",
                           {"id": number, "tags": dict.fromkeys(tags, True)}, {"Idempotency-Key": f"add-{number}"})


def add(cluster, number, tags="cab"):
    answer = try_add(cluster, number, tags)
    assert answer.json() == {"id": number}, answer


def run(cluster):
    cluster.start_network()
    samples.start(cluster, samples.SAMPLES / "4dc02d02/config.tar.xz")
    samples.settle(cluster.nodes, cluster.admin_addresses())
    cluster.nodes[2].kill()
    maroonctl.run("restore", cluster.workdir / "restored", "--from-dir", cluster.workdir / "n2.data", "--cluster", "copy", "--yes")
    cluster.nodes[2].start()
    samples.upgrade(cluster)
    cluster.add_gateway()
    assert agreed(cluster) == samples.expected(cluster)  # node 0 has the wrong values from a snapshot, and the others from a replay

    wanted = {"banner": "b" * 850, "currency": "NOK", "motto": "m" * 50, "countries": ["NO"] * 3, "links": {"b": "x", "a": "y"},
              "contact": {"mail": "desk@shop.example", "hours": 8}, "fee": 2}
    with concurrent.futures.ThreadPoolExecutor(len(wanted)) as pool:
        list(pool.map(lambda name: configure(cluster, **{name: wanted[name]}), wanted))
    cluster.restart()
    assert agreed(cluster) == wanted

    add(cluster, 3)
    add(cluster, 1)  # these two keys were stored at level 9
    add(cluster, 2)
    add(cluster, 4, "cab")
    add(cluster, 4, "bca")
    assert "used with another request" in try_add(cluster, 4, "cba_").json()["message"]


if __name__ == "__main__":
    scenario.application(run)
