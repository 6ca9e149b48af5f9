"""One node and one gateway as a user without root, started as `make run-local` and `make run-gateway` start them."""
import socket

from lib import cluster as c
from lib import http, scenario
from lib.local import start
from lib.process import wait_until


def check_ends_of_starts(cluster):
    """A start that does not get through, and one that is stopped before it does."""
    node, gateway = cluster.others
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("0.0.0.0", 0))
        gateway.command.append(f"--udp-port={taken.getsockname()[1]}")
        gateway.start()
        assert gateway.popen.wait(60) == 1 and "network_refused" in gateway.tail(1), gateway.tail(1)
    node.command += ["--arbiter=etcd", "--etcd-endpoints=http://127.0.0.1:1"]
    node.start()
    wait_until(lambda: "etcd_unavailable" in node.tail(), 60, "it waits for etcd", alive=[node])
    assert node.stop() == 0 and "info stopped why=signal" in node.tail(1), node.tail()


def local(cluster):
    address = start(cluster)

    def bank(method, message, status=200):
        answer = http.call(address, c.BANK, method, message)
        assert answer.status == status, (method, message, answer)
        return answer

    assert bank("Deposit", {"account": "1", "amount": "100"}).json() == {"balance": "100"}
    moved = bank("Transfer", {"from": 1, "to": 2, "amount": 30})  # numbers are taken as well as strings
    assert moved.json() == {"fromBalance": "70", "toBalance": "30"}
    assert bank("Balance", {"account": "2"}).json() == {"balance": "30"}
    assert bank("Balance", {"account": "99"}).json() == {"balance": "0"}, "zeros are printed"

    refused = bank("Withdraw", {"account": "2", "amount": "31"}, status=400)
    assert refused.json()["code"] == "failed_precondition" and refused.json()["message"], refused
    assert bank("Balance", {"account": "2"}).json() == {"balance": "30"}, "a refusal changes nothing"
    assert bank("Total", {}).json() == {"total": "100"}

    for _ in range(2):
        again = http.request(address, f"/v1/tx/{moved.headers['maroon-tx-id']}").json()
        assert again["state"] == "executed" and str(again["epoch"]) == moved.headers["maroon-epoch"], again
        assert again["result"] == moved.json(), again
    again = http.request(address, f"/v1/tx/{refused.headers['maroon-tx-id']}")
    assert b"failed_precondition" in again.body, again

    assert bank("Deposit", {"account": "1", "amount": "x"}, status=400).json()["code"] == "invalid_argument"
    assert bank("Nonsense", {}, status=404).json()["code"] == "unimplemented"
    for path in ("/healthz", "/readyz", "/metrics", "/v1/status"):
        assert http.request(address, path).status == 200, path

    result = c.Load(address, {"count": 5000, "connections": 16}).wait()
    assert bank("Total", {}).json() == {"total": str(100 + result["deposited"])}
    for process in cluster.others:
        assert process.stop() == 0, f"{process.name} ends cleanly on SIGTERM"
    check_ends_of_starts(cluster)
    assert not list((cluster.workdir / "home/dpdk").iterdir()), "of DPDK's directories none is left"


if __name__ == "__main__":
    scenario.main(local, programs=(c.NODE, c.GATEWAY, c.LOAD), root=False)
