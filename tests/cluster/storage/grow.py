"""A state that is full takes more once `maroonctl set state-bytes` has made room, under load: requests that found none are sent again
by the load generator, as clients do, and go through. It is far larger than the cluster was planned for then. A node that starts
again has all of it, and so has one with an empty disk."""
import json
import shutil

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until

MIB = 1 << 20
ENTRY_BYTES = 28  # an account, and its place in a bucket
CONNECTIONS, ACCOUNTS = 1024, 16


def state_bytes(cluster):
    """What rules, and what is in use."""
    answer = json.loads(http.request(cluster.admin(0), "/v1/settings").body)
    setting = next(each for each in answer["settings"] if each["name"] == "state-bytes")
    return int(setting["value"]), int(setting["inUse"])


def start_load(cluster, turn):
    """Each turn has accounts of its own."""
    return cluster.start_load(count=CONNECTIONS, connections=CONNECTIONS, accounts=ACCOUNTS,
                              first_account=1000 + turn * CONNECTIONS * ACCOUNTS)


def grow(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"durability": "disk", "state-bytes": MIB, **c.CALM})
    deposited = turn = 0
    for limit in (4 * MIB, 16 * MIB):
        while state_bytes(cluster)[1] + CONNECTIONS * ACCOUNTS * ENTRY_BYTES < state_bytes(cluster)[0]:
            deposited += start_load(cluster, turn).wait()["deposited"]
            turn += 1
        load = start_load(cluster, turn)
        turn += 1
        wait_until(lambda: state_bytes(cluster)[1] + ENTRY_BYTES > state_bytes(cluster)[0], 60, "the state is full")
        said = cluster.try_ctl("set", "state-bytes", str(limit))
        assert (said.returncode, said.stdout) == (0, f"state-bytes is {limit} now\n"), said
        result = load.wait()
        assert result["pushed_back"] > 0, result
        assert cluster.metrics(1)["maroon_tables_full_total"] > 0
        assert any("an application table is full" in alarm for alarm in cluster.status(1)["alarms"]), cluster.status(1)["alarms"]
        wait_until(lambda: " table_full " in cluster.nodes[1].log_path.read_text(), 60, "the log says so")
        deposited += result["deposited"]
    assert state_bytes(cluster)[1] > 4 * MIB
    assert cluster.total() == deposited

    said = cluster.try_ctl("set", "state-bytes", str(MIB))
    assert said.returncode == 1 and " are in use, more than 1048576" in said.stderr, said
    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    cluster.wait_node_ready(1)
    cluster.nodes[2].kill()
    shutil.rmtree(cluster.workdir / "n2.data")
    cluster.nodes[2].start()
    cluster.wait_node_ready(2)
    cluster.load(count=1000, connections=16)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(grow, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
