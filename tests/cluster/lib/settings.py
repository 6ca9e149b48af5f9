"""Changes cluster settings, and observes them through the cluster's last gateway."""
import contextlib

from . import cluster as c
from . import http
from .process import wait_until

MIB = 1 << 20


def change(cluster, name, value):
    said = cluster.try_ctl("set", name, str(value))
    assert (said.returncode, said.stdout) == (0, f"{name} is {value} now\n"), said


def echo(cluster, size):
    """Whether the gateway takes it; then it comes back as it was."""
    varint = bytes([size & 127 | 128, size >> 7 & 127 | 128, size >> 14 & 127 | 128, size >> 21])
    message = b"\x0a" + varint + bytes(range(256)) * (size // 256)
    answer = http.request(cluster.gateway_addresses[-1], f"/{c.ECHO}/Echo", "POST", message, {"content-type": "application/proto"},
                          timeout=60)
    if answer.status == 413:
        return False
    assert answer.status == 200 and answer.body == message, (answer.status, len(answer.body))
    return True


def follows(cluster, line):
    wait_until(lambda: line in cluster.gateways[-1].log_path.read_text(), 60, f"the gateway says {line}")


@contextlib.contextmanager
def under_load(cluster):
    """No deposit may fail or be lost while the block runs."""
    before = cluster.total(-1)
    load = cluster.start_load(-1, count=0, seconds=3600, timeout=3600, connections=64)
    try:
        wait_until(lambda: cluster.total(-1) > before, 60, "the load runs")
        yield
        result = load.end()
    finally:
        load.kill()
    assert result["ok"] > 0 and cluster.total(-1) == before + result["deposited"], result
    cluster.wait_equal()
