"""Partition 2 refuses foreign keys over every protocol, and keeps its number through restarts and a restore.
With --etcd: three nodes agree on their number."""
import base64
import hashlib
import hmac
import json
import re
import shutil
import struct
import subprocess
import sys

from lib import cluster as c
from lib import http, local, maroonctl, scenario, sse
from lib.process import wait_until
from lib.solo import Solo

LEDGER, SECRET = "tenants.v1.Ledger", "the-secret"
CLIENT = c.BUILD / "tests/cluster/cluster-partition-client"
SOURCE = c.ROOT / "tests/durable/tenants"
JSON = {"content-type": "application/json"}


def refused(answer):
    assert answer.expect(421).headers["maroon-outcome"] == "none", answer
    error = answer.json()
    assert (error["code"], error["details"][0]["debug"]["reason"]) == ("unimplemented", "WRONG_PARTITION"), error
    return error["message"]


def numbers(address):
    status = http.request(address, "/v1/status").json()
    return status.get("partition"), status.get("partitions")


def refuses_to_start(node, partition):
    node.kill()
    node.command += ["--partition", str(partition)]
    assert node.start().popen.wait(120) == 1 and f"partition_mismatch ours={partition}" in node.tail(), node.tail()
    del node.command[-2:]


def build(cluster):
    folder = cluster.copy_application(SOURCE)
    schema, text = folder / "tenants.proto", (SOURCE / "tenants.proto").read_text()
    schema.write_text(text.replace("uint32 partition", "uint64 partition")
                      .replace("= 8000", "= 8000]; string other = 3 [(maroon.partition_key) = true")
                      .replace("message Unchecked {", "message Unchecked { repeated Tenant tenants = 2;"))
    errors = maroonctl.output("app", "build", folder, status=1)
    for words in ("Place.partition: a partition key must be", "Entry.other: a message can have only one", "Relay runs in any partition"):
        assert words in errors, errors
    schema.write_text(text)
    return folder


def protocols(solo):
    address = solo.address
    own, foreign = {"account": "p2.a"}, {"account": "p1.a"}
    key = {"idempotency-key": "k"}
    answer = solo.call(LEDGER, "Add", foreign, key)
    assert refused(answer).startswith("account names partition 1, but this cluster is partition 2;")
    solo.call(LEDGER, "Add", own, key).expect(200)
    refused(solo.call(LEDGER, "Add", foreign, key))
    assert "account names partition 1" in maroonctl.output("replay", answer.headers["maroon-tx-id"], admin=solo.admin)
    for account in "", "a", "p0.a", "p02.a", "p22.a", "p99.a":
        for method in "Add", "Enqueue", "Get":
            refused(solo.call(LEDGER, method, {"account": account}))
    for method in "Add", "Get":  # in several parts, and so the read becomes a transaction
        refused(solo.call(LEDGER, method, {**foreign, "padding": base64.b64encode(bytes(8000)).decode()}))
    refused(solo.call(LEDGER, "Get", foreign, {"maroon-read": "latest"}))
    refused(solo.call(LEDGER, "Open", {}))
    assert re.fullmatch(r"p2\.\d+", solo.call(LEDGER, "Open", {"partition": 2}).expect(200).json()["name"])

    def hook(message):
        body = json.dumps(message).encode()
        signature = "sha256=" + hmac.new(SECRET.encode(), body, hashlib.sha256).hexdigest()
        return http.request(address, "/hook", "POST", body, {**JSON, "x-hub-signature-256": signature})
    for send in (hook, lambda message: http.request(address, f"/accounts/{message['account']}"),
                 lambda message: http.request(address, f"/accounts/{message['account']}", "POST", "{}", JSON),
                 lambda message: http.request(address, "/mine", "POST", headers={**JSON, "x-account": message["account"]})):
        refused(send(foreign))
        assert send(own).expect(200).json()["name"] == "p2.a"
    http.request(address, "/accounts/p1.a", "POST", json.dumps(own), JSON).expect(400)  # the body contradicts the path

    frame = struct.pack(">BI", 0, 6) + b"\n\x04p1.a"
    for method in "Add", "Get", "Watch":
        output = subprocess.run(["curl", "-sSi", "--max-time", "60", "--http2-prior-knowledge", "-H", "content-type: application/grpc",
                                 "-H", "te: trailers", "--data-binary", "@-", f"http://{address}/{LEDGER}/{method}"],
                                input=frame, capture_output=True, check=True).stdout
        assert all(words in output for words in (b"grpc-status: 12", b"maroon-outcome: none", b"names partition 1")), output
    for method in "Get", "Watch":
        with sse.Stream(f"http://{address}/{LEDGER}/{method}", foreign) as stream:
            assert (stream.status, stream.headers["maroon-outcome"], stream.error()[1]) == (421, "none", "WRONG_PARTITION")

    for account, result in ("p1.a", "12 1"), ("p2.a", "0 0"):
        done = subprocess.run([c.absolute(CLIENT), f"node-urls={solo.connect_flags[1]}", account],
                              capture_output=True, text=True, check=True)
        assert done.stdout.splitlines() == [result, result, "12 0"], done
    assert solo.call(LEDGER, "Total", {}).json()["count"] == 6, "only the calls with own keys have had an effect"


