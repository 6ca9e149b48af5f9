"""What maroon is measured beside: Redis, PostgreSQL and etcd, three members each, in network namespaces on the bridge of a cluster
(cluster.Bench), with all their data in its work directory. They run as its `others` do, so they end with it."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
from typing import Any

import bench
import cluster
from lib.cluster import Cluster
from lib.etcd import CLIENT_PORT, Etcd
from lib.process import Process, wait_until

REDIS_PORT = 6379
POSTGRES_PORT = 5432
POSTGRES_USER = "postgres"  # of the machine, made by the package (it refuses to run as root), and of the database
ACCOUNTS = 1000  # as many as maroon's client uses
HOW_TO_INSTALL = "sh deploy/install-deps.sh peers installs it"
TRANSFER = f"""\\set a random(1, {ACCOUNTS})
\\set b 1 + (:a + random(0, {ACCOUNTS - 2})) % {ACCOUNTS}
UPDATE accounts SET balance = balance + CASE id WHEN :a THEN -1 ELSE 1 END WHERE id IN (:a, :b);
"""
Result = dict[str, Any]  # what a probe says


class NotInstalled(Exception):
    pass


def program(name: str, directory: pathlib.Path | None = None) -> str:
    found = shutil.which(name, path=str(directory) if directory else None)
    if not found:
        raise NotInstalled(f"there is no {name}: {HOW_TO_INSTALL}")
    return found


def output(*command: object) -> str:
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=60).stdout.strip()


class Redis:
    """A master and two replicas, each on a host of its own or all behind the loopback interface. On disk each appends to its file and
    syncs it before it answers anybody, so a WAIT that one replica has answered means two synced copies (Redis 7.0 has no WAITAOF, and
    needs none for this)."""

    def __init__(self, running: Cluster, durability: str, local: bool = False,
                 tls: tuple[pathlib.Path, pathlib.Path] | None = None) -> None:
        """`tls`: a certificate and its key, to encrypt client and replication traffic."""
        server = program("redis-server")
        self.running, self.address, self.ca = running, "", str(tls[0]) if tls else ""
        listen = ["--port", 0, "--tls-port", REDIS_PORT, "--tls-cert-file", tls[0], "--tls-key-file", tls[1], "--tls-ca-cert-file", tls[0],
                  "--tls-auth-clients", "no", "--tls-replication", "yes"] if tls else ["--port", REDIS_PORT]
        for index in range(3):
            name = f"r{index}"
            address = f"127.0.0.{1 + index}" if local else running.network.add_host(name, 10 + index)
            data = running.workdir / f"{name}.data"
            data.mkdir()
            process = Process(name, [
                server, "--bind", address, *listen, "--protected-mode", "no", "--dir", data, "--save", "",
                "--appendonly", "yes" if durability == "disk" else "no", "--appendfsync", "always",
                "--auto-aof-rewrite-percentage", 0, "--repl-diskless-sync-delay", 0,
                "--client-output-buffer-limit", "replica", 0, 0, 0,  # a replica that lags is not thrown out
                *(["--replicaof", self.address, REDIS_PORT] if index else []),
            ], running.workdir, None if local else running.network.namespace(name))
            process.own_session = False  # as maroon's nodes
            running.others.append(process.start())
            self.address = self.address or address
        wait_until(lambda: self.ask("wait", 2, 100) == "2", 60, "Redis has two replicas", alive=running.others)

    def ask(self, *command: object) -> str:
        return output(program("redis-cli"), "-h", self.address, *(["--tls", "--cacert", self.ca] if self.ca else []), *command)

    @property
    def servers(self) -> list[Process]:
        """The master first."""
        return list(self.running.others[-3:])

    def load_functions(self, path: pathlib.Path) -> None:
        with open(path) as library:
            subprocess.run([program("redis-cli"), "-h", self.address, "-x", "FUNCTION", "LOAD", "REPLACE"], stdin=library, check=True,
                           stdout=subprocess.DEVNULL, timeout=60)

    def measure(self, **options: object) -> Result | None:
        result: Result | None = bench.probe(bench.PROBE, "redis", address=self.address, port=REDIS_PORT, ca=self.ca, **options)
        return result


class Postmaster(Process):
    """Ends at once but in order: killed, it would leave shared memory behind."""

    def kill(self) -> None:
        if self.alive():
            os.kill(self.pid, signal.SIGQUIT)
            try:
                self.popen.wait(20)
            except subprocess.TimeoutExpired:
                pass
        super().kill()


class Postgres:
    """A primary and its standbys; a commit waits until it is synced here and, if there are any, on one of them."""

    def __init__(self, running: Cluster, standbys: int = 2, tls: tuple[pathlib.Path, pathlib.Path] | None = None,
                 settings: dict[str, object] | None = None) -> None:
        """`tls`: a certificate and its key; the servers then accept only TLS. `settings` apply to all servers."""
        self.settings: dict[str, object] = {"ssl": "on" if tls else "off", **(settings or {})}
        newest = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(re.sub(r"\D", "", path.parent.name) or 0))
        self.programs = newest[-1] if newest else None
        self.running = running
        running.workdir.chmod(0o755)  # its user has to get to its data
        names = [f"q{index}" for index in range(1 + standbys)]
        self.standbys = names[1:]
        self.address, *others = [running.network.add_host(name, 10 + index) for index, name in enumerate(names)]
        primary = self._directory(names[0])
        self._do(names[0], "initdb", "-D", primary, "-U", POSTGRES_USER, "--auth=trust", "--no-sync", "--no-locale", "-E", "UTF8")
        for source, name in zip(tls or (), ("server.crt", "server.key")):
            shutil.chown(shutil.copy(source, primary / name), POSTGRES_USER)
        with open(primary / "pg_hba.conf", "a") as rules:
            rules.writelines(f"{'hostssl' if tls else 'host'} {database} all samenet trust\n" for database in ("all", "replication"))
        self._start(names[0], self.address, primary)
        wait_until(lambda: self.ask("SELECT 1") == "1", 60, "PostgreSQL answers", alive=running.others)
        for name, address in zip(self.standbys, others):
            copy = self._directory(name)
            self._do(name, "pg_basebackup", "-D", copy, "-h", self.address, "-p", POSTGRES_PORT, "-U", POSTGRES_USER, "-R", "-c", "fast",
                     "--no-sync")
            self._start(name, address, copy)
        wait_until(lambda: self.ask("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == str(standbys), 60,
                   "PostgreSQL has its standbys", alive=running.others)
        self.ask("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL) WITH (fillfactor = 50);"
                 f"INSERT INTO accounts SELECT id, 1000000 FROM generate_series(1, {ACCOUNTS}) AS id; VACUUM ANALYZE accounts")

    def _directory(self, name: str) -> pathlib.Path:
        path = pathlib.Path(self.running.workdir, f"{name}.data")
        path.mkdir(mode=0o700)
        shutil.chown(path, POSTGRES_USER)
        return path

    def _process(self, kind: type[Process], name: str, command: list[Any]) -> Process:
        command[0] = program(command[0], self.programs)
        process = kind(name, command, self.running.workdir, self.running.network.namespace(name.split("-")[0]), user=POSTGRES_USER)
        process.environment["HOME"] = str(self.running.workdir)  # with TLS, libpq fails if it cannot look for a certificate there
        process.own_session = False
        return process

    def _do(self, host: str, *command: object) -> None:
        process = self._process(Process, f"{host}-{command[0]}", list(command)).start()
        status = process.popen.wait(120)
        assert status == 0, f"{command[0]}: status {status}: {process.tail(5)}"

    def _start(self, name: str, address: str, data: pathlib.Path) -> None:
        settings = {
            "listen_addresses": address, "port": POSTGRES_PORT, "unix_socket_directories": "", "cluster_name": name,
            "synchronous_standby_names": f"ANY 1 ({', '.join(self.standbys)})" if self.standbys and address == self.address else "",
            **self.settings,
        }
        command = ["postgres", "-D", data] + [word for key, value in settings.items() for word in ("-c", f"{key}={value}")]
        self.running.others.append(self._process(Postmaster, name, command).start())

    def ask(self, statements: str) -> str:
        return output(program("psql", self.programs), "-h", self.address, "-p", POSTGRES_PORT, "-U", POSTGRES_USER, "-XAtq",
                      *[word for statement in statements.split(";") for word in ("-c", statement)], "postgres")

    def measure(self, seconds: int) -> Result:
        """Transfers as a prepared statement, one in flight. The first tenth is warm-up."""
        work = self.running.workdir
        (work / "transfer.sql").write_text(TRANSFER)
        done = subprocess.run([program("pgbench", self.programs), "-h", self.address, "-p", str(POSTGRES_PORT), "-U", POSTGRES_USER, "-n",
                               "-M", "prepared", "-f", "transfer.sql", "-T", str(seconds), "--log", "--log-prefix=transfers", "postgres"],
                              cwd=work, capture_output=True, text=True, timeout=bench.PROBE_SECONDS)
        assert done.returncode == 0, f"pgbench: status {done.returncode}: {done.stderr[-300:]}"
        took_ns = []
        for path in work.glob("transfers.*"):
            took_ns += [int(line.split()[2]) * 1000 for line in path.read_text().splitlines()]
            path.unlink()
        return {"latency": bench.latency(took_ns[len(took_ns) // 10:])}


class Puts:
    """Three etcd members; one put at a time through the HTTP gateway that maroon uses, too."""

    def __init__(self, running: cluster.Bench) -> None:
        program("etcd")
        running.etcd = Etcd(running.network, running.workdir)
        running.etcd.start()
        self.address = running.etcd.addresses[0]

    def measure(self, seconds: int) -> Result | None:
        result: Result | None = bench.probe(
            bench.PROBE, "http", address=self.address, port=CLIENT_PORT, path="/v3/kv/put", flight=1, warm_up=100, seconds=seconds,
            body='{"key":"L3BlcmY=","value":"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMQ=="}')
        return result
