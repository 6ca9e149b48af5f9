"""Fills, checks and damages files of idempotency keys."""
import concurrent.futures
import os

from . import cluster as c
from . import http
from .payloads import as_proto
from .process import wait_until

LIMIT = {"idempotency-bytes": 8 << 20}  # files of 128 KiB
SHORT_JOURNAL = {"segment-bytes": 1 << 18, "snapshot-bytes": 1 << 20, "retain-bytes": 1 << 20}
BLOCK_BYTES = 4096


class Client:
    """Each deposit returns the balance, so one that runs twice returns another result. Echoes fill the files."""

    def __init__(self, address):
        self.address, self.results = address, {}

    def send(self, key):
        headers = {"idempotency-key": key}
        if key.startswith("echo"):
            path, body = f"/{c.ECHO}/Echo", as_proto(key.encode().ljust(9000, b"."))
            headers["content-type"] = "application/proto"
        else:
            path, body = f"/{c.BANK}/Deposit", b'{"account": 1, "amount": 1}'
            headers["content-type"] = "application/json"

        def attempt():
            answer = http.request(self.address, path, "POST", body, headers, timeout=60)
            return answer if answer.status not in (503, 504) else None
        return wait_until(attempt, 300, f"a result for {key}")

    def add(self, count):
        keys = [f"{kind}-{os.urandom(8).hex()}" for _ in range(count) for kind in ("deposit", "echo")]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.results.update(zip(keys, pool.map(lambda key: self.send(key).expect(200).body, keys), strict=True))

    def retry(self):
        """Returns the responses that differ from the first ones."""
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            answers = zip(self.results.items(), pool.map(self.send, self.results), strict=True)
            return {key: answer for (key, body), answer in answers if (answer.status, answer.body) != (200, body)}

    def check(self):
        assert not self.retry()
        total = http.call_until(http.has_result, self.address, c.BANK, "Total", {}, {"Maroon-Read": "latest"}).json()["total"]
        assert int(total) == sum(key.startswith("deposit") for key in self.results)


def key_files(folder):
    return sorted(path for path in (folder / "keys").glob("*") if not path.name.startswith("new-"))


def oldest(folder):
    return min(key_files(folder), key=lambda path: path.stat().st_mtime_ns)


def damage(path, block):
    """Block 0 is the directory. It replaces the file, which may be linked elsewhere."""
    data = bytearray(path.read_bytes())
    data[block * BLOCK_BYTES + 100] ^= 1
    path.unlink()
    path.write_bytes(data)


def repairs(cluster, index):
    return cluster.metrics(index)['maroon_storage_repairs_total{file="keys"}']


def truncate_journal(admin, gateway, meanwhile=lambda: None):
    """Makes sure that a replay of the journal cannot write the files that exist now. It needs SHORT_JOURNAL."""
    seq = int(http.request(admin, "/v1/status").json()["execSeq"])

    def is_truncated():
        for _ in range(5):
            http.request(gateway, f"/{c.ECHO}/Echo", "POST", as_proto(bytes(50000)), {"content-type": "application/proto"}, timeout=60)
        meanwhile()
        return int(http.request(admin, "/v1/status").json()["journal"]["cutSeq"]) > seq
    wait_until(is_truncated, 120, "the journal is truncated")


def has_alarm(admin, text):
    return any(text in alarm for alarm in http.request(admin, "/v1/status").json()["alarms"])


def with_file_faults(cluster):
    """Returns fault(NAME, KIND), the path of a file whose presence gives a process that fault of helpers/file_faults.c."""
    plain = cluster._environment
    cluster._environment = lambda name: {**plain(name), "LD_PRELOAD": str(c.absolute(c.BUILD / "tests/cluster/cluster-file-faults.so")),
                                         "FILE_FAULTS": str(cluster.workdir / name)}
    return lambda name, kind: cluster.workdir / f"{name}.{kind}"
