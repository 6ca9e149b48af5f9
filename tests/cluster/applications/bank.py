"""examples/bank beside the built-in `bank`: the same calls get the same answers, to the byte."""
import json
import random

from lib import cluster as c
from lib import apps, http, local, maroonctl, scenario
from lib.process import Process, wait_until

SERVICE = "bank.v1.Bank"
MOST = 2**64 - 1
AMOUNTS = ("amount",)
FIELDS = {"Deposit": ("account", *AMOUNTS), "Withdraw": ("account", *AMOUNTS), "Transfer": ("from", "to", *AMOUNTS),
          "Balance": ("account",), "Total": ()}
ODD = [  # what a client may get wrong
    ("Deposit", b""), ("Deposit", b"{"), ("Deposit", b"[]"), ("Deposit", b'{"account":-1}'), ("Deposit", b'{"sum":1}'),
    ("Deposit", b'{"amount":"1e2"}'), ("Deposit", b'{"amount":18446744073709551616}'), ("Deposit", b'{"amount":null}'),
    ("Transfer", b'{"from":1,"from":2}'), ("Total", b'{"account":1}'), ("Open", b"{}"),
]


def start(cluster, name, applications):
    """A node and a gateway; the gateway's address."""
    port = local.free_port()
    place = cluster.workdir / name
    place.mkdir()
    node = Process("node", [c.absolute(c.NODE), "--applications", applications, "--port", port, "--admin", f"127.0.0.1:{port + 1}",
                            "--data-dir", place / "data"], place)
    gateway = Process("gateway", [c.absolute(c.GATEWAY), "--applications", applications, "--key-range", "1", "--http-port", port,
                                  "--node-urls", f"/ip4/127.0.0.1/udp/{port}"], place)
    cluster.others += [node.start(), gateway.start()]
    address = f"127.0.0.1:{port}"
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, f"{name} is ready", alive=[node, gateway])
    return address


def calls():
    """Few accounts, so that transfers meet; amounts at both ends of what 64 bits hold."""
    chance = random.Random(16)
    for _ in range(400):
        method = chance.choice(list(FIELDS))
        message = {field: chance.randrange(4) for field in FIELDS[method]}
        if "amount" in message:
            message["amount"] = chance.choice((0, 1, chance.randrange(1000), MOST - chance.randrange(1000), MOST))
        yield method, json.dumps({key: str(value) for key, value in message.items()}).encode()
    yield from ODD


def bank(cluster):
    work = apps.drop_semantics(cluster.copy_application(c.ROOT / "examples/bank"))
    maroonctl.run("app", "build", work)
    addresses = [start(cluster, "built-in", "bank"), start(cluster, "ported", str(work / "bank.so"))]
    seen = set()
    for method, body in calls():
        answers = [http.request(address, f"/{SERVICE}/{method}", "POST", body, {"content-type": "application/json"})
                   for address in addresses]
        assert len({(answer.status, answer.body) for answer in answers}) == 1, (method, body, answers)
        seen.add((method, answers[0].status, answers[0].json().get("message")))
    for wanted in (("Deposit", 400, "the deposit would overflow the total of all accounts"), ("Transfer", 200, None),
                   ("Transfer", 400, "the balance does not cover the amount"), ("Withdraw", 200, None)):
        assert wanted in seen, (wanted, seen)


if __name__ == "__main__":
    scenario.main(bank, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
