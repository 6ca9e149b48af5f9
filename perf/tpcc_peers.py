"""TPC-C on maroon and on PostgreSQL. The results are not audited; tpcc/README.md describes the method. Needs root.

    ninja -C build maroon-node maroon-gateway maroonctl protoc-gen-maroon perf/perf-tpcc
    python3 perf/tpcc_peers.py                                  # both systems
    python3 perf/tpcc_peers.py maroon --quick --seconds 2       # a fiftieth of the rows
    python3 perf/tpcc_peers.py maroon --no-check --only client --profile node.perf

The last command records the leader for `perf report -i node.perf`. BUILD selects another build directory."""
import argparse
import collections
import concurrent.futures
import contextlib
import csv
import dataclasses
import functools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import apps
import bench
import peer_systems
from site_setup import UDP, Failed, Result, Site
from lib.process import wait_until

DRIVER = bench.BUILD / "perf/perf-tpcc"
SOURCES = bench.ROOT / "perf/tpcc"
CONDITIONS = range(1, 13)
DISTRICTS = 10
STATE_BYTES_BASE, STATE_BYTES_PER_WAREHOUSE = 1536 << 20, 128 << 20
POSTGRES_SETTINGS: dict[str, object] = {
    "shared_buffers": "2GB", "wal_buffers": "64MB", "max_wal_size": "8GB", "checkpoint_timeout": "30min", "work_mem": "64MB",
    "maintenance_work_mem": "256MB", "random_page_cost": 1.1, "jit": "off", "plan_cache_mode": "force_generic_plan",
}


@dataclasses.dataclass(frozen=True)
class Scale:
    warehouses: int = 4
    shrink: int = 1  # divides the numbers of items, customers and orders

    @property
    def flags(self) -> list[str]:
        return [f"--warehouses={self.warehouses}", f"--shrink={self.shrink}"]


FULL, QUICK = Scale(), Scale(shrink=50)


@functools.cache
def module() -> pathlib.Path:
    """Also compiles the module into maroon/code beside it, as each node would otherwise do in the background."""
    built: pathlib.Path = apps.build("examples/tpcc", apps.scratch(), ".wasm")
    subprocess.run([bench.BUILD / "maroonctl", "app", "sandbox", built], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True,
                   env={**os.environ, "XDG_CACHE_HOME": str(built.parent), "MAROON_COMPILERS": "gcc,clang"})
    return built


@functools.cache
def population(scale: Scale) -> list[pathlib.Path]:
    """One CSV file for each table, named after it. The largest comes first."""
    directory = apps.scratch()
    subprocess.run([DRIVER, *scale.flags, "--seed=0", "populate", directory], check=True)
    return sorted(directory.iterdir(), key=lambda path: -path.stat().st_size)


def in_parallel(load: Callable[[pathlib.Path], None], files: list[pathlib.Path]) -> None:
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(load, files))


class Database:
    """A running system. A subclass starts and loads it."""
    ROWS: dict[str, tuple[str, int]]  # by transport: the title of its result, and the transactions in flight

    def __init__(self, site: Site, scale: Scale) -> None:
        self.site, self.scale = site, scale
        self.arguments: dict[str, list[str]] = {}  # of the driver, by transport
        self.committed: collections.Counter[str] = collections.Counter()
        self.runs = 0

    def query(self, statement: str) -> list[list[str]]:
        """Returns the column names, and then the rows."""
        raise NotImplementedError

    def servers_cpu_ns(self) -> list[int]:
        raise NotImplementedError

    def run(self, transport: str, *flags: str) -> Result:
        """Runs the driver. The n-th run has the same seed on every system. "cpu_ns" is that of the busiest server."""
        self.runs += 1
        command = [str(DRIVER), *self.scale.flags, f"--seed={self.runs}", *flags, transport, *self.arguments[transport]]
        result: Result = {}
        responses = []
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
            assert driver.stdout
            driver.stdout.readline()  # the warm-up has ended
            before = self.servers_cpu_ns()
            for message in map(json.loads, driver.stdout):
                if "per_s" in message:
                    result = message
                    break
                responses.append(message)
            used_ns = max(end - start for start, end in zip(before, self.servers_cpu_ns()))
        if driver.returncode:
            raise Failed(f"{' '.join(command)} exited with status {driver.returncode}")
        self.committed.update(result["committed"])
        return result | {"cpu_ns": used_ns / result["count"]} | ({"responses": responses} if responses else {})

    def measure(self, transport: str, seconds: float) -> tuple[str, Result]:
        title, terminals = self.ROWS[transport]
        return title, self.run(transport, f"--terminals={terminals}", f"--warm-up-ms={seconds * 250:.0f}", f"--run-ms={seconds * 1000:.0f}")

    def check(self) -> None:
        """Raises Failed unless the tables are consistent, and hold exactly the transactions that were acknowledged."""
        found = {name: int(value) for name, value in self.query((SOURCES / "consistency.sql").read_text())[1:]}
        violated = [number for number in CONDITIONS if found[str(number)]]
        if violated:
            raise Failed(f"the tables violate the TPC-C consistency conditions {violated}")
        # A delivery skips a district without pending orders. Only a shrunken database runs out of them.
        skipped = DISTRICTS * self.committed["Delivery"] - found["deliveries"]
        if ((found["orders"], found["payments"]) != (self.committed["NewOrder"], self.committed["Payment"])
                or skipped < 0 or (skipped and self.scale.shrink == 1)):
            raise Failed(f"the tables do not match the responses: they have {found}, but the driver counted {dict(self.committed)}")


