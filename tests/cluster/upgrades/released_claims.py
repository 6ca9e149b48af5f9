"""What a cluster of ec82abc2 stored opens with every row: its data directories, its dumps, and its reader with a feed cursor. Both before
and after the step to the newest level, its waiting calls finish, and its two applications deploy as files and from source."""
import hashlib
import json
import pathlib
import shutil
import tempfile

from lib import cluster as c
from lib import http, maroonctl, rust, scenario, typescript
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.samples import unpack
from lib.stored_lockers import KEYS

SAMPLE = c.ROOT / "tests/released/ec82abc2"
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


def upgrade_with_calls(cluster: c.Cluster, before: pathlib.Path, after: pathlib.Path) -> list[dict]:
    """Deploys the modules in one directory before the step, and those in the other after it. Returns the final rows."""
    def deploy(directory: pathlib.Path) -> None:
        for name in APPLICATIONS:
            cluster.ctl("app", "deploy", directory / f"{name}.wasm", "--yes")

    first = check_rows(cluster)
    cluster.wait_level(0, 8)
    finish_reviews(cluster, 1, 2)
    deploy(before)
    assert call(cluster, "Decide", {"id": 4}) == {"id": 4}  # one child of this call ends at each level
    wait_until(lambda: not any(cluster.status(index)["notUpgradable"] for index in range(3)), 60, "the nodes know each other's programs")
    cluster.ctl("upgrade")
    cluster.wait_level(0, c.LEVEL)
    finish_reviews(cluster, 3, 4)
    deploy(after)
    finish_reviews(cluster, 5, 6)
    last = check_rows(cluster)
    assert [{**row, "decided": 0, "reviews": 0} for row in first] == [{**row, "decided": 0, "reviews": 0} for row in last]
    cluster.wait_equal()
    return last


def start(cluster: c.Cluster, **options: object) -> None:
    auth_file = cluster.workdir / "auth.conf"
    auth_file.write_text(f"[key desk]\nsha256 = {hashlib.sha256(TOKEN.encode()).hexdigest()}\nroles = staff\n")
    cluster.start_network()
    cluster.start_rest(etcd=1, node_keys=KEYS, gateway_keys={"auth-file": auth_file}, **options)


def puts(reader: Reader) -> list[dict]:
    reader.wait_current()
    answer = reader.request(f"/v1/changes?after={(SAMPLE / 'cursor.txt').read_text().strip()}&tables=claims&follow=0")
    assert answer.status == 200, answer
    return [record["row"] for record in map(json.loads, answer.body.splitlines()) if record["op"] == "put"]


def from_directories(cluster: c.Cluster, rebuilt: pathlib.Path) -> None:
    unpack(SAMPLE / "cluster.tar.xz", cluster.workdir)
    for name in ("etcd", "n0", "n1", "n2", "reader"):
        (cluster.workdir / "cluster" / name).rename(cluster.workdir / f"{name.replace('etcd', 'e0')}.data")
    start(cluster)
    reader = Reader(cluster)
    stored = puts(reader)
    assert len(stored) == 206, len(stored)
    found = reader.request("/v1/calls?idempotencyKey=review-1").json()  # the stored history has no notes, and the search says so
    assert int(found["oldestEpoch"]) > int(reader.request("/v1/logs").json()["oldestEpoch"]), found
    assert [call["state"]["request"]["id"] for call in found["running"]] == [1], found
    rows = upgrade_with_calls(cluster, rebuilt, SAMPLE)
    changes = puts(reader)
    assert changes[:206] == stored and {row["id"]: row for row in changes} == {row["id"]: row for row in rows}
    assert reader.metric("maroon_reader_snapshots_total") == 0 and not reader.status()["alarms"]


def from_dumps(cluster: c.Cluster, rebuilt: pathlib.Path) -> None:
    def restore() -> None:
        cluster.ctl("restore", "--store-url", f"dir:{cluster.workdir}/dumps", "--cluster", "main", "--segment-bytes", 1 << 20,
                    "--etcd-endpoints", cluster.etcd.endpoints, *(cluster.workdir / f"n{index}.data" for index in range(3)), admin=False)

    unpack(SAMPLE / "dumps.tar.xz", cluster.workdir)
    start(cluster, before_nodes=restore)
    cluster.ctl("task", "resume", "--all", "--yes")
    upgrade_with_calls(cluster, SAMPLE, rebuilt)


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
