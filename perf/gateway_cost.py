"""Profile `gateway`: the CPU time that a gateway spends on one bank transfer, for each protocol, compared with the previous release.

h2load calls one node through one gateway on the loopback. Each measurement starts a new gateway, and subtracts the cost of a short run
from that of a long one, which removes the handshakes. A call that moves no money fails the profile.

All three programs share one core. A gateway polls while it waits, so with --own-core its CPU time also includes the time by which the
node and the client are slower. Medians vary between runs by several percent."""
import argparse
import base64
import dataclasses
import functools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import time
from typing import Any

import bench
from lib import http, local, released
from lib.process import Process, wait_until
from lib.released import RELEASE
from site_setup import Failed, Site, cpu_ns

COPIED_OPTIONS = ("optimization", "debug", "b_ndebug", "b_lto")  # the release is built with this build's values
REQUIRED_OPTIONS: dict[str, object] = {"b_pgo": "off", "b_sanitize": "none", "perf_marks": False}  # it cannot be built with others
IN_FLIGHT, STREAMS = 256, 64
SHORT_RUN_CALLS = 10 * IN_FLIGHT
TRANSFER = "/bank.v1.Bank/Transfer"
JSON_BODY = b'{"from":"1","to":"2","amount":"1"}'
GRPC_BODY = b"\0\0\0\0\6" + b"\x08\1\x10\2\x18\1"  # the frame's header, and the same request
ISSUER = "https://issuer.invalid"  # never contacted: the keys come from a file


@dataclasses.dataclass(frozen=True)
class Setup:
    """A row of the table. `target` is the highest acceptable ratio to the release."""
    title: str
    target: float | None
    released: bool = False
    tls: bool = False
    grpc: bool = False
    jwt: bool = False


BASELINE = Setup(f"{RELEASE}, HTTP/1.1", None, released=True)
SETUPS = (BASELINE,
          Setup("HTTP/1.1", 1.03),
          Setup("HTTP/1.1 over TLS", 2, tls=True),
          Setup("gRPC over TLS", 0.65, tls=True, grpc=True),
          Setup("gRPC over TLS, cached JWT", 1.1, tls=True, grpc=True, jwt=True))


def released_gateway() -> pathlib.Path:
    """Builds the release's gateway with the compiler options of this build, once for each set of options."""
    options = bench.build_options()
    for name, value in REQUIRED_OPTIONS.items():
        if options[name] not in (value, []):
            raise Failed(f"{bench.BUILD} has {name}={options[name]}, so it cannot be compared with {RELEASE}; use a default build")
    settings = [f"{name}={str(options[name]).lower()}" for name in COPIED_OPTIONS]
    directory: pathlib.Path = released.built("-".join([RELEASE, "gateway", *settings]),
                                             ["-Dtests=false", *(f"-D{setting}" for setting in settings)], ["maroon-gateway"])
    return directory / "maroon-gateway"


def openssl(directory: pathlib.Path, *words: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *words], cwd=directory, input=data, capture_output=True, check=True).stdout


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def create_issuer(directory: pathlib.Path) -> str:
    """Writes auth.conf and the issuer's key set, and returns an RS256 token."""
    openssl(directory, "genrsa", "-out", "issuer.key", "2048")
    modulus = bytes.fromhex(openssl(directory, "rsa", "-in", "issuer.key", "-noout", "-modulus").decode().partition("=")[2])
    (directory / "jwks.json").write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "n": base64url(modulus), "e": "AQAB"}]}))
    (directory / "auth.conf").write_text(f"[issuer bench]\nurl = {ISSUER}\njwks-file = {directory}/jwks.json\naudience = bank\n"
                                         "roles-claim = roles\nroles = staff\n")
    claims = {"iss": ISSUER, "aud": "bank", "sub": "5f1c9a52-7d0e-4b8a-9c63-2e41d7b0a8f4", "exp": int(time.time()) + 86400,
              "roles": ["staff"]}
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256", "typ": "JWT", "kid": "1"}, claims))
    return f"{signed}.{base64url(openssl(directory, 'dgst', '-sha256', '-sign', 'issuer.key', data=signed.encode()))}"


