"""A maroon-reader for a Solo or a Cluster, secured if they are.

    reader = Reader(cluster, solo)           # or Reader(cluster), for the nodes of a Cluster
    reader.wait_current()                    # it has executed all that the nodes have committed
    reader.request("/v1/status").json()      # with the admin identity or the token, where one is needed
    solo.ctl("sql", "--reader", reader.address, "select 1")"""
import os
import pathlib
import signal
import socket
import threading
import time
from concurrent import futures

from . import asan, http
from . import cluster as c
from .process import Process, wait_until

READER = c.BUILD / "maroon-reader"


def free_address():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def flag_of(process, name):
    """The last value of a flag in a command, or None."""
    words = [part for word in process.command for part in (word.split("=", 1) if word.startswith("--") else [word])]
    values = [value for flag, value in zip(words, words[1:]) if flag == f"--{name}"]
    return values[-1] if values else None


class Reader:
    def __init__(self, cluster, solo=None, name="reader", keys=None, wait=True, environment=None):
        """`keys` are configuration keys. `applications` and `admin-token-file` default to the nodes'."""
        node = solo.node if solo else cluster.nodes[0]
        self.admins = [solo.admin] if solo else [cluster.admin(index) for index in range(len(cluster.nodes))]
        self.data_dir = cluster.workdir / f"{name}.data"
        self.identities = cluster.identities if flag_of(node, "identity-file") else None
        values = {"admin": ",".join(self.admins), "listen": free_address(), "data-dir": self.data_dir,
                  "gateway": solo.address if solo else next(iter(cluster.gateway_addresses), None),
                  "applications": flag_of(node, "applications"), "admin-token-file": flag_of(node, "admin-token-file")}
        if self.identities:
            path = self.identities.path(name)
            values["identity-file"] = path if path.exists() else self.identities.issue(name, "data", "--host", "127.0.0.1")
        values = {key: value for key, value in {**values, **(keys or {})}.items() if value is not None}
        self.address = values["listen"]
        self.url = f"{'https' if self.identities else 'http'}://{self.address}"
        token_file = values.get("admin-token-file")
        self.token = pathlib.Path(cluster.workdir, token_file).read_text().strip() if token_file else None
        self.headers = {"authorization": f"Bearer {self.token}"} if self.token else {}
        if self.identities:
            http.SECURED[self.address] = self.tls
        self.process = Process(name, [c.absolute(READER), *c.flags(values)], cluster.workdir, environment=environment)
        cluster.others.append(self.process)
        self.start(wait)
        self.deadlocked_snapshots = 0
        if "ASAN_OPTIONS" in os.environ:
            threading.Thread(target=self.end_deadlocked_snapshots, daemon=True).start()

    def tls(self, identity="admin"):
        """For request(tls=...): as Identities.client, but for the reader's certificate."""
        return http.Tls(self.identities.client(identity).context, "127.0.0.1")

    def start(self, wait=True):
        self.process.start()
        if wait:
            wait_until(lambda: self.request("/readyz").status == 200, 300, f"{self.process.name} is ready", alive=[self.process])

    def restart(self):
        self.process.kill()
        self.start()

    def request(self, path, method="GET", body=None, headers=None, timeout=120, tls=None):
        arguments = (self.address, path, method, body, {**self.headers, **(headers or {})}, timeout, tls)
        return self.query(http.request, *arguments) if path.startswith(("/v1/sql", "/v1/tables")) else http.request(*arguments)

    def children(self, queries=True):
        """The query processes, or all the others, that have not exited."""
        found = []
        for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
            try:
                head, _, tail = path.read_text(errors="replace").rpartition(") ")  # a name may contain spaces
            except OSError:
                continue
            pid, name = head.split(" (", 1)
            state, parent = tail.split()[:2]
            if (name == "maroon-query") == queries and state != "Z" and int(parent) == self.process.pid:
                found.append(int(pid))
        return found

    def end_deadlocked_snapshots(self):
        """Kills a snapshot's process if it is seen to have deadlocked in ASan (asan.py). Its stream then ends with an error."""
        earlier = set()
        while self.data_dir.parent.exists():
            time.sleep(2)
            current = set(self.children(queries=False))
            for pid in filter(asan.waits_for_lock, current & earlier):
                print(f"process {pid} inherited a lock of ASan", flush=True)
                self.deadlocked_snapshots += 1
                os.kill(pid, signal.SIGKILL)
            earlier = current

    def query(self, send, *arguments, **options):
        """Returns the result of `send`. Repeats it only if the query's process is seen to have deadlocked in ASan (asan.py)."""
        deadlocked, earlier = [], set(self.children())
        with futures.ThreadPoolExecutor(1) as pool:
            result = pool.submit(send, *arguments, **options)
            while not futures.wait([result], timeout=1).done:
                for pid in filter(asan.waits_for_lock, set(self.children()) - earlier):
                    print(f"process {pid} inherited a lock of ASan", flush=True)
                    os.kill(pid, signal.SIGKILL)
                    deadlocked.append(pid)
        return self.query(send, *arguments, **options) if deadlocked else result.result()

    def open(self, path, timeout=120):
        """Starts a GET and returns its http.client.HTTPResponse, for a stream. The caller closes it."""
        connection = http.connect(self.address, timeout)
        connection.request("GET", path, headers={**self.headers, "connection": "close"})
        return connection.getresponse()

    def status(self):
        answer = self.request("/v1/status")
        if answer.status != 200:
            raise OSError(f"{self.process.name}: {answer}")
        status = answer.json()
        return {**status, **{key: int(status[key]) for key in ("clusterId", "epoch", "checkpointEpoch")}}

    def metric(self, name):
        return http.metrics(self.address)[name]

    def wait_current(self, seconds=300):
        """Waits until the reader has executed all that the nodes have committed by now. Returns its epoch."""
        def nodes():
            found = []
            for admin in self.admins:
                try:
                    found.append(http.request(admin, "/v1/status").json())
                except OSError:
                    pass
            return [status for status in found if status.get("role") in ("leader", "follower")]
        statuses = wait_until(nodes, seconds, "a node responds")
        epoch = max(int(status.get(key, 0)) for status in statuses for key in ("commitSeq", "executingSeq"))

        def reached():
            status = self.status()
            if status["state"] != "following" or status["clusterId"] != int(statuses[0]["clusterId"]) or status["epoch"] < epoch:
                raise ValueError(status)
            return status
        return wait_until(reached, seconds, f"{self.process.name} has executed epoch {epoch}", alive=[self.process])["epoch"]
