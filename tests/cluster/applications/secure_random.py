"""Secure random values: nodes and a reader agree on them, no two draws are equal, each leader and each restore brings a new key,
and the keys appear in no output."""
import base64
import json
import re
import shutil

from lib import apps, http, maroonctl, scenario, secrets
from lib import cluster as c
from lib.feed import fetch
from lib.process import wait_until
from lib.reader import READER, Reader

PROTO = """syntax = "proto3";
package dice.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Throw { uint32 left = 1; bool fails = 2; }
message Value { option (maroon.table) = {key: "hex"}; string hex = 1 [(maroon.max_bytes) = 16]; }
service Dice {
  rpc Draw(Throw) returns (Value);
  // Draws in inline steps, after a wait, in a child, and after each of `left` checkpoints.
  rpc Play(Throw) returns (Value) { option (maroon.durable) = true; }
  rpc Peek(Throw) returns (Value) { option idempotency_level = NO_SIDE_EFFECTS; }
}
"""
SOURCE = """#include "dice.h"

#include <stdio.h>

enum mrn_code dice_draw(const struct dice_throw *request, struct dice_value *response) {
    uint64_t number;
    mrn_secure_random(&number, sizeof number);
    snprintf(response->hex, sizeof response->hex, "%016llx", (unsigned long long)number);
    if (request->fails)
        return mrn_fail(MRN_CODE_ABORTED, response->hex);
    struct dice_value row = {0};
    mrn_copy(row.hex, response->hex);
    dice_value_insert(&row); /* fails for a repeated value */
    return MRN_CODE_OK;
}
enum mrn_code dice_play(struct mrn_task *task, const struct dice_throw *request, struct dice_value *response) {
    for (uint64_t i = 0; i < 4; i++) {
        dice_draw(request, response);
        mrn_sleep(task, i / 3);
    }
    dice_draw_answer(task, dice_draw_ask(task, request), response);
    if (request->left > 0)
        return dice_play_continue_with(task, &(struct dice_throw){.left = request->left - 1});
    return MRN_CODE_OK;
}
enum mrn_code dice_peek(const struct dice_throw *request, struct dice_value *response) {
    uint64_t number;
    mrn_secure_random(&number, sizeof number);
    return MRN_CODE_OK;
}
"""
KEYS = {**c.CALM, "durability": "disk", "segment-bytes": 1 << 20}


def call(cluster, method, **request):
    return http.call_until(http.was_sent, cluster.gateway_addresses[0], "dice.v1.Dice", method, request)


def draw(cluster):
    return call(cluster, "Draw").expect(200).json()["hex"]


def check_draws(cluster, reader):
    values = [draw(cluster)]
    values += [call(cluster, "Draw", fails=True).expect(409).json()["message"] for _ in range(2)]  # a rollback returns no value
    values += [draw(cluster), call(cluster, "Play", left=2).expect(200).json()["hex"]]
    assert len(set(values)) == len(values), values
    call(cluster, "Peek").expect(500)
    cluster.wait_equal()
    reader.wait_current()
    feed = b"\n".join(fetch(reader, "after=snapshot")).decode()
    assert len(set(re.findall(r'"hex": ?"(\w{16})"', feed))) == 2 + 3 * 5 and values[0] in feed and values[-1] in feed, feed


def check_hidden(cluster, reader, keys):
    stored = cluster.etcd._ask(cluster.etcd.addresses[0], "range", "/", range_end=base64.b64encode(b"0").decode())["kvs"]
    assert stored
    outputs = [base64.b64decode(entry.get("value", "")) for entry in stored] + [path.read_bytes() for path in cluster.workdir.glob("*.log")]
    outputs += [http.request(cluster.admin(index), path).expect(200).body for index in range(3)
                for path in ("/v1/status", "/v1/applications", "/metrics")]
    outputs += [reader.request(path).expect(200).body for path in ("/v1/status", "/v1/changes?follow=0&after=snapshot")]
    outputs.append(cluster.ctl("sql", "select * from dice_value").encode())
    for key in keys:
        for form in (key, key.hex().encode(), base64.b64encode(key)[:40]):
            assert not any(form in output for output in outputs), key


def restore(cluster, source):
    """Restores one node from a data directory, and returns its first value."""
    for process in cluster.gateways + cluster.nodes:
        process.kill()
    wait_until(lambda: not cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/test/leader").get("kvs"), 120, "the leader's lease expires")
    shutil.rmtree(directory := cluster.workdir / "n0.data")
    done = maroonctl.run("restore", directory, "--etcd-endpoints", cluster.etcd.endpoints, "--cluster", "test", "--segment-bytes", "1M",
                         "--from-dir", source, "--yes", "--replace", "--json")
    cluster.nodes[0] = cluster._node(0, {**KEYS, "nodes": f"/ip4/{cluster.node_addresses[0]}/udp/{c.PORT}"}).start()
    cluster.wait_node_ready(0, 120)
    cluster.gateways[0].start()
    wait_until(lambda: http.request(cluster.gateway_addresses[0], "/readyz", timeout=2).status == 200, 120, "the gateway is ready")
    return json.loads(done.stdout)["epoch"], draw(cluster)


def run(cluster):
    (folder := cluster.workdir / "dice").mkdir()
    for name, text in {"dice.proto": PROTO, "dice.c": SOURCE, "Makefile": apps.makefile("dice")}.items():
        (folder / name).write_text(text)
    module = apps.build(folder)
    cluster.compilers = dict.fromkeys(range(3), "tcc")
    cluster.start(nodes=3, etcd=1, node_keys=KEYS)
    reader = Reader(cluster)
    cluster.deploy(module)
    check_draws(cluster, reader)

    before = secrets.in_journal(cluster.workdir / "n1.data")
    cluster.restart(cluster.leader())
    draw(cluster)
    cluster.wait_equal()
    # A follower can execute an epoch before its own journal has it.
    wait_until(lambda: secrets.in_journal(cluster.workdir / "n1.data") - before, 60, "the new leader's key is stored")
    keys = secrets.in_journal(cluster.workdir / "n1.data")
    assert before and before < keys, (before, keys)
    reader.wait_current()
    check_hidden(cluster, reader, keys)

    reader.process.kill()
    first, second = (restore(cluster, cluster.workdir / "n1.data") for _ in range(2))
    assert first[0] == second[0] and first[1] != second[1], (first, second)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER))
