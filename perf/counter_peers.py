"""Increments of random string keys: the example `counter` with JSON over HTTP, and INCRBY in Redis.
In TypeScript, every call has a new idempotency key, which Redis checks and stores in a function (counter.lua). In C, none has, and Redis
gets the plain command. For HTTP/2, Redis gets pipelines of the same depth.

Each function starts its system once and yields (load, result) for every round. It fails at the end unless the counters add up
to the number of responses."""
import functools
import pathlib
from collections.abc import Iterator

import apps
import bench
import peer_systems
from site_setup import UDP, Failed, Result, Site, checked

SERVICE = "counter.v1.Counter"
KEY = "user-#######@example.com"  # probe_redis.c uses the same keys
KEYS, QUICK_KEYS = 100000, 10000
MANY, ONE, HTTP2 = "256 connections", "one connection", "HTTP/2"
LOADS = {MANY: {"flight": 256}, ONE: {"flight": 1}, HTTP2: {"flight": 256, "streams": 64}}
REDIS_SUM = "local sum = 0 for _, key in ipairs(redis.call('KEYS', 'user-*')) do sum = sum + redis.call('GET', key) end return sum"


def warm_up(load: str) -> int:
    return 100 + 10 * LOADS[load]["flight"]


def check_sum(found: int, answered: int) -> None:
    if found != answered:
        raise Failed(f"the counters add up to {found}, but {answered} increments were acknowledged")


def measure(site: Site, module: pathlib.Path, loads: list[str], idempotent: bool, seconds: float,
            quick: bool) -> Iterator[tuple[str, Result]]:
    site.start_maroon()
    site.deploy_optimized(module, SERVICE)
    add = functools.partial(site.http_load, site.gateway, path=f"/{SERVICE}/Add", expect=KEY, keys=QUICK_KEYS if quick else KEYS)
    answered = 0
    for load in loads:
        result = add(body=f'{{"name":"{KEY}","value":"1"}}', idempotent=int(idempotent), seconds=seconds, warm_up=warm_up(load),
                     **LOADS[load])
        answered += result["answered"]
        yield load, result
    check_sum(add(body=f'{{"name":"{KEY}"}}', sum='"value":"', **LOADS[HTTP2])["sum"], answered)
    site.wait_equal(120)
    if idempotent and (stored := site.metric(0, "maroon_idempotency_keys")) < answered:
        raise Failed(f"the cluster stores {stored:.0f} idempotency keys for {answered} calls")


def in_typescript(seconds: float, secure: bool, quick: bool, repeat: int = 1, fabric: str = UDP) -> Iterator[tuple[str, Result]]:
    module = apps.typescript("examples/typescript/counter")
    with Site(secure, fabric=fabric, shares_code=True) as site:
        yield from measure(site, module, list(LOADS) * repeat, True, seconds, quick)


def in_c(seconds: float, secure: bool, quick: bool, repeat: int = 1, fabric: str = UDP) -> Iterator[tuple[str, Result]]:
    with Site(secure, fabric=fabric, shares_code=True) as site:
        yield from measure(site, apps.build("examples/counter", site.workdir, ".wasm"), [MANY, HTTP2] * repeat, False, seconds, quick)


def redis(seconds: float, secure: bool, quick: bool, repeat: int = 1, idempotent: bool = True) -> Iterator[tuple[str, Result]]:
    with Site(secure) as site:
        server = peer_systems.Redis(site, "disk", tls=site.tls)
        server.ask("function", "load", (bench.ROOT / "perf/counter.lua").read_text())
        answered = 0
        for seed, load in enumerate((list(LOADS) if idempotent else [MANY, HTTP2]) * repeat):
            batch = LOADS[load].get("streams", 1)
            result = checked(server.measure(keys=QUICK_KEYS if quick else KEYS, connections=LOADS[load]["flight"] // batch, batch=batch,
                                            idempotent=int(idempotent), seed=seed, seconds=seconds, warm_up=warm_up(load) // batch))
            answered += result["answered"] * batch
            yield load, result
        check_sum(int(server.ask("eval", REDIS_SUM, 0)), answered)
        if idempotent and (stored := int(server.ask("dbsize"))) < answered:
            raise Failed(f"Redis stores {stored} keys for {answered} calls")
