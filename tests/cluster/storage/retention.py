"""A node keeps `dump-keep` dumps. It deletes nothing while the newest one is damaged, or the store holds another cluster's."""
import os
import shutil
import time

from lib import cluster as c
from lib import http, local, maroonctl, scenario
from lib.process import wait_until
from lib.solo import Solo


class Site:
    def __init__(self, cluster, name, *flags):
        self.store = cluster.workdir / f"{name}.store"
        self.store.mkdir()
        self.solo = Solo(cluster, local.free_port(), "--store-url", f"dir:{self.store}", "--dump-interval-s", 0, "--memory-budget", "128M",
                         *flags, folder=name)

    def files(self, folder):
        return sorted(path for path in (self.store / folder).rglob("*") if path.is_file())

    def dump(self):
        assert self.solo.call(c.ECHO, "Echo", {"payload": "AA=="}, {"idempotency-key": os.urandom(8).hex()}).status == 200
        self.solo.ctl("dump", "now")

    def expect_refusal(self, keep, cause):
        before = self.files("manifests")
        self.solo.ctl("set", "dump-keep", keep)
        wait_until(lambda: any(f"old dumps cannot be pruned ({cause})" in alarm for alarm in self.solo.alarms()), 120, "the alarm")
        assert self.files("manifests") == before
        self.solo.ctl("set", "dump-keep", 0)
        wait_until(lambda: not self.solo.alarms(), 120, "the alarm ends")


def run(cluster):
    other = Site(cluster, "other")
    other.dump()
    site = Site(cluster, "main", "--dump-keep", 0)
    for _ in range(5):
        site.dump()
    foreign = site.store / "manifests" / other.files("manifests")[0].name
    shutil.copy(other.files("manifests")[0], foreign)
    site.expect_refusal(2, "MISMATCH")
    foreign.unlink()

    newest = max(site.files("chunks"), key=lambda path: path.stat().st_mtime_ns)
    intact = newest.read_bytes()
    newest.write_bytes(intact[:-1] + bytes([intact[-1] ^ 1]))
    site.expect_refusal(2, "CORRUPT")
    newest.write_bytes(intact)

    stretches = site.files("stretches")
    for path in stretches:
        os.utime(path, (time.time() - 2 * 86400,) * 2)
    site.solo.ctl("set", "dump-keep", 2)
    wait_until(lambda: http.metric_sum(http.metrics(site.solo.admin), "maroon_dumps_pruned_total") == 3, 120, "old dumps are pruned")
    assert len(site.files("manifests")) == 2 and len(site.files("stretches")) == 2 < len(stretches)
    assert "2 of 2 dumps are sound" in maroonctl.output("dump", "verify", "--all", "--store-url", f"dir:{site.store}")


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
