"""Each fault meets keys of a queue that are full, and one that is draining. A key accepts exactly its concurrency and backlog, and its jobs
start once, in order and within the concurrency."""
from .. import apps, http
from ..process import wait_until
from . import PATIENCE_S, Workload

SERVICE = "lanes.v1.Lanes"
LANES, CONCURRENCY, BACKLOG = 3, 2, 4


class Queues(Workload):
    def setup(self):
        self.cluster.deploy(self.cluster.build_application(apps.SOURCES / "lanes"))
        self.accepted, self.draining = [0] * LANES, 0
        for lane in range(1, LANES):
            self.fill(lane)

    def run(self):
        self.wait_drained(self.draining)
        self.fill(self.draining)
        self.draining = self.random.randrange(LANES)
        assert self.call("Fill", self.draining)["accepted"] == self.accepted[self.draining], "a full queue has accepted a job"
        self.call("Release", self.draining)

    def check(self):
        self.wait_counts(full_lanes=LANES - 1)
        for lane in range(LANES):
            self.call("Release", lane)
            row = self.wait_drained(lane)
            assert row["started"] == row["ended"] == self.accepted[lane], row
            assert (row["mostRunning"], row["outOfOrder"]) == (CONCURRENCY, 0), row
        self.wait_counts(full_lanes=0)

    def call(self, method, lane):
        return self.site.call(SERVICE, method, {"lane": lane}).json()

    def fill(self, lane):
        self.accepted[lane] += CONCURRENCY + BACKLOG
        row = self.call("Fill", lane)
        assert row["accepted"] == self.accepted[lane], (row, self.accepted)

    def wait_drained(self, lane):
        return wait_until(lambda: (row := self.call("Look", lane))["ended"] >= self.accepted[lane] and row, PATIENCE_S, "the queue drains")

    def wait_counts(self, full_lanes):
        def counts(index):
            metrics = http.metrics(self.cluster.admin(index))
            return [metrics.get(f'maroon_queue_calls_{name}{{method="{SERVICE}/Work"}}') for name in ("running", "queued")]
        expected = [full_lanes * CONCURRENCY, full_lanes * BACKLOG]
        wait_until(lambda: all(counts(index) == expected for index in self.site.members), PATIENCE_S, f"all nodes count {expected}")
