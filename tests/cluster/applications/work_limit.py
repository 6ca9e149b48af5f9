"""The work limit on three nodes with different compilers: raised by (maroon.work) up to max-work, and reported when a call comes close."""
import re

from lib import cluster as c
from lib import apps, effort, maroonctl
from lib.cases import SharedCluster
from lib.effort import SERVICE, M, call, check_limit, deploy, near_limit
from lib.process import wait_until
from lib.reader import READER, Reader


class WorkLimit(SharedCluster):
    @classmethod
    def start(cls):
        cls.module = cls.cluster.build_application(apps.SOURCES / "effort")
        cls.cluster.compilers = effort.COMPILERS
        cls.cluster.start(etcd=1, node_keys=c.CALM)
        deploy(cls.cluster, cls.module)

    def test_the_build_refuses_an_invalid_limit(self):
        schema = self.module.with_suffix(".proto")
        text = schema.read_text()
        self.addCleanup(apps.build, schema.parent)
        self.addCleanup(schema.write_text, text)
        schema.write_text(text.replace("150000000", "150", 1))
        errors = maroonctl.output("app", "build", schema.parent, status=1)
        assert "(maroon.work) is 150, but it must be at least" in errors, errors

    def test_app_test_warns_near_the_limit(self):
        far, warning, near, _ = self.cluster.ctl("app", "test", self.module.parent, admin=False).splitlines()
        assert (far.split(), near.split()) == (["ok", "far_from_the_limit"], ["ok", "near_the_limit"])
        assert re.search(rf"warning {SERVICE}/Plain .* used 8\d% of its work limit of {100 * M} units", warning), warning

    def test_each_method_has_its_limit_and_calls_near_it_are_reported(self):
        cluster = self.cluster
        for method, millions in effort.LIMITS.items():
            check_limit(cluster, method, millions)
        assert call(cluster, "Plain", 70) is None
        cluster.wait_equal()
        for index, node in enumerate(cluster.nodes):
            wait_until(lambda: [near_limit(cluster, index, name) for name in ("Plain", "Raised", "Steps")] == [1, 1, 2], 60,
                       "they are counted")
            wait_until(lambda: re.search(rf'call_near_work_limit method="?{SERVICE}/Plain', node.tail(1000)), 60, "the node warns")
        assert sum(near_limit(cluster, index, "Read") or 0 for index in range(3)) >= 1
        assert re.search(rf"warning {SERVICE}/Steps .* used 8\d% .*\(maroon.work\)", cluster.ctl("app", "logs"))

    def test_logging_is_limited(self):
        effort.check_log_limit(self.cluster)

    def test_the_default_maximum_allows_raised_limits(self):
        effort.check_default_maximum(self.cluster, self.module)

    def test_an_invalid_maximum_is_refused(self):
        assert "max-work is from" in self.cluster.try_ctl("set", "max-work", 10 * M - 1).stderr
        assert "plain number" in self.cluster.try_ctl("set", "max-work", "20M").stderr

    def test_the_maximum_lowers_every_limit(self):
        cluster, module = self.cluster, self.module
        reader = Reader(cluster)
        cluster.ctl("set", "max-work", 20 * M)
        self.addCleanup(cluster.ctl, "set", "max-work", 1000 * M)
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


if __name__ == "__main__":
    WorkLimit.main(programs=[READER])
