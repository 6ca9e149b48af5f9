"""A workflow of three external calls and a timer of 1 ms, started over HTTP with an idempotency key, on maroon, Restate and DBOS.

Maroon runs three nodes on disk. Restate is one server with its default durability, and DBOS uses one PostgreSQL server. All call
the same mock. Each function starts its system once and yields (load, result) for every round. It fails unless every response has
the sum of three receipts, and the mock has received three calls for each.

With `delay_ms`, the mock takes that long, and only the highest load runs.

All three run TypeScript. The peers have default settings and telemetry off. The short warm-up of a quick run understates them."""
import functools
import json
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import apps
import bench
import peer_systems
from site_setup import UDP, Failed, Result, Site
from lib import http
from lib.paths import cache
from lib.process import wait_until

HERE = pathlib.Path(__file__).resolve().parent / "durable"
SERVICE = "workflow.v1.Workflow"
CALLS = 3
BODY, EXPECTED = '{"name":"order-#######"}', '{"name":"order-#######","total":300}'
ONE = "one connection"
SATURATED = {"64 connections": 64, "256 connections": 256}
SLOW_MS = 50
PORT = 5000
INGRESS, ADMIN = 8080, 9070  # of Restate
QUIET = {"DO_NOT_TRACK": "1", "RESTATE_DISABLE_TELEMETRY": "true", "RESTATE_LOG_FILTER": "warn", "RESTATE_LOGGING": "WARN"}


@functools.cache
def packages() -> pathlib.Path:
    """Restate's server and the two SDKs, from npm. All builds share one installation."""
    place: pathlib.Path = cache() / "durable-peers"
    if subprocess.run(["sh", bench.ROOT / "tests/store/install.sh", place, HERE]).returncode != 0:
        raise peer_systems.NotInstalled("npm cannot install Restate and DBOS")
    for script in HERE.glob("*.mjs"):
        shutil.copy(script, place)
    return place


def start_service(site: Site, script: pathlib.Path, mock: str, **environment: str) -> str:
    """Returns the address of the new host `service`."""
    address: str = site.network.add_host("service", 101)
    if site.tls:
        environment |= {"CERTIFICATE": site.ca, "KEY": str(site.tls[1]), "NODE_EXTRA_CA_CERTS": site.ca}
    site.start_server("service", "service", ["node", script],
                      {**QUIET, "NODE_ENV": "production", "PORT": str(PORT), "PROVIDER": site.url(mock), **environment})
    return address


def measure(site: Site, mock: str, address: str, path: str, seconds: float, quick: bool, repeat: int,
            delay_ms: int = 0) -> Iterator[tuple[str, Result]]:
    run = functools.partial(site.http_load, address, path=path, body=BODY, expect=EXPECTED, keys=10 ** BODY.count("#"), idempotent=1)
    saturated = list(SATURATED.items())
    loads = saturated[-1:] if delay_ms else [*saturated[:1 if quick else None], (ONE, 1)]
    answered = run(flight=32, warm_up=0, seconds=1 if quick else 5)["answered"]  # for connection pools and the JIT compiler
    for load, flight in loads * repeat:
        result = run(flight=flight, warm_up=flight, seconds=seconds if flight > 1 else seconds / 2)
        answered += result["answered"]
        # A slow system finishes its workflows in waves, so a count over a few seconds is off by up to a wave. Little's law is not.
        yield load, {**result, "counted_per_s": result["per_s"], "per_s": flight * 1e9 / result["latency"]["mean"]}
    calls = int(http.request(mock, "/calls").body)
    if calls != CALLS * answered:
        raise Failed(f"the mock received {calls} calls for {answered} workflows, expected {CALLS} for each")


def maroon(seconds: float, secure: bool, quick: bool, repeat: int = 1, fabric: str = UDP,
           delay_ms: int = 0) -> Iterator[tuple[str, Result]]:
    module = apps.typescript("perf/durable/workflow")
    with Site(secure, fabric=fabric, shares_code=True) as site:
        mock = site.start_mock("mock", delay_ms)
        site.start_maroon(gateway_keys={"outside-file": site.outside_file("workflow.v1.Provider", mock)})
        site.deploy_optimized(module, SERVICE)
        yield from measure(site, mock, site.gateway, f"/{SERVICE}/Run", seconds, quick, repeat, delay_ms)


def restate(seconds: float, secure: bool, quick: bool, repeat: int = 1, delay_ms: int = 0) -> Iterator[tuple[str, Result]]:
    """Restate's ingress has no TLS, so a secure run encrypts only its calls to the service and to the mock."""
    place = packages()
    with Site(secure) as site:
        mock = site.start_mock("mock", delay_ms)
        address = start_service(site, place / "restate.mjs", mock)
        site.start_server("restate", "service", [place / "node_modules/.bin/restate-server", "--base-dir", site.workdir / "restate"],
                          {**QUIET, **({"SSL_CERT_FILE": site.ca} if secure else {})})
        deployment = json.dumps({"uri": f"{'https' if secure else 'http'}://{address}:{PORT}"})
        wait_until(lambda: http.request(f"{address}:{ADMIN}", "/deployments", "POST", deployment, {"content-type": "application/json"})
                   .status in (200, 201), 60, "Restate has registered the service", alive=site.others)
        wait_until(lambda: b"Workflow" in http.request(f"{address}:{INGRESS}", "/restate/health").body, 60, "Restate serves it")
        yield from measure(site, mock, f"{address}:{INGRESS}", "/Workflow/run", seconds, quick, repeat, delay_ms)


def dbos(seconds: float, secure: bool, quick: bool, repeat: int = 1) -> Iterator[tuple[str, Result]]:
    place = packages()
    with Site(secure) as site:
        mock, database = site.start_mock("mock"), peer_systems.Postgres(site, standbys=0, tls=site.tls)
        url = (f"postgresql://{peer_systems.POSTGRES_USER}@{database.address}:{peer_systems.POSTGRES_PORT}/workflow"
               f"?sslmode={'no-verify' if secure else 'disable'}")
        address = f"{start_service(site, place / 'dbos.mjs', mock, DATABASE=url)}:{PORT}"
        site.trust(address)
        wait_until(lambda: http.request(address, "/").status, 60, "DBOS responds", alive=site.others)
        yield from measure(site, mock, address, "/", seconds, quick, repeat)
