"""The README's checkout has a bug after its payment, in each language. Across a failover, `task repair` finishes every paused
checkout, each is charged once, and the old version can be pruned. A version that charges another amount moves none.
With a number, it measures the repair of that many TypeScript checkouts."""
import pathlib
import sys
import time
from concurrent import futures

from lib import cluster as c
from lib import http, maroonctl, rust, scenario, typescript
from lib.process import wait_until
from lib.shop import CENTS, SHOP, orders, start_with_payments

COUNTS = {"ts": int(sys.argv[1])} if len(sys.argv) > 1 else {"ts": 258, "c": 20, "rust": 20}
HISTORY_MAX_BYTES = 448  # two pieces, which take 520 bytes of state
EDITS = {  # the source file; the place of the bug, and the bug; the amount, and a wrong one
    "ts": ("src/index.ts", "  return orders.save({ ...orders.get(order.id)!", "  BigInt(reference);\n",
           "cents: order.cents }", "cents: order.cents + 1n }"),
    "c": ("shop.c", "    order->stage = SHOP_STAGE_PAID;", "    if (*receipt.reference) __builtin_trap();\n",
          ".cents = order->cents}", ".cents = order->cents + 1}"),
    "rust": ("src/lib.rs", "        order.stage = Stage::Paid;", "        assert!(receipt.reference.is_empty());\n",
             "cents: order.cents }", "cents: order.cents + 1 }")}


def build_versions(cluster, language):
    """Returns the modules with the bug, with the wrong amount, and with neither."""
    folder = cluster.workdir / language
    folder.mkdir()
    maroonctl.run("app", "example", "shop", "--lang", language, cwd=folder)
    name, place, bug, amount, wrong = EDITS[language]
    source, modules = (folder / "shop" / name).read_text(), []
    assert source.count(place) == 1 and source.count(amount) == 1
    for number, text in enumerate((source.replace(place, bug + place), source.replace(amount, wrong), source)):
        (folder / "shop" / name).write_text(text)
        module = pathlib.Path(cluster.ctl("app", "build", folder / "shop", admin=False).strip())
        modules.append(folder / f"{number}.wasm")
        modules[-1].write_bytes(module.read_bytes())
    return modules


def count_calls(cluster, stage):
    count, after = 0, "0"
    while True:
        page = http.request(cluster.admin(cluster.leader()), f"/v1/tasks?stage={stage}&after={after}").json()
        count, after = count + len(page["tasks"]), page["after"]
        if after == "0":
            return count


def pause_checkouts(cluster, customer, count):
    def begin(_):
        answer = http.call_until(http.was_sent, cluster.gateway_addresses[0], SHOP, "Checkout",
                                 {"customer": customer, "sku": "tea", "count": 1}, {"Prefer": "respond-async"})
        assert answer.status == 202, answer
        return answer.json()["id"]

    with futures.ThreadPoolExecutor(8) as pool:
        calls = list(pool.map(begin, range(count)))
    wait_until(lambda: count_calls(cluster, "paused") == count, 600, "all checkouts pause", 0.5, alive=cluster.nodes)
    return calls


def repair(cluster, payments, language, count):
    buggy, wrong, fixed = build_versions(cluster, language)
    cluster.ctl("app", "deploy", buggy, "--yes")
    cluster.call(SHOP, "Stock", {"sku": "tea", "stock": count, "cents": CENTS})
    customer = cluster.call(SHOP, "Register", {"email": f"{language}@example.org"})["id"]
    calls = pause_checkouts(cluster, customer, count)
    size = int(http.request(cluster.admin(cluster.leader()), f"/v1/tasks/show?id={calls[0]}").json()["historyBytes"])
    assert 0 < size <= HISTORY_MAX_BYTES, size

    cluster.ctl("app", "deploy", wrong, "--yes")
    groups = cluster.ctl("task", "repair", "--stage", "paused", "--dry-run")
    assert f"{count}  skip" in groups and "step 2 calls Payments/Pay with another request.cents" in groups, groups
    cluster.ctl("app", "deploy", fixed, "--yes")
    leader = cluster.leader()
    cluster.nodes[leader].kill()
    cluster.leader()
    cluster.nodes[leader].start()
    cluster.wait_executed(leader)

    started = time.monotonic()
    assert f"repaired: {count} calls, skipped: 0" in cluster.ctl("task", "repair", "--stage", "paused", "--yes")
    print(f"{language}: {count / (time.monotonic() - started):.0f} calls a second; a history has {size} bytes", flush=True)
    wait_until(lambda: count_calls(cluster, "waiting") == 0, 120, "all checkouts end", alive=cluster.nodes)
    assert {(order["id"], order["stage"], order["receipt"]) for order in orders(cluster, customer)} == {
        (call, "STAGE_PAID", f"Pay {call}") for call in calls}
    cluster.ctl("app", "prune", "shop", "--yes")

    made = set(calls)
    requests = {request for request in payments.requests if request[1] in made}
    assert len(requests) == count and {method for method, *_ in requests} == {"Pay"}


def run(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    if len(sys.argv) == 1:
        cluster.compilers = dict.fromkeys(range(3), "tcc")
    payments = start_with_payments(cluster)
    payments.open.set()
    for language, count in COUNTS.items():
        repair(cluster, payments, language, count)
    cluster.wait_equal()


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    rust.need_toolchain()
    scenario.application(run)
