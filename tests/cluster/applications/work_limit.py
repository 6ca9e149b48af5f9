"""The work limit on three nodes with different compilers: frozen at level 8, beside a released node; ten times as high at level 9,
without a deployment; raised by (maroon.work) up to max-work; and reported when a call comes close."""
import re

from lib import cluster as c
from lib import http, maroonctl, released, scenario
from lib.process import wait_until
from lib.reader import READER, Reader

M = 1_000_000
SERVICE = "effort.v1.Effort"


def call(cluster, method, count):
    """Returns None, or the message of the limit error."""
    answer = http.call_until(http.has_result, cluster.gateway_addresses[0], SERVICE, method, {"count": count}, {"maroon-read": "latest"})
    assert answer.status in (200, 422), answer
    return answer.json().get("message")


def check_limit(cluster, method, millions):
    assert call(cluster, method, millions * 85 // 100) is None, method
    error = call(cluster, method, millions * 11 // 10)
    assert re.search(rf"the limit is {millions * M} units .*\(maroon.work\).*max-work .*\(stopped in burn\)$", str(error)), (method, error)


def near_limit(cluster, index, method):
    return cluster.metrics(index).get(f'maroon_calls_near_work_limit_total{{method="{SERVICE}/{method}"}}')


def deploy(cluster, module):
    """Returns the warnings."""
    warnings = maroonctl.run("app", "deploy", module, "--yes", admin=cluster.admin_addresses()).stderr
    c.wait_listed(cluster.gateway_addresses[0], "effort")
    return warnings


def project(cluster):
    folder = cluster.copy_application(c.ROOT / "tests/cluster/apps/effort")
    schema = folder / "effort.proto"
    text = schema.read_text()
    schema.write_text(text.replace("150000000", "150", 1) + "option (maroon.abi) = 1;\n")
    errors = maroonctl.output("app", "build", folder, status=1)
    assert "(maroon.work) is 150, but it must be at least" in errors and "(maroon.work) needs ABI 2" in errors, errors
    schema.write_text(text)
    far, warning, near, _ = cluster.ctl("app", "test", folder, admin=False).splitlines()
    assert (far.split(), near.split()) == (["ok", "far_from_the_limit"], ["ok", "near_the_limit"])
    assert re.search(rf"warning {SERVICE}/Plain .* used 8\d% of its work limit of {100 * M} units", warning), warning
    cluster.ctl("app", "build", folder, admin=False)
    return folder / "effort.wasm"


def level_8(cluster, module):
    assert f"{SERVICE}/Raised has (maroon.work) = {150 * M}, but max-work limits it to {10 * M};" in deploy(cluster, module)
    check_limit(cluster, "Raised", 10)
    cluster.wait_equal()
    assert near_limit(cluster, 1, "Raised") == 0
    cluster.nodes[0].command[0] = str(c.absolute(c.NODE))
    cluster.restart(0)
    refusal = cluster.try_ctl("set", "max-work", 200 * M)
    assert "level 9" in refusal.stderr, refusal
    wait_until(lambda: cluster.try_ctl("upgrade").returncode == 0, 60, "the cluster steps to level 9")


def limits(cluster):
    for method, millions in ("Plain", 100), ("Raised", 150), ("Read", 150), ("Steps", 150):
        check_limit(cluster, method, millions)
    assert call(cluster, "Plain", 70) is None
    cluster.wait_equal()
    for index, node in enumerate(cluster.nodes):
        wait_until(lambda: [near_limit(cluster, index, name) for name in ("Plain", "Raised", "Steps")] == [1, 1, 2], 60, "they are counted")
        wait_until(lambda: re.search(rf'call_near_work_limit method="?{SERVICE}/Plain', node.tail(1000)), 60, "the node warns")
    assert sum(near_limit(cluster, index, "Read") or 0 for index in range(3)) >= 1
    assert re.search(rf"warning {SERVICE}/Steps .* used 8\d% .*\(maroon.work\)", cluster.ctl("app", "logs"))
    assert call(cluster, "Log", 10_000) is None  # more than fits at level 8
    assert "the call logs too much" in call(cluster, "Log", 10_001)


def maximum(cluster, module):
    assert re.search(rf"^max-work +{1000 * M} +- +cluster creation$", cluster.ctl("settings"), re.M)
    assert "max-work" not in deploy(cluster, module)
    reader = Reader(cluster)
    assert "max-work is from" in cluster.try_ctl("set", "max-work", 10 * M - 1).stderr
    assert "plain number" in cluster.try_ctl("set", "max-work", "20M").stderr
    cluster.ctl("set", "max-work", 20 * M)
    cluster.nodes[0].stop()
    cluster.nodes[0].start()
    cluster.wait_executed(0)
    assert f"max-work limits it to {20 * M};" in deploy(cluster, module)
    for method in "Plain", "Steps":
        check_limit(cluster, method, 20)
    cluster.wait_equal()
    reader.wait_current()
    lines = reader.request(f"/v1/logs?method={SERVICE}/Plain&level=warning").json()["lines"][-2:]
    assert [(line["kind"], line.get("code")) for line in lines] == [("work", None), ("trap", "resource_exhausted")], lines
    assert all(f"{20 * M} units" in line["text"] for line in lines), lines


def run(cluster):
    module = project(cluster)
    cluster.node_programs = {0: released.programs("ec82abc2")[0]}
    cluster.compilers = {0: "gcc", 1: "clang", 2: "tcc"}
    cluster.start(etcd=1, node_keys=c.CALM)
    level_8(cluster, module)
    limits(cluster)
    maximum(cluster, module)


scenario.application(run, [READER])
