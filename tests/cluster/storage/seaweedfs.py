"""Backs up, prunes and restores against SeaweedFS, an S3 server that checks signatures and pages its listings.
micromamba installs it from conda-forge, into $MAROON_CACHE. Only `make soak` runs this."""
import json
import os
import shutil
import subprocess
import sys

from lib import cluster as c
from lib import dumps, http, maroonctl, paths, scenario
from lib.local import free_port
from lib.payloads import as_proto
from lib.process import Process, wait_until
from lib.solo import Solo

ACCESS, SECRET = "tester", "a-secret/of+this-test"
ENDPOINT = "http://127.0.0.1:8333"
LEFTOVERS = 1100  # more than a page of a listing


def install():
    home = paths.cache() / "seaweedfs"
    if not (home / "complete").exists():
        if not shutil.which("micromamba"):
            print("skipped: micromamba is not in PATH; it installs SeaweedFS from conda-forge")
            sys.exit(0)  # tests/soak.sh takes any other status for a failure
        shutil.rmtree(home / "tools", ignore_errors=True)
        subprocess.run(["micromamba", "create", "--yes", "--quiet", "--root-prefix", home / "mamba", "--prefix", home / "tools",
                        "--override-channels", "--channel", "conda-forge", "seaweedfs"], check=True)
        (home / "complete").touch()
    return home / "tools/bin/weed"


def s3(method, path):
    """Returns whether the requests without a body succeeded. `path` may have one of curl's ranges."""
    return subprocess.run(["curl", "--silent", "--fail", "--fail-early", "--aws-sigv4", "aws:amz:us-east-1:s3",
                           "--user", f"{ACCESS}:{SECRET}", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                           "--request", method, f"{ENDPOINT}/{path}"], stdout=subprocess.DEVNULL).returncode == 0


def start_server(cluster, weed):
    home = cluster.workdir / "weed"
    home.mkdir()
    identity = {"name": ACCESS, "credentials": [{"accessKey": ACCESS, "secretKey": SECRET}], "actions": ["Admin", "Read", "Write", "List"]}
    (home / "s3.json").write_text(json.dumps({"identities": [identity]}))
    server = Process("weed", [weed, "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", f"-dir={home}",
                              f"-s3.config={home}/s3.json", "-s3.port.iceberg=0", f"-s3.localSocket={home}/s3.sock",
                              f"-filer.localSocket={home}/filer.sock", "-master.volumeSizeLimitMB=64", "-volume.max=32"], home,
                     environment={"HOME": str(home), "TMPDIR": str(home)})
    cluster.others.append(server.start())
    wait_until(lambda: s3("PUT", "dumps"), 300, "the bucket is created", interval=0.5, alive=[server])
    wait_until(lambda: s3("PUT", "dumps/probe"), 300, "the bucket takes objects", interval=0.5, alive=[server])


def write_credentials(path, secret):
    path.write_text(f"[default]\naws_access_key_id = {ACCESS}\naws_secret_access_key = {secret}\n")
    return path


def run(cluster, weed):
    start_server(cluster, weed)
    (key := cluster.workdir / "dump-key").write_text(os.urandom(32).hex())
    store = ["--store-url", "s3://dumps/main", "--store-endpoint", ENDPOINT, "--dump-key-file", key, "--store-part-bytes", 5 << 20,
             "--store-credentials-file", write_credentials(cluster.workdir / "credentials", SECRET)]
    applications = ["--applications", "bank,echo"]

    def ctl(*words, status=0):
        return maroonctl.output(*words, *store, status=status)

    def listed():
        return dumps.listed(dump["manifest"] for dump in json.loads(maroonctl.run("dump", "list", "--json", *store).stdout))

    def deposit_and_dump(solo, amount):
        balance = solo.call(c.BANK, "Deposit", {"account": 1, "amount": amount}).expect(200).json()["balance"]
        solo.ctl("dump", "now")
        return int(balance)

    def start(folder):
        return Solo(cluster, free_port(), *store, *applications, "--dump-interval-s", 0, folder=folder)

    solo = start("first")
    deposit_and_dump(solo, 1)
    for _ in range(48):  # the log range is uploaded in parts
        http.request(solo.address, f"/{c.ECHO}/Echo", "POST", as_proto(os.urandom(256 << 10)),
                     {"content-type": "application/proto", "idempotency-key": os.urandom(8).hex()}, timeout=60).expect(200)
    deposit_and_dump(solo, 2)
    cluster_id = f"{listed()[0].cluster:016x}"
    assert s3("DELETE", f"dumps/main/pointers/{cluster_id}")  # so the next dump is a base
    for amount in (4, 8, 16):
        deposit_and_dump(solo, amount)
    assert [bool(dump.base) for dump in listed()] == [True, False, True, False, False]
    assert "5 of 5 dumps are sound" in ctl("dump", "verify", "--all")
    wrong = write_credentials(cluster.workdir / "wrong", "another-secret")
    assert "wrong credentials" in maroonctl.output("dump", "list", *store[:-1], wrong, status=1)

    assert s3("PUT", f"dumps/main/log/{cluster_id}/{'0' * 16}-{'0' * 60}[0001-{LEFTOVERS}]")
    said = ctl("dump", "prune", "--keep", 2, "--grace-s", 0)
    assert said.startswith("removed 2 dumps, ") and int(said.split()[3]) > LEFTOVERS, said
    assert "removed 0 dumps, 0 objects" in ctl("dump", "prune", "--keep", 2, "--grace-s", 0)
    assert "3 of 3 dumps are sound" in ctl("dump", "verify", "--all")

    solo.node.kill()
    solo.gateway.kill()
    (cluster.workdir / "second").mkdir()
    ctl("restore", "--cluster", "main", *applications, "--to-epoch", listed()[1].seq, cluster.workdir / "second/data")
    solo = start("second")
    assert deposit_and_dump(solo, 100) == 115
    assert deposit_and_dump(solo, 100) == 215
    solo.ctl("set", "dump-keep", 1)
    wait_until(lambda: http.metric_sum(http.metrics(solo.admin), "maroon_dumps_pruned_total") == 3, 120, "the old cluster is pruned")
    assert json.loads(maroonctl.run("dump", "cat", "--json", *store).stdout)["state"]["tables"]["bank/totals"] == {"0": "215"}


if __name__ == "__main__":
    scenario.need_root()  # for a network of its own, in which the server's default ports are free
    WEED = install()
    scenario.main(lambda cluster: run(cluster, WEED), programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
