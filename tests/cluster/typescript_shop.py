"""The shop in TypeScript replaces the shop in C and keeps its rows. Its checkout is small while it waits, survives kill -9 of all nodes,
and finishes after C is back."""
import json
import subprocess

from checkout import CENTS, Payments, check_out, wait_ended
from lib import cluster as c
from lib import scenario, typescript
from lib.process import wait_until
from rust_shop import deploy
from shop import call, orders
from waits import kill_all

SAVED_MAX_BYTES = 4096


def saved_bytes(cluster, order):
    command = [c.absolute(c.CTL), "--admin", cluster.admin(cluster.leader()), "task", "show", order, "--json"]
    return int(json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["savedBytes"])


def typescript_shop(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    cluster.compilers = dict.fromkeys(range(3), "tcc")
    cluster.start_network()
    payments = Payments()
    services = cluster.workdir / "services"
    services.write_text(f"[shop.v1.Payments]\nurl = http://{cluster.network.hosts['client']}:{payments.server_port}\npause-ms = 10\n")
    cluster.start_rest(nodes=3, gateways=1, gateway_keys={"outside-file": services}, node_keys={**c.CALM, "durability": "disk"})
    deploy(cluster, "c")
    call(cluster, "Stock", {"sku": "tea", "stock": 3, "cents": CENTS})
    ann = call(cluster, "Register", {"email": "ann@example.org"})["id"]
    bought = call(cluster, "Buy", {"customer": ann, "sku": "tea", "count": 1})

    deploy(cluster, "ts")
    assert orders(cluster, ann) == [bought]
    call(cluster, "Register", {"email": "ann@example.org"}, status=409)
    order = check_out(cluster, ann, 1)
    assert 0 < saved_bytes(cluster, order) < SAVED_MAX_BYTES
    kill_all(cluster)
    wait_until(lambda: payments.keys("Pay", order), 120, "the checkout asks for the payment", alive=cluster.nodes)
    kill_all(cluster)

    call(cluster, "Stock", {"sku": "tea", "stock": 2**64 - 1, "cents": CENTS})
    error = call(cluster, "Cancel", {"id": bought["id"]}, status=500)["message"]  # C would wrap around
    assert error.startswith("RangeError: Item.stock: expected a bigint") and "at release (src/index.ts:" in error, error

    deploy(cluster, "c")
    payments.open.set()
    assert wait_ended(cluster, order)["result"]["receipt"] == f"Pay {order}"
    assert {row["id"]: row["stage"] for row in orders(cluster, ann)} == {bought["id"]: "STAGE_OPEN", order: "STAGE_PAID"}
    assert len(set(payments.keys("Pay", order))) == 1, payments.requests
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(typescript_shop, programs=(c.NODE, c.GATEWAY, c.CTL))
