"""Settings that gateways rely on are changed while gateways work. One of the first release says nothing, and is named in the refusal; the
others go on with the new values, without a restart: longer transactions, more and fewer of them unanswered."""
from lib import cluster as c
from lib import http, released, scenario
from lib.process import wait_until

MIB = 1 << 20


def change(cluster, name, value):
    said = cluster.try_ctl("set", name, str(value))
    assert (said.returncode, said.stdout) == (0, f"{name} is {value} now\n"), said


def refused(cluster, name, value, what):
    said = cluster.try_ctl("set", name, str(value))
    old, new = (cluster.gateway_addresses[index].split(":")[0] for index in range(2))
    assert said.returncode == 1 and what in said.stderr and f" {old}:" in said.stderr and f"{new}:" not in said.stderr, said


def echo(cluster, size):
    """Whether the gateway takes it; then it comes back as it was."""
    varint = bytes([size & 127 | 128, size >> 7 & 127 | 128, size >> 14 & 127 | 128, size >> 21])
    message = b"\x0a" + varint + bytes(range(256)) * (size // 256)
    answer = http.request(cluster.gateway_addresses[1], f"/{c.ECHO}/Echo", "POST", message, {"content-type": "application/proto"},
                          timeout=60)
    if answer.status == 413:
        return False
    assert answer.status == 200 and answer.body == message, (answer.status, len(answer.body))
    return True


def follows(cluster, line):
    wait_until(lambda: line in cluster.gateways[1].log_path.read_text(), 60, f"the gateway says {line}")


def settings(cluster, old_gateway):
    cluster.gateway_program = old_gateway
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
    cluster.gateway_program = c.GATEWAY
    cluster.add_gateway()
    load = cluster.start_load(1, count=0, seconds=3600, timeout=3600, connections=64)
    assert not echo(cluster, 3 * MIB)
    refused(cluster, "max-transaction-bytes", 4 * MIB, "take results of transactions of 1048576 bytes at most")
    refused(cluster, "results-kept", 1024, "leave up to 4096 transactions unanswered")
    change(cluster, "results-kept", 8192)
    follows(cluster, "what=results-kept ours=4096 cluster=8192")
    assert cluster.gateways[0].stop() == 0
    wait_until(lambda: cluster.try_ctl("set", "max-transaction-bytes", "4M").returncode == 0, 60, "the old gateway is forgotten")
    wait_until(lambda: echo(cluster, 3 * MIB), 60, "the gateway takes longer transactions")
    change(cluster, "results-kept", 32)  # fewer than are under way
    follows(cluster, "what=results-kept ours=4096 cluster=32")
    result = load.end()
    assert result["ok"] > 0 and cluster.total(1) == result["deposited"], result
    cluster.wait_equal()


if __name__ == "__main__":
    _, gateway = released.programs("0744753")
    scenario.main(lambda cluster: settings(cluster, gateway), programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
