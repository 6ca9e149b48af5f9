"""The shop in Rust replaces the shop in C and keeps its rows. Its checkout survives kill -9 of all nodes, and finishes after C is back."""
import subprocess

from checkout import CENTS, Payments, check_out, wait_ended
from lib import cluster as c
from lib import rust, scenario
from lib.process import wait_until
from shop import call, orders
from waits import kill_all


def deploy(cluster, language):
    folder = cluster.workdir / language
    if not folder.exists():
        folder.mkdir()
        subprocess.run([c.absolute(c.CTL), "app", "example", "shop", "--lang", language], cwd=folder, check=True, stdout=subprocess.DEVNULL)
    nodes = ",".join(cluster.admin(index) for index in range(3))
    subprocess.run([c.absolute(c.CTL), "app", "deploy", folder / "shop", "--yes", "--to", nodes], check=True, timeout=300)


def rust_shop(cluster):
    cluster.start_network()
    payments = Payments()
    services = cluster.workdir / "services"
    services.write_text(f"[shop.v1.Payments]\nurl = http://{cluster.network.hosts['client']}:{payments.server_port}\npause-ms = 10\n")
    cluster.start_rest(nodes=3, gateways=1, gateway_keys={"outside-file": services}, node_keys={**c.CALM, "durability": "disk"})
    deploy(cluster, "c")
    call(cluster, "Stock", {"sku": "tea", "stock": 3, "cents": CENTS})
    ann = call(cluster, "Register", {"email": "ann@example.org"})["id"]
    bought = call(cluster, "Buy", {"customer": ann, "sku": "tea", "count": 1})

    deploy(cluster, "rust")
    assert orders(cluster, ann) == [bought]
    call(cluster, "Register", {"email": "ann@example.org"}, status=409)
    order = check_out(cluster, ann, 1)
    wait_until(lambda: payments.keys("Pay", order), 120, "the checkout asks for the payment", alive=cluster.nodes)
    kill_all(cluster)

    call(cluster, "Stock", {"sku": "tea", "stock": 2**64 - 1, "cents": CENTS})
    panic = call(cluster, "Cancel", {"id": bought["id"]}, status=500)  # C would wrap around
    assert panic["message"].startswith("panicked at src/lib.rs:") and "overflow" in panic["message"], panic

    deploy(cluster, "c")
    payments.open.set()
    wait_ended(cluster, order)
    paid = next(row for row in orders(cluster, ann) if row["id"] == order)
    assert (paid["stage"], paid["receipt"]) == ("STAGE_PAID", f"Pay {order}"), paid
    assert len(set(payments.keys("Pay", order))) == 1


if __name__ == "__main__":
    rust.need_toolchain()
    scenario.main(rust_shop)
