"""What a cluster of ec82abc2 stored opens and upgrades with every row: its data directories, its dumps, and its reader with a feed cursor.
Its waiting calls finish, and its two applications deploy as files and from source."""
import hashlib
import json
import pathlib
import shutil
import tempfile

from lib import cluster as c
from lib import http, maroonctl, rust, samples, scenario, typescript
from lib.reader import READER, Reader

SAMPLE = samples.SAMPLES / "ec82abc2"
APPLICATIONS = ("claims", "counter")
TOKEN = "the-api-key-of-the-claims-desk-0123456789"


def call(cluster: c.Cluster, method: str, message: dict, key: str = "", service: str = "claims.v1.Desk") -> dict:
    headers = {"authorization": f"Bearer {TOKEN}", "maroon-read": "latest", **({"idempotency-key": key} if key else {})}
    return http.call_until(http.has_result, cluster.gateway_addresses[0], service, method, message, headers).json()


def check_rows(cluster: c.Cluster) -> list[dict]:
    rows: list[dict] = []
    while page := call(cluster, "List", {"id": len(rows)})["claims"]:
        rows += page
    assert [(row["id"], row["amount"], row["text"], row["owner"]) for row in rows] == \
        [(n, n / 8, "é東" * (60000 if n == 150 else 7 * n), "key:desk") for n in range(1, 201)]
    assert call(cluster, "Add", {"name": "a"}, service="counter.v1.Counter")["value"] == "41"
    return rows


def finish_reviews(cluster: c.Cluster, *numbers: int) -> None:
    for n in numbers:
        for claim in (n, n + 100):
            assert call(cluster, "Decide", {"id": claim}) == {"id": claim}
        result = call(cluster, "Review", {"id": n}, f"review-{n}")
        assert result == ({"code": "aborted", "message": "rejected"} if n % 2 else {"text": f"key:desk {14 * (2 * n + 100)} 40000"}), result
        assert call(cluster, "List", {"id": n - 1})["claims"][0]["reviews"] == 1 - n % 2


def finish_calls(cluster: c.Cluster, *directories: pathlib.Path) -> list[dict]:
    """Finishes two calls, and two more after deploying the modules in each directory. Returns the final rows."""
    first = check_rows(cluster)
    finish_reviews(cluster, 1, 2)
    for directory, n in zip(directories, (3, 5), strict=True):
        assert call(cluster, "Decide", {"id": n + 1}) == {"id": n + 1}  # one child of this call ends before the deployment
        for name in APPLICATIONS:
            cluster.ctl("app", "deploy", directory / f"{name}.wasm", "--yes")
        finish_reviews(cluster, n, n + 1)
    last = check_rows(cluster)
    assert [{**row, "decided": 0, "reviews": 0} for row in first] == [{**row, "decided": 0, "reviews": 0} for row in last]
    cluster.wait_equal()
    return last


def upgrade(cluster: c.Cluster) -> None:
    auth_file = cluster.workdir / "auth.conf"
    auth_file.write_text(f"[key desk]\nsha256 = {hashlib.sha256(TOKEN.encode()).hexdigest()}\nroles = staff\n")
    samples.upgrade(cluster)
    cluster.add_gateway(keys={"auth-file": auth_file})


def puts(reader: Reader) -> list[dict]:
    reader.wait_current()
    answer = reader.request(f"/v1/changes?after={(SAMPLE / 'cursor.txt').read_text().strip()}&tables=claims&follow=0")
    assert answer.status == 200, answer
    return [record["row"] for record in map(json.loads, answer.body.splitlines()) if record["op"] == "put"]


def from_directories(cluster: c.Cluster, rebuilt: pathlib.Path) -> None:
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    upgrade(cluster)
    reader = Reader(cluster)
    stored = puts(reader)
    assert len(stored) == 206, len(stored)
    found = reader.request("/v1/calls?idempotencyKey=review-1").json()  # the stored history has no notes, and the search says so
    assert int(found["oldestEpoch"]) > int(reader.request("/v1/logs").json()["oldestEpoch"]), found
    assert [call["state"]["request"]["id"] for call in found["running"]] == [1], found
    rows = finish_calls(cluster, rebuilt, SAMPLE)
    changes = puts(reader)
    assert changes[:206] == stored and {row["id"]: row for row in changes} == {row["id"]: row for row in rows}
    assert reader.metric("maroon_reader_snapshots_total") == 0 and not reader.status()["alarms"]


def from_dumps(cluster: c.Cluster, rebuilt: pathlib.Path) -> None:
    cluster.start_network()
    samples.restore(cluster, *samples.unpack_store(cluster, SAMPLE / "dumps.tar.xz"))
    upgrade(cluster)
    cluster.ctl("task", "resume", "--all", "--reconciled", "--yes")
    finish_calls(cluster, SAMPLE, rebuilt)


def main(rebuilt: pathlib.Path) -> None:
    scenario.need_programs(c.CTL)
    rust.need_toolchain()
    typescript.prepare(c.BUILD, rebuilt)
    for name in APPLICATIONS:
        folder = shutil.copytree(SAMPLE / name, rebuilt / name)
        maroonctl.run("app", "build", cwd=folder)
        shutil.copy(folder / f"{name}.wasm", rebuilt)
    for source in (from_directories, from_dumps):
        scenario.main(lambda cluster: source(cluster, rebuilt), programs=(c.NODE, c.GATEWAY, READER))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        main(pathlib.Path(work))
