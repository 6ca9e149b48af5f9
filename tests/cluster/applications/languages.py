"""Three nodes that make machine code with gcc, clang and tcc agree on every hash under a load in TypeScript, Rust and C, while they are
killed. Meanwhile the shop's three versions are deployed over one another: its rows stay, and each waiting checkout finishes in the
language that began it.

The first node runs the shipped code of the TypeScript engine. clang needs minutes for it, so the second uses tcc unless
--all-compilers is given."""
import argparse
import json
import os
import shutil
import subprocess
import threading
import time

from lib import cluster as c
from lib import http, maroonctl, scenario, typescript
from lib.process import wait_until
from lib.shop import CENTS, SHOP, check_out, orders, start_with_payments, state, wait_ended

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--all-compilers", action="store_true", help="compile the TypeScript engine with clang too")
parser.add_argument("--rounds", type=int, default=1, help="how often each version of the shop becomes active")
OPTIONS = parser.parse_args()

COMPILERS = ("gcc", "clang", "tcc")  # of each node
LANGUAGES = ("c", "rust", "ts")
STOCK = 10**9
SAVED_MAX_BYTES = 4096  # of a waiting checkout
ENGINE_SOURCE_MIN_BYTES = 4 << 20  # only the engine translates to more C than this
REFUSES_ENGINE = """#!/bin/sh
for source; do :; done
[ "$(stat -c %s "$source")" -lt {limit} ] && exec {compiler} "$@"
"""


def build(cluster, language, command, name):
    """Returns the module of a new project or an example."""
    folder = cluster.workdir / language
    folder.mkdir(exist_ok=True)
    maroonctl.run("app", command, name, "--lang", language, cwd=folder)
    return cluster.ctl("app", "build", folder / name, admin=False).strip()


def choose_compilers(cluster, engine_module):
    if OPTIONS.all_compilers:  # in advance, because a deployment would not wait that long
        cache = cluster.workdir / "cache"
        subprocess.run([c.absolute(c.CTL), "app", "sandbox", engine_module], stdin=subprocess.DEVNULL, check=True,
                       env={**os.environ, "MAROON_COMPILERS": "clang", "XDG_CACHE_HOME": str(cache)})
        shutil.copytree(cache / "maroon/code", cluster.workdir / "n1.data/code")
        cluster.compilers = dict(enumerate(COMPILERS))
        return
    wrappers = cluster.workdir / "bin"
    wrappers.mkdir()
    for compiler in ("gcc", "clang"):
        (wrappers / compiler).write_text(REFUSES_ENGINE.format(limit=ENGINE_SOURCE_MIN_BYTES, compiler=shutil.which(compiler)))
        (wrappers / compiler).chmod(0o755)
    os.environ["PATH"] = f"{wrappers}:{os.environ['PATH']}"
    cluster.compilers = {0: "gcc,tcc", 1: "clang,tcc", 2: "tcc"}


def check_compilers(cluster):
    """Each node has used its own compiler for everything, except for the engine if that is not asked for."""
    for index, compiler in enumerate(COMPILERS):
        used = [path.stem.split("-", 1)[1] for path in (cluster.workdir / f"n{index}.data/code").glob("*.so")]
        others = [name for name in used if name != compiler]
        assert used.count(compiler) >= 4, (compiler, used)
        assert others == ([] if OPTIONS.all_compilers or compiler != "clang" else ["tcc"]), (compiler, used)


class Client(threading.Thread):
    """Repeats one call. It retries each until it succeeds, so the state must show exactly `count` of them."""

    def __init__(self, cluster, service, method, message):
        super().__init__(daemon=True)
        self.arguments = (cluster.gateway_addresses[0], service, method, message)
        self.count, self.last, self.stopping, self.failure = 0, None, False, None
        self.start()

    def run(self):
        while not self.failure:
            try:
                answer = http.call(*self.arguments, headers={"Idempotency-Key": f"{self.name} {self.count}"})
            except OSError:
                answer = None
            if answer and answer.status == 200:
                self.count, self.last = self.count + 1, answer.json()
                if self.stopping:
                    return
            elif answer and answer.status not in (503, 504):
                self.failure = answer
            time.sleep(0.05)

    def advance(self, cluster):
        wanted = self.count + 3
        wait_until(lambda: self.failure or self.count >= wanted, 120, f"calls of {self.arguments[1]} succeed", alive=cluster.nodes)
        assert not self.failure, (self.arguments, self.failure)

    def finish(self):
        self.stopping = True
        self.join(120)
        assert not self.is_alive() and not self.failure, (self.arguments, self.failure)


