"""The applications of a cluster of 6cfbd354 use every table number, so the system tables of level 8 do not fit. The cluster is upgraded
all the same, and serves. Its external calls wait until the operator does what the alarm says."""
from lib import apps, samples, scenario
from lib.desk import Desk
from lib.process import wait_until

ALARM = 'maroon_alarm{alarm="system_tables_missing"}'


def with_one_table(cluster, name):
    """Returns the folder of a version of `wide` or `rest` that keeps only the first table."""
    folder = cluster.workdir / name
    folder.mkdir()
    (folder / "Makefile").write_text(apps.makefile(name))
    (folder / f"{name}.proto").write_text(f"""syntax = "proto3";
package {name}.v1;
import "maroon/options.proto";
message Row0 {{ option (maroon.table) = {{key: "id"}}; uint32 id = 1; }}
service Rows {{ rpc Add(Row0) returns (Row0); }}
""")
    (folder / f"{name}.c").write_text(f"""#include "{name}.h"
enum mrn_code rows_add(const struct {name}_row0 *in, struct {name}_row0 *out) {{
    {name}_row0_insert(in);
    out->id = (uint32_t){name}_row0_count();
    return MRN_CODE_OK;
}}
""")
    return folder


def run(cluster):
    desk = Desk(cluster, {}, sample=samples.SAMPLES / "6cfbd354/catalog.tar.xz")
    calls = {"stored": samples.expected(cluster)["call"], "new": desk.begin("Pay", {"wish": "new"})}
    wait_until(lambda: cluster.metrics(0)[ALARM], 60, "the alarm")
    assert "maroonctl app prune" in desk.ctl("status")
    assert desk.call("Touch", {"id": 1}).json() == {"value": "2"}
    for name in ("wide", "rest"):  # each has one row
        assert cluster.call(f"{name}.v1.Rows", "Add", {"id": 8}) == {"id": 2}

    cluster.deploy(apps.build(with_one_table(cluster, "rest")))
    assert not desk.bank.requests and cluster.metrics(0)[ALARM]
    desk.ctl("app", "prune", "rest", "--yes")
    wait_until(lambda: not cluster.metrics(0)[ALARM], 60, "the alarm ends")
    for wish, call in calls.items():
        assert desk.ended(call)["result"]["receiptText"] == "paid" and len(desk.bank.keys("Charge", wish)) == 1
    assert cluster.call("rest.v1.Rows", "Add", {"id": 9}) == {"id": 3}
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(run)
