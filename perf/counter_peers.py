"""Increments of random string keys: examples/counter with JSON over HTTP, and INCRBY in Redis.

Each function starts its system once and yields (load, result) for every round. It fails at the end unless the counters add up
to the number of responses."""
import functools
from collections.abc import Iterator

import apps
import peer_systems
from site_setup import Failed, Result, Site, checked

SERVICE = "counter.v1.Counter"
KEY = "user-#######@example.com"  # probe_redis.c uses the same keys
KEYS, QUICK_KEYS = 100000, 10000
MANY, ONE, HTTP2 = "256 connections", "one connection", "HTTP/2"
LOADS = {MANY: {"flight": 256}, ONE: {"flight": 1}, HTTP2: {"flight": 256, "streams": 64}}
REDIS_SUM = "local sum = 0 for _, key in ipairs(redis.call('KEYS', '*')) do sum = sum + redis.call('GET', key) end return sum"


def warm_up(load: str) -> int:
    return 100 + 10 * LOADS[load]["flight"]


def check_sum(found: int, answered: int) -> None:
    if found != answered:
        raise Failed(f"the counters add up to {found}, but {answered} increments were acknowledged")


def maroon(seconds: float, secure: bool, quick: bool, repeat: int = 1) -> Iterator[tuple[str, Result]]:
    with Site(secure) as site:
        site.start_maroon()
        site.deploy_optimized(apps.build("examples/counter", site.workdir, ".wasm"), SERVICE)
        add = functools.partial(site.http_load, site.gateway, path=f"/{SERVICE}/Add", expect=KEY, keys=QUICK_KEYS if quick else KEYS)
        answered = 0
        for load in list(LOADS) * repeat:
            result = add(body=f'{{"name":"{KEY}","value":"1"}}', seconds=seconds, warm_up=warm_up(load), **LOADS[load])
            answered += result["answered"]
            yield load, result
        check_sum(add(body=f'{{"name":"{KEY}"}}', sum='"value":"', **LOADS[HTTP2])["sum"], answered)


def redis(seconds: float, secure: bool, quick: bool, repeat: int = 1) -> Iterator[tuple[str, Result]]:
    with Site(secure) as site:
        server = peer_systems.Redis(site, "disk", tls=site.tls)
        answered = 0
        for seed, load in enumerate([MANY, ONE] * repeat):
            result = checked(server.measure(keys=QUICK_KEYS if quick else KEYS, connections=LOADS[load]["flight"], seed=seed,
                                            seconds=seconds, warm_up=warm_up(load)))
            answered += result["answered"]
            yield load, result
        check_sum(int(server.ask("eval", REDIS_SUM, 0)), answered)