def kill_leader(cluster):
    leader = cluster.leader()
    cluster.nodes[leader].kill()
    cluster.leader()
    cluster.nodes[leader].start()
    cluster.wait_executed(leader)


def refuses_key(module):
    for program in (c.NODE, c.GATEWAY):
        done = subprocess.run([c.absolute(program), "--applications", module, "--check-config"], capture_output=True, text=True, timeout=60)
        assert done.returncode == 2 and "maroonctl app deploy" in done.stderr, done


def languages(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    shops = {language: build(cluster, language, "example", "shop") for language in LANGUAGES}
    tallies = {f"tally{language}": build(cluster, language, "new", f"tally{language}") for language in LANGUAGES}
    refuses_key(shops["rust"])
    choose_compilers(cluster, shops["ts"])
    payments = start_with_payments(cluster)
    for module in (*tallies.values(), shops["c"]):
        cluster.ctl("app", "deploy", module, "--yes")
    cluster.call(SHOP, "Stock", {"sku": "tea", "stock": STOCK, "cents": CENTS})
    ann, bob = (cluster.call(SHOP, "Register", {"email": f"{name}@example.org"})["id"] for name in ("ann", "bob"))
    adders = [Client(cluster, f"{name}.v1.{name.capitalize()}", "Add", {"name": "a", "value": 1}) for name in tallies]
    buyer = Client(cluster, SHOP, "Buy", {"customer": bob, "sku": "tea", "count": 1})

    stages = {}  # what must become of each of Ann's checkouts
    for language in (*LANGUAGES * OPTIONS.rounds, "c"):
        print(cluster.ctl("app", "deploy", shops[language], "--yes"), flush=True)
        assert [order["id"] for order in orders(cluster, ann)] == list(stages), f"{language} reads the rows of the other versions"
        assert cluster.call(SHOP, "Register", {"email": "ann@example.org"}, status=409)["code"] == "already_exists"
        stages[check_out(cluster, ann, 1)] = "STAGE_PAID"
        stages[check_out(cluster, ann, 2)] = "STAGE_CANCELLED"  # the card is refused
        shown = cluster.ctl("--admin", cluster.admin(cluster.leader()), "task", "show", list(stages)[-1], "--json", admin=False)
        assert 0 < int(json.loads(shown)["savedBytes"]) < SAVED_MAX_BYTES, shown
        kill_leader(cluster)
        for client in (*adders, buyer):
            client.advance(cluster)

    wait_until(lambda: all(payments.keys("Pay", order) for order in stages), 120, "all checkouts pay", alive=cluster.nodes)
    cluster.restart()
    wait_until(lambda: all(state(cluster, order).get("state") == "waiting" for order in stages), 120, "all checkouts still wait")
    payments.open.set()
    for order, stage in stages.items():
        ended = wait_ended(cluster, order)
        assert ended["result"]["receipt"] == f"Pay {order}" if stage == "STAGE_PAID" else ended["message"] == "card refused", ended
        assert len(set(payments.keys("Pay", order))) == 1 and not payments.keys("Refund", order)
    assert {order["id"]: order["stage"] for order in orders(cluster, ann)} == stages

    for client in (*adders, buyer):
        client.finish()
    assert [int(adder.last["value"]) for adder in adders] == [adder.count for adder in adders]
    assert len(orders(cluster, bob)) == buyer.count
    left = STOCK - buyer.count - len(stages) // 2
    assert f'"stock":"{left}"' in cluster.ctl("app", "rows", "shop", "Item")
    cluster.ctl("app", "prune", "shop", "--yes")
    cluster.wait_equal()  # the result hash is a chain over all epochs
    check_compilers(cluster)


if __name__ == "__main__":
    scenario.application(languages)