def unchecked_calls_and_imports(solo, importer):
    assert solo.call(LEDGER, "Relay", {"account": "p1.local"}).expect(200).json()["name"] == "p1.local"
    wait_until(lambda: solo.call(LEDGER, "Total", {}).json()["count"] == 8, 60, "the child and the background call run")
    for account, status in ("p1.b", 1), ("p2.b", 0):
        (solo.workdir / "rows.csv").write_text(f"name,count\n{account},10\n")
        output = maroonctl.output("import", "tenants.Account", solo.workdir / "rows.csv", "--gateway", importer, status=status)
        assert ("the row belongs to partition 1" in output) == bool(status), output
    assert solo.call(LEDGER, "Get", {"account": "p2.b"}).json()["count"] == 10


def settings(solo):
    assert numbers(solo.admin) == numbers(solo.address) == (2, 3) and "\npartition 2 of 3\n" in solo.ctl("status").stdout
    for name, value, words in ("partition", 3, "cannot be changed"), ("partitions", 2, "only be raised"), ("partitions", 17, "1 to 16"):
        assert words in solo.ctl("set", name, value, check=False).stderr
    solo.ctl("set", "partitions", 5)
    assert re.search(r"^partition +2 +- +cluster creation\npartitions +5 +- +maroonctl set$", solo.ctl("settings").stdout, re.M)
    wait_until(lambda: numbers(solo.address) == (2, 5), 60, "the gateway learns the number of partitions")


def deployments(solo, folder):
    """A deployment that adds the key ends the watches of foreign keys."""
    schema = folder / "tenants.proto"
    text = schema.read_text()
    schema.write_text(text.replace("partition_key) = true", "partition_key) = false") + "option (maroon.version) = 2;")
    assert "- partition key account" in solo.deploy(folder)
    with sse.Stream(f"http://{solo.address}/{LEDGER}/Watch", {"account": "p1.a"}) as stream:
        assert stream.next()["name"] == "p1.a"
        schema.write_text(text + "option (maroon.version) = 3;")
        plan = solo.deploy(folder)
        assert re.search(r"\+ partition key account.*another partition are refused", plan), plan
        assert stream.error()[1] == "WRONG_PARTITION"


def restore(solo, store):
    solo.ctl("dump", "now")
    solo.gateway.kill()
    solo.node.kill()
    shutil.rmtree(solo.workdir / "data")
    maroonctl.run("restore", "--store-url", store, "--cluster", "second", "--applications", "echo", solo.workdir / "data")
    solo.node.command[-2:] = ["--cluster", "second"]  # instead of --partition
    refuses_to_start(solo.node, 0)
    solo.node.start()
    solo.gateway.start()
    solo.wait_ready()
    refused(solo.call(LEDGER, "Add", {"account": "a"}))
    solo.call(LEDGER, "Add", {"account": "p2.a"}).expect(200)
    assert numbers(solo.admin) == (2, 5)


def one_node(cluster):
    folder, store = build(cluster), f"dir:{cluster.workdir}/store"
    assert "ok" in maroonctl.output("app", "test", folder)
    (cluster.workdir / "store").mkdir()
    (cluster.workdir / "auth.conf").write_text(f"[webhook git]\nscheme = github\nsecret = {SECRET}\n"
                                               f"[key monitor]\nsha256 = {'0' * 64}\nroles = monitor\n")
    solo = Solo(cluster, local.free_port(), "--store-url", store, "--partition", 2,
                gateway_flags=("--auth-file", "auth.conf", "--auth-dev-tokens", "on"))
    importer = solo.add_gateway("importer", "--http-import", "on")
    solo.deploy(folder)
    protocols(solo)
    unchecked_calls_and_imports(solo, importer)
    settings(solo)
    deployments(solo, folder)
    restore(solo, store)


def three_nodes(cluster):
    module = cluster.build_application(SOURCE)
    cluster.start(etcd=1, node_keys={**c.CALM, "partition": 15})
    cluster.deploy(module)
    refuses_to_start(cluster.nodes[1], 1)
    refused(http.call_until(http.has_result, cluster.gateway_addresses[0], LEDGER, "Add", {"account": "p1.a"}))
    cluster.nodes[1].start()
    http.call_until(http.has_result, cluster.gateway_addresses[0], LEDGER, "Add", {"account": "p15.a"}).expect(200)
    cluster.wait_equal()
    assert {numbers(address) for address in cluster.admin_addresses()} == {(15, 16)}


if __name__ == "__main__":
    run = three_nodes if "--etcd" in sys.argv else one_node
    scenario.application(run, [CLIENT], root=run != one_node, secure=run != one_node)