class Maroon(Database):
    ROWS = {"client": ("C client", 128), "http": ("HTTP", 16)}

    def __init__(self, site: Site, scale: Scale) -> None:
        super().__init__(site, scale)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            built, files = pool.submit(module), pool.submit(population, scale)
            site.start_maroon({"state-bytes": STATE_BYTES_BASE + STATE_BYTES_PER_WAREHOUSE * scale.warehouses}, {"http-import": "on"})
        for node in site.nodes:
            shutil.copytree(built.result().parent / "maroon/code", site.workdir / f"{node.name}.data/code", dirs_exist_ok=True)
        site.deploy_optimized(built.result(), "tpcc.v1.Tpcc")
        in_parallel(self.load, files.result())
        site.wait_equal(120)
        for node in site.nodes:
            mapped = pathlib.Path(f"/proc/{node.pid}/maps").read_text()
            if "-gcc.so" not in mapped and "-clang.so" not in mapped:
                raise Failed(f"{node.name} runs unoptimized code; install gcc")
        self.arguments = {"client": site.client_settings(), "http": [*site.gateway.split(":"), site.ca]}

    def load(self, file: pathlib.Path, *flags: str) -> None:
        gateway = [f"https://{self.site.gateway}", "--ca-file", self.site.ca] if self.site.secure else [self.site.gateway]
        self.site.ctl("import", file.stem, file, "--gateway", *gateway, *flags, admin=False)

    def query(self, statement: str) -> list[list[str]]:
        self.site.wait_equal(120)
        # The space keeps a leading comment from looking like a flag.
        return list(csv.reader(self.site.ctl("sql", "--format", "csv", f" {statement}").splitlines()))

    def servers_cpu_ns(self) -> list[int]:
        return list(self.site.nodes_cpu_ns())


