"""A node on x86-64 and two on emulated arm64 agree on every hash while they run the TypeScript shop: architectures.py ARM64_NODE
Each node leads once, and restarts from another's snapshot.
`make test-arm64` runs this."""
import pathlib
import shutil
import sys

from lib import cluster as c
from lib import maroonctl, scenario, typescript
from lib.process import wait_until
from lib.shop import CENTS, SHOP, check_out, orders, start_with_payments, wait_ended


def rebuild(cluster, index):
    cluster.nodes[index].stop()
    shutil.rmtree(cluster.workdir / f"n{index}.data")
    cluster.nodes[index].start()
    cluster.wait_node_ready(index)
    cluster.wait_executed(index)


def architectures(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    maroonctl.run("app", "example", "shop", "--lang", "ts", cwd=cluster.workdir)
    cluster.node_programs = dict.fromkeys((1, 2), pathlib.Path(sys.argv[1]))
    cluster.compilers = dict.fromkeys((1, 2), "gcc")
    payments = start_with_payments(cluster)
    cluster.ctl("app", "deploy", cluster.workdir / "shop", "--yes")
    cluster.call(SHOP, "Stock", {"sku": "tea", "stock": 1000, "cents": CENTS})
    customer = cluster.call(SHOP, "Register", {"email": "émile@example.org"})["id"]

    stages = {}
    for index in range(3):
        cluster.ctl("leader", "--handover", "--to", str(index))
        for _ in range(5):
            stages[check_out(cluster, customer, 1)] = "STAGE_PAID"
            stages[check_out(cluster, customer, 2)] = "STAGE_CANCELLED"  # the card is refused
        cluster.wait_equal()
        rebuild(cluster, (index + 1) % 3)

    wait_until(lambda: all(payments.keys("Pay", order) for order in stages), 300, "all checkouts pay", alive=cluster.nodes)
    payments.open.set()
    for order in stages:
        wait_ended(cluster, order)
    assert {order["id"]: order["stage"] for order in orders(cluster, customer)} == stages
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(architectures)
