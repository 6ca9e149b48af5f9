"""What released builds stored opens as it is: same balances, and a repeat of an old request still gets its first answer."""
import json
import os
import subprocess
import tarfile

from lib import cluster as c
from lib import http, scenario
from lib.process import Process, wait_until
from lib.local import free_port

SAMPLES = c.ROOT / "tests/released"


def start(cluster, data, name, *arguments):
    """A single node on this directory and a gateway, at free ports. Returns (node, the gateway's address)."""
    port = free_port()
    environment = {"XDG_RUNTIME_DIR": str(cluster.workdir)}
    node = Process(f"node-{name}", [c.absolute(c.NODE), "--nodes", f"/ip4/127.0.0.1/udp/{port}", "--admin", f"127.0.0.1:{port + 1}",
                                    "--durability", "disk", "--data-dir", data, *arguments], cluster.workdir, environment=environment)
    gateway = Process(f"gateway-{name}", [c.absolute(c.GATEWAY), "--node-urls", f"/ip4/127.0.0.1/udp/{port}", "--http-port", port],
                      cluster.workdir, environment=environment)
    cluster.others += [node.start(), gateway.start()]
    address = f"127.0.0.1:{port}"
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, f"{name} answers", alive=[node, gateway])
    return node, gateway, address


def check(address, expected):
    def bank(method, message, **options):
        answer = http.call(address, c.BANK, method, message, **options)
        assert answer.status == 200, answer
        return answer.json()

    found = {account: bank("Balance", {"account": account})["balance"] for account in expected["balances"]}
    assert found == expected["balances"], {account: (found[account], balance) for account, balance in expected["balances"].items()
                                           if found[account] != balance}
    repeat = expected["repeat"]
    assert bank("Deposit", repeat["request"], headers={"idempotency-key": repeat["key"]}) == repeat["answer"]
    assert bank("Total", {})["total"] == expected["total"], "the repeat changed nothing"


def unpack(sample, to):
    with tarfile.open(sample) as archive:
        archive.extractall(to)


def open_and_check(cluster, data, name, expected):
    node, gateway, address = start(cluster, data, name)
    check(address, expected)
    assert gateway.stop() == 0 and node.stop() == 0, node.tail()


def released(cluster):
    for folder in sorted(path.parent for path in SAMPLES.glob("*/single.tar.xz")):
        data = cluster.workdir / folder.name
        expected = json.loads((folder / "single-expected.json").read_text())
        unpack(folder / "single.tar.xz", data)
        for opening in ("first", "second"):  # the second time after a start and an end of ours
            open_and_check(cluster, data / "single", f"{folder.name}-{opening}", expected)
        unpack(folder / "single-dumps.tar.xz", data)
        subprocess.run([c.absolute(c.CTL), "restore", "--store-url", f"dir:{data}/single-dumps", "--cluster", "main", data / "node"],
                       check=True, timeout=60)
        open_and_check(cluster, data / "node", f"{folder.name}-restored", expected)
        print(f"{folder.name}: {len(expected['balances'])} balances, total {expected['total']}", flush=True)


if __name__ == "__main__":
    os.umask(0o077)
    scenario.main(released, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
