"""Calls of apps/effort, whose methods use a given amount of work."""
import re

from . import cluster as c
from . import details, maroonctl

M = 1_000_000
SERVICE = "effort.v1.Effort"
COMPILERS = {0: "gcc", 1: "clang", 2: "tcc"}
LIMITS = {"Plain": 100, "Raised": 150, "Read": 150, "Steps": 150}  # in millions


def call(cluster, method, count):
    """Returns None, or the message of the limit error."""
    answer = details.call(cluster, SERVICE, method, {"count": count}, {"maroon-read": "latest"})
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


def check_log_limit(cluster):
    assert call(cluster, "Log", 10_000) is None  # more than fits at level 8
    assert "the call logs too much" in call(cluster, "Log", 10_001)


def check_default_maximum(cluster, module):
    assert re.search(rf"^max-work +{1000 * M} +- +cluster creation$", cluster.ctl("settings"), re.M)
    assert "max-work" not in deploy(cluster, module)
