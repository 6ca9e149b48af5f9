"""A node's CPU time per transfer between random rows of perf/accounts, before and after the table grows tenfold.

HTTP/2 saturates the cluster, so that idle polling and the fixed cost of an epoch hide as little as possible of the cost of a row."""
import functools
import statistics
from collections.abc import Iterator

from site_setup import UDP, Result, Site
from user_path import TRANSFER, Accounts

SMALL, LARGE = "small table", "large table"
SIZES = {SMALL: 100000, LARGE: 1000000}
QUICK_SIZES = {SMALL: 10000, LARGE: 100000}


def maroon(seconds: float, secure: bool, quick: bool, repeat: int = 1, fabric: str = UDP) -> Iterator[tuple[str, Result]]:
    with Site(secure, fabric=fabric) as site:
        accounts = Accounts(site, SIZES[LARGE])
        transfer = functools.partial(accounts.call, TRANSFER, 1024, streams=64, warm_up=0)
        for name, size in (QUICK_SIZES if quick else SIZES).items():
            accounts.grow(size)
            transfer(0.3 if quick else 2)  # warm-up
            for _ in range(repeat):
                before_ns = statistics.mean(site.nodes_cpu_ns())
                result = transfer(seconds)
                yield name, {**result, "rows": size, "cpu_ns": (statistics.mean(site.nodes_cpu_ns()) - before_ns) / result["answered"]}
        accounts.audit()