class Postgres(Database):
    ROWS = {"postgres": ("16 connections", 16)}

    def __init__(self, site: Site, scale: Scale) -> None:
        super().__init__(site, scale)
        servers = peer_systems.Postgres(site, standbys=1, tls=site.tls, settings=POSTGRES_SETTINGS)
        self.primary = site.others[-2]
        security = f"sslmode=verify-ca sslrootcert={site.ca}" if site.secure else "sslmode=disable"
        connection = f"host={servers.address} port={peer_systems.POSTGRES_PORT} user={peer_systems.POSTGRES_USER} {security}"
        self.psql = [peer_systems.program("psql", servers.programs), "-Xq", "--csv", "-v", "ON_ERROR_STOP=1", connection]
        self.arguments = {"postgres": [connection]}
        self.query((SOURCES / "tables.sql").read_text())
        in_parallel(self.load, population(scale))
        for script in ("indexes.sql", "procedures.sql"):
            self.query((SOURCES / script).read_text())
        # No checkpoint follows: it would fill a short run with the full-page writes that a long run spreads over 30 minutes.
        position = self.query("VACUUM ANALYZE; SELECT pg_current_wal_flush_lsn()")[1][0]
        wait_until(lambda: self.query(f"SELECT replay_lsn >= '{position}' FROM pg_stat_replication")[1:] == [["t"]], 300,
                   "the standby has replayed the load", alive=site.others)

    def load(self, file: pathlib.Path) -> None:
        self.query(f"BEGIN; TRUNCATE {file.stem};\n\\copy {file.stem} FROM '{file}' (FORMAT csv, HEADER, FREEZE)\nCOMMIT")

    def query(self, statement: str) -> list[list[str]]:
        done = subprocess.run(self.psql, input=statement, stdout=subprocess.PIPE, text=True, check=True)
        return list(csv.reader(done.stdout.splitlines()))

    def servers_cpu_ns(self) -> list[int]:
        """The primary: its postmaster, and the children that run or have exited."""
        ticks = 0
        for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                fields = path.read_text().rpartition(")")[2].split()
                if self.primary.pid in (int(path.parent.name), int(fields[1])):
                    ticks += sum(map(int, fields[11:15]))  # utime, stime, cutime, cstime
        return [ticks * 10**9 // os.sysconf("SC_CLK_TCK")]


def checked_rows(system: type[Database], seconds: float, secure: bool, quick: bool, scale: Scale = FULL,
                 fabric: str = UDP) -> Iterator[tuple[str, Result]]:
    with Site(secure, fabric=fabric) as site:
        database = system(site, QUICK if quick else scale)
        if not quick:
            os.sync()  # keeps the writeback of the load out of the measurement
        rows = [database.measure(transport, seconds) for transport in system.ROWS]
        database.check()
    yield from rows


def maroon(seconds: float, secure: bool, quick: bool, fabric: str = UDP) -> Iterator[tuple[str, Result]]:
    return checked_rows(Maroon, seconds, secure, quick, fabric=fabric)


def postgres(seconds: float, secure: bool, quick: bool) -> Iterator[tuple[str, Result]]:
    return checked_rows(Postgres, seconds, secure, quick)


@contextlib.contextmanager
def profiled(site: Site, path: str | None) -> Iterator[None]:
    if not path or not site.nodes:
        yield
        return
    with subprocess.Popen(["perf", "record", "-q", "-g", "-e", "cpu-clock", "-o", path, "-p", str(site.nodes[site.leader()].pid)]) as perf:
        try:
            yield
        finally:
            perf.terminate()


def report(system: type[Database], options: argparse.Namespace) -> None:
    transports = [transport for transport in system.ROWS if options.only in (None, transport)]
    if not transports:
        return
    with Site(options.secure) as site:
        start = time.monotonic()
        database = system(site, dataclasses.replace(QUICK if options.quick else FULL, warehouses=options.warehouses))
        if not options.quick:
            os.sync()
        print(f"{system.__name__}: started and loaded in {time.monotonic() - start:.1f} s", flush=True)
        with profiled(site, options.profile):
            for transport in transports:
                title, result = database.measure(transport, options.seconds)
                latency = ", ".join(f"{name} {value / 1e6:.1f} ms" for name, value in result["latency"].items())
                print(f"  {title}: {result['per_s']:,.0f}/s, {result['cpu_ns'] / 1000:,.1f} us of CPU each, {latency}", flush=True)
        if not options.no_check:
            start = time.monotonic()
            database.check()
            print(f"  the consistency conditions hold; checked in {time.monotonic() - start:.1f} s", flush=True)


def main() -> None:
    systems = {"maroon": Maroon, "postgres": Postgres}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("system", nargs="?", choices=systems)
    parser.add_argument("--seconds", type=float, default=10, help="of each measurement")
    parser.add_argument("--warehouses", type=int, default=FULL.warehouses)
    parser.add_argument("--quick", action="store_true", help="shrink the tables")
    parser.add_argument("--secure", action="store_true", help="encrypt client and replication traffic")
    parser.add_argument("--only", choices=Maroon.ROWS, help="measure one of maroon's transports")
    parser.add_argument("--no-check", action="store_true", help="skip the consistency conditions")
    parser.add_argument("--profile", metavar="FILE", help="record maroon's leader with perf")
    options = parser.parse_args()
    try:
        for name in [options.system] if options.system else systems:
            report(systems[name], options)
    except (Failed, peer_systems.NotInstalled) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
