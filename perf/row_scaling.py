"""A node's CPU time per transfer between random rows of perf/accounts, before and after the table grows tenfold.

HTTP/2 saturates the cluster, so that idle polling and the fixed cost of an epoch hide as little as possible of the cost of a row."""
import functools
import json
import statistics
from collections.abc import Iterator

import apps
from site_setup import Failed, Result, Site
from lib import http
from user_path import BATCH, KEY, SERVICE, STATE_BYTES_BASE, STATE_BYTES_PER_ACCOUNT, TRANSFER

SMALL, LARGE = "small table", "large table"
SIZES = {SMALL: 100000, LARGE: 1000000}
QUICK_SIZES = {SMALL: 10000, LARGE: 100000}


def add_up(site: Site, method: str, start: int, end: int, field: str) -> int:
    """Calls the method for each batch of accounts, and returns the sum of a field of the responses."""
    total = 0
    connection = http.connect(site.gateway, 60)
    for first in range(start, end, BATCH):
        connection.request("POST", f"/{SERVICE}/{method}", f'{{"first":{first},"count":{BATCH}}}', {"content-type": "application/json"})
        response = connection.getresponse()
        if response.status != 200:
            raise Failed(f"{method} failed at account {first}: {response.read()!r}")
        total += int(json.load(response).get(field, 0))
    connection.close()
    return total


def maroon(seconds: float, secure: bool, quick: bool, repeat: int = 1) -> Iterator[tuple[str, Result]]:
    with Site(secure) as site:
        site.start_maroon({"state-bytes": STATE_BYTES_BASE + STATE_BYTES_PER_ACCOUNT * SIZES[LARGE]})
        site.deploy(apps.build("perf/accounts", site.workdir, ".wasm"), SERVICE)
        rows = answered = 0
        for name, size in (QUICK_SIZES if quick else SIZES).items():
            rows += add_up(site, "Create", rows, size, "accounts")
            transfer = functools.partial(site.http_load, site.gateway, path=f"/{SERVICE}/{TRANSFER.method}", body=TRANSFER.body, expect=KEY,
                                         keys=size, flight=1024, streams=64, warm_up=0)
            answered += transfer(seconds=0.3 if quick else 2)["answered"]  # warm-up
            for _ in range(repeat):
                before_ns = statistics.mean(site.nodes_cpu_ns())
                result = transfer(seconds=seconds)
                answered += result["answered"]
                yield name, {**result, "rows": rows, "cpu_ns": (statistics.mean(site.nodes_cpu_ns()) - before_ns) / result["answered"]}
        found = add_up(site, "Audit", 0, rows, "transfers")
        if found != answered:
            raise Failed(f"the accounts record {found} transfers, but {answered} were acknowledged")
