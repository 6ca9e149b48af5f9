"""In 4dc02d02, `app config set` overwrites other values or crashes the nodes. Upgraded nodes replay both kinds of command, agree with
that release, and change the configuration correctly before the level is raised. Keyed retries work across that step."""
import concurrent.futures
import json
import random
import urllib.parse

from lib import cluster as c
from lib import apps, http, maroonctl, released, scenario
from lib.process import wait_until

PROTO = """syntax = "proto3";
package shop.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Contact { string mail = 1; uint32 hours = 2; }
message Config {
  option (maroon.config) = true;
  optional string banner = 1;
  optional string currency = 2;
  optional string motto = 3;
  repeated string countries = 4;
  map<string, string> links = 5;
  Contact contact = 6;
  optional uint32 fee = 7;
}
message Item { option (maroon.table) = {key: "id"}; uint32 id = 1; }
message Addition { uint32 id = 1; map<string, bool> tags = 2; }
service Shop { rpc Add(Addition) returns (Item); }
"""
SOURCE = """#include "shop.h"
enum mrn_code shop_add(const struct shop_addition *in, struct shop_item *out) {
    shop_item_insert(&(struct shop_item){.id = in->id});
    out->id = (uint32_t)shop_item_count();
    return MRN_CODE_OK;
}
"""


def configure(cluster, status=0, **values):
    words = [f"{name}={value if isinstance(value, str) else json.dumps(value)}" for name, value in values.items()]
    return maroonctl.run("app", "config", "set", "shop", *words, admin=cluster.admin_addresses(), status=status)


def agreed(cluster):
    """Returns the configuration, once the state hashes are equal."""
    cluster.wait_equal(120)
    return http.request(cluster.admin(1), "/v1/applications/config?name=shop").json()["values"]


def try_add(cluster, number, tags):
    return http.call_until(http.has_result, cluster.gateway_addresses[0], "shop.v1.Shop", "Add",
                           {"id": number, "tags": dict.fromkeys(tags, True)}, {"Idempotency-Key": f"add-{number}"})


def add(cluster, number, tags="cab"):
    answer = try_add(cluster, number, tags)
    assert answer.json() == {"id": number}, answer


def switch(cluster, program, *indexes):
    for index in indexes:
        cluster.nodes[index].command[0] = str(c.absolute(program))
    cluster.restart(*indexes)


def lead(cluster, index):
    if cluster.leader() != index:
        cluster.ctl("leader", "--handover", "--to", index, "--wait-s", 120)


def crash_loop(cluster, old):
    add(cluster, 1)
    configure(cluster, currency="EUR")
    configure(cluster, banner="Sale")
    assert agreed(cluster)["currency"] == "Sal"
    cluster.nodes[0].stop()  # its snapshot has the wrong value, and the other nodes replay the command
    switch(cluster, old, 0)
    configure(cluster, banner="Sale", currency="Sal", countries=["NO", "SE"])
    add(cluster, 2)
    before = agreed(cluster)

    path = "/v1/applications/config?name=shop&nonce=1&values=" + urllib.parse.quote('{"banner": "Free delivery for all until Sunday"}')

    def crashed():
        dead = [node for node in cluster.nodes if not node.alive()]
        return dead or not [http.request(admin, path, "POST") for admin in cluster.admin_addresses()]
    wait_until(crashed, 120, "a node has crashed")
    for node in cluster.nodes:
        node.kill()
        node.start()
    wait_until(lambda: not all(node.alive() for node in cluster.nodes), 120, "a node has crashed again")

    switch(cluster, c.NODE, 0, 1, 2)
    assert agreed(cluster) == before
    add(cluster, 3)
    cluster.nodes[2].kill()
    maroonctl.run("restore", cluster.workdir / "restored", "--from-dir", cluster.workdir / "n2.data", "--cluster", "copy", "--yes")
    cluster.restart(2)


def old_leader(cluster, old):
    """Both releases store the same wrong values."""
    cluster.ctl("app", "config", "unset", "shop", "countries")
    cluster.wait_equal(120)
    cluster.nodes[0].stop()
    switch(cluster, old, 0)
    lead(cluster, 0)
    draw = random.Random(1)
    for _ in range(30):
        names = draw.sample(["banner", "currency", "motto"], draw.randint(1, 2))
        configure(cluster, status=None, **{name: "".join(draw.choices("abcdefgé", k=draw.choice([1, 3, 16, 40, 150]))) for name in names})
    agreed(cluster)


def new_leader(cluster):
    """Concurrent commands lose no change. The caller ensures that the released node cannot lead."""
    for turn in range(3):
        wanted = {"banner": "b" * 20 * turn, "currency": f"EU{turn}", "motto": "m" * (50 - turn), "countries": ["NO"] * (turn + 1),
                  "links": {"b": "x" * turn, "a": "y"}, "contact": {"mail": f"{turn}@shop.example", "hours": turn}, "fee": turn}
        with concurrent.futures.ThreadPoolExecutor(len(wanted)) as pool:
            list(pool.map(lambda name: configure(cluster, **{name: wanted[name]}), wanted))
        assert agreed(cluster) == wanted
    assert "maroonctl upgrade" in configure(cluster, status=1, banner="x" * 850).stderr
    return wanted


def run(cluster):
    old, folder = released.programs("4dc02d02")[0], cluster.workdir / "shop"
    cluster.node_programs = dict.fromkeys(range(3), old)
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
    folder.mkdir()
    for name, text in {"Makefile": apps.makefile("shop"), "shop.proto": PROTO, "shop.c": SOURCE}.items():
        (folder / name).write_text(text)
    cluster.deploy(apps.build(folder))

    crash_loop(cluster, old)
    old_leader(cluster, old)
    cluster.ctl("member", "demote", 0, "--force")
    wait_until(lambda: cluster.leader() != 0, 120, "an upgraded node leads")
    wanted = new_leader(cluster)

    switch(cluster, c.NODE, 0)
    cluster.ctl("upgrade")
    configure(cluster, banner="x" * 850)
    cluster.restart()
    assert agreed(cluster) == {**wanted, "banner": "x" * 850}
    add(cluster, 4)
    add(cluster, 3)  # stored at level 9
    add(cluster, 5, "cab")
    add(cluster, 5, "bca")
    assert "used with another request" in try_add(cluster, 5, "cba_").json()["message"]


if __name__ == "__main__":
    scenario.application(run)