class Transfers:
    """The workload: one node, and a new gateway for each measurement."""

    def __init__(self, site: Site, old_gateway: pathlib.Path, own_core: bool) -> None:
        self.site, self.old_gateway = site, old_gateway
        self.directory: pathlib.Path = site.workdir
        cores = sorted(os.sched_getaffinity(0))
        self.core, self.gateway_core = cores[-1], cores[0] if own_core else cores[-1]
        self.port: int = local.free_port()
        self.key_range = 0
        self.address = f"127.0.0.1:{self.port}"
        self.token = create_issuer(self.directory)
        self.start("node", self.core, bench.BUILD / "maroon-node", "--applications", "bank", "--port", self.port,
                   "--admin", f"127.0.0.1:{self.port + 1}", "--data-dir", self.directory / "data")

    def start(self, name: str, core: int, *command: object) -> Process:
        return self.site.start_server(name, None, ["taskset", "--cpu-list", core, *command])

    def credentials(self, setup: Setup) -> dict[str, str]:
        return {"authorization": f"Bearer {self.token}"} if setup.jwt else {}

    def call(self, setup: Setup, method: str, **message: str) -> Any:
        answer = http.call(self.address, "bank.v1.Bank", method, message, headers=self.credentials(setup))
        if answer.status != 200:
            raise Failed(f"{setup.title}: {method} failed: {answer}")
        return answer.json()

    def received(self, setup: Setup) -> int:
        return int(self.call(setup, "Balance", account="2")["balance"])

    def start_gateway(self, setup: Setup) -> Process:
        self.key_range += 1
        program = self.old_gateway if setup.released else bench.BUILD / "maroon-gateway"
        flags = ["--auth-file", "auth.conf"] if setup.jwt else []
        http.SECURED.clear()
        if setup.tls:
            assert self.site.tls
            flags += [f"--http-certificate-file={self.site.tls[0]}", f"--http-key-file={self.site.tls[1]}"]
            self.site.trust(self.address)
        gateway = self.start(f"gateway{self.key_range}", self.gateway_core, program, "--key-range", self.key_range,
                             "--http-port", self.port, "--node-urls", f"/ip4/127.0.0.1/udp/{self.port}", *flags)
        wait_until(lambda: http.request(self.address, "/readyz").status == 200, 120, "the gateway is ready", alive=[gateway])
        return gateway

    def run(self, setup: Setup, gateway: Process, calls: int) -> tuple[float, float]:
        """Makes the calls on new connections, and returns the gateway's CPU time and the elapsed time, in seconds."""
        (self.directory / "body").write_bytes(GRPC_BODY if setup.grpc else JSON_BODY)
        headers = {"content-type": "application/grpc", "te": "trailers"} if setup.grpc else {"content-type": "application/json"}
        shape = [f"--clients={IN_FLIGHT // STREAMS}", f"--max-concurrent-streams={STREAMS}", "--npn-list=h2"] if setup.grpc \
            else [f"--clients={IN_FLIGHT}", "--h1"]
        command = ["taskset", "--cpu-list", str(self.core), "h2load", *shape, "--data=body", f"--requests={calls}",
                   *(f"--header={name}: {value}" for name, value in (headers | self.credentials(setup)).items()),
                   self.site.url(self.address) + TRANSFER]
        opening = self.received(setup)
        began_cpu_ns, began_s = cpu_ns(gateway.pid), time.monotonic()
        done = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=600)
        took = (cpu_ns(gateway.pid) - began_cpu_ns) / 1e9, time.monotonic() - began_s

        # h2load counts HTTP 200 as a success, even with a gRPC error, so the balance decides.
        moved, report = self.received(setup) - opening, done.stdout + done.stderr
        if moved != calls or f" {calls} succeeded," not in report or f" {calls} 2xx," not in report:
            raise Failed(f"{setup.title}: {calls} transfers of 1 raised the balance by {moved}, and h2load reports:\n{report}")
        return took

    def measure(self, setup: Setup, calls: int) -> dict[str, Any]:
        gateway = self.start_gateway(setup)
        self.call(setup, "Deposit", account="1", amount=str(3 * SHORT_RUN_CALLS + calls))
        self.run(setup, gateway, SHORT_RUN_CALLS)  # warm-up
        short_cpu_s, short_s = self.run(setup, gateway, SHORT_RUN_CALLS)
        long_cpu_s, long_s = self.run(setup, gateway, SHORT_RUN_CALLS + calls)
        gateway.stop()
        cpu_s, elapsed_s = long_cpu_s - short_cpu_s, long_s - short_s
        if cpu_s <= 0:
            raise Failed(f"{setup.title}: the long run cost no more than the short one; raise --calls above {calls}")
        return {"cpu_ns_per_call": 1e9 * cpu_s / calls, "per_s": calls / elapsed_s, "cores": cpu_s / elapsed_s, "short_cpu_s": short_cpu_s}


def markdown(rows: bench.Rows) -> str:
    """Each ratio compares two measurements of the same round."""
    head = ["gateway", "CPU per call", f"ratio to {RELEASE}", "range of the rounds", "target", "calls per second", "cores used"]
    table = []
    for setup in SETUPS:
        ratios = [run["cpu_ns_per_call"] / baseline["cpu_ns_per_call"]
                  for run, baseline in zip(rows.results[setup.title], rows.results[BASELINE.title])]
        ratio = statistics.median(ratios)
        comparison = ["", "", ""] if setup.target is None else [
            f"{ratio:.3f}", f"{min(ratios):.2f} to {max(ratios):.2f}", f"{setup.target:g}: {'met' if ratio <= setup.target else 'missed'}"]
        table.append([setup.title, f"{rows.median(setup.title, 'cpu_ns_per_call') / 1000:.2f} us", *comparison,
                      f"{rows.median(setup.title, 'per_s'):,.0f}", f"{rows.median(setup.title, 'cores'):.2f}"])
    return str(bench.markdown(head, table))


def gateway(options: argparse.Namespace) -> None:
    calls = options.calls or (10000 if options.quick else 200000)
    rows = bench.Rows(options.repeat)
    try:
        if not shutil.which("h2load"):
            raise Failed("h2load is missing; install the package nghttp2-client")
        old_gateway = released_gateway()
        with Site(secure=True, bridged=False) as site:
            transfers = Transfers(site, old_gateway, options.own_core)
            for setup in SETUPS:
                rows.add(setup.title, functools.partial(transfers.measure, setup, calls))
            rows.measure()
    except Failed as error:
        bench.not_measured("gateway", str(error))
        return
    placement = "the gateway on its own core" if options.own_core else "gateway, node and client on one core"
    bench.report("gateway", f"{markdown(rows)}\n{IN_FLIGHT} calls in flight; {placement}; medians of {options.repeat} rounds of "
                            f"{calls:,} calls.")
    bench.save("gateway", rows, {"calls": calls, "own_core": options.own_core})
