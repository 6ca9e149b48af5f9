"""A PostgreSQL server of the test's own, and maroon-sink processes that write to it.

    postgres = Postgres(cluster)             # skips the scenario if PostgreSQL or the sink is missing
    sink = postgres.sink("sink", readers).start()
    postgres.rows("select * from shop_order")"""
import json
import os
import pathlib
import shutil
import signal
import subprocess

from . import cluster as c
from . import scenario
from .process import Process, wait_until

SINK = c.BUILD / "cmd/sink/maroon-sink"
PASSWORD = "s3cret-of-the-sink"


def programs():
    found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
    if not found or not SINK.exists():
        scenario.skip("needs PostgreSQL (deploy/install-deps.sh servers), and libpq at build time")
    return found[-1].parent


class Server(Process):
    def kill(self):
        """Backends have process groups of their own, so the server must end them."""
        self.signal(signal.SIGQUIT)
        if self.popen is not None:
            self.popen.wait()


class Postgres:
    """It listens only on a Unix socket in the working directory. The sink's role owns the database, and is no superuser."""

    def __init__(self, cluster):
        self.cluster, self.programs = cluster, programs()
        self.directory = cluster.workdir / "postgres"
        self.directory.mkdir()
        self.user = user = "nobody" if os.geteuid() == 0 else None  # the server refuses to run as root
        if user:
            cluster.workdir.chmod(0o711)
            shutil.chown(self.directory, user)
        data = self.directory / "data"
        initdb = Process("initdb", [self.programs / "initdb", "-D", data, "-U", "admin", "--no-sync", "--no-locale", "-E", "UTF8"],
                         cluster.workdir, user=user).start()
        assert initdb.popen.wait() == 0, initdb.tail()
        (data / "pg_hba.conf").write_text("local all admin trust\nlocal all all password\n")
        self.server = Server("postgres", [self.programs / "postgres", "-D", data, "-k", self.directory, "-h", "", "-p", "5432", "-F",
                                          "-c", "shared_buffers=32MB", "-c", "wal_level=logical"], cluster.workdir, user=user)
        cluster.others.append(self.server)
        self.start()
        self.run(f"create role sink login password '{PASSWORD}'; create database analytics owner sink", "postgres")
        self.target = f"host={self.directory} port=5432 dbname=analytics user=sink password={PASSWORD}"

    def start(self):
        self.server.start()
        wait_until(lambda: self.run("select 1", "postgres"), 300, "PostgreSQL accepts connections", 0.2, alive=[self.server])

    def pooler(self):
        """Starts PgBouncer in transaction mode with one server connection, and returns its connection string."""
        config = self.directory / "pgbouncer.ini"
        config.write_text(f"[databases]\nanalytics = {self.target}\n[pgbouncer]\nunix_socket_dir = {self.directory}\nauth_type = any\n"
                          "pool_mode = transaction\ndefault_pool_size = 1\n")
        process = Process("pgbouncer", ["/usr/sbin/pgbouncer", config], self.cluster.workdir, user=self.user).start()
        self.cluster.others.append(process)
        target = f"host={self.directory} port=6432 dbname=analytics user=sink"
        wait_until(lambda: self.run("select 1", target), 300, "PgBouncer accepts connections", 0.2, alive=[process])
        return target

    def crash(self):
        self.server.kill()
        self.start()

    def run(self, sql, database="analytics"):
        """Raises OSError if a statement fails."""
        done = subprocess.run([self.programs / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", self.directory, "-p", "5432", "-U", "admin",
                               database], input=sql, capture_output=True, encoding="utf-8", check=False,
                              env={"PGCLIENTENCODING": "UTF8", "PGTZ": "UTC"})
        if done.returncode:
            raise OSError(done.stderr)
        return done.stdout.strip()

    def rows(self, query):
        return json.loads(self.run(f"select coalesce(json_agg(q), '[]') from ({query}) q"))

    def columns(self, table):
        """{name: type}"""
        return {row["name"]: row["type"] for row in self.rows(
            f"select attname as name, format_type(atttypid, atttypmod) as type from pg_attribute where attrelid = '{table}'::regclass "
            "and attnum > 0 order by attnum")}

    def tables(self, schema="public"):
        return set(self.run(f"select tablename from pg_tables where schemaname = '{schema}'").splitlines())

    def epoch(self, schema="public"):
        return int(self.run(f"select split_part(cursor, '-', 2) from {schema}.maroon_sink") or -1)

    def sink(self, name, readers, *flags):
        process = Process(name, [SINK, "postgres", "--from", ",".join(readers), "--to", self.target, *flags], self.cluster.workdir)
        self.cluster.others.append(process)
        return process

    def once(self, readers, *flags, status=0):
        """Runs a sink with --once, and returns its log."""
        done = subprocess.run([SINK, "postgres", "--once", "--from", ",".join(readers), "--to", self.target, *map(str, flags)],
                              capture_output=True, text=True, timeout=600, check=False)
        assert done.returncode == status and PASSWORD not in done.stderr, (done.returncode, done.stderr)
        return done.stderr
