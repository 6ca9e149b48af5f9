"""Keys of 160 bytes, index entries of 512 and row expiry, through the generated C functions: in `app test`, in an idle cluster, and after
a failover, a restart and a restore."""
import base64
import json
import shutil

from lib import cluster as c
from lib import failures, http, scenario
from lib.process import wait_until

SERVICE = "passes.v1.Passes"
PATIENCE_S = 120
A, B = "t" * 59 + "a", "t" * 59 + "b"


def make_pass(tenant, token, number, **more):
    return {"tenant": tenant, "token": base64.b64encode(token).decode(), "number": str(number), "note": "n" * 361 + str(9 - number), **more}


# In the order of the key. These rows never expire.
PASSES = [make_pass(A, b"\1", 1, score="NaN"), make_pass(A, b"\1\0", 2, score=-1.5, email="e" * 64), make_pass(A, b"\1\0", 3),
          make_pass(A, b"\xff" * 80, 4, score="Infinity"), make_pass(B, b"\0" * 80, 5, score=0.25, until="9999-01-01T00:00:00Z")]
SCANS = [("ALL", {}, [1, 2, 3, 4, 5]), ("ALL_DOWN", {}, [5, 4, 3, 2, 1]), ("ALL_AFTER", PASSES[1], [3, 4, 5]),
         ("TENANT", PASSES[0], [1, 2, 3, 4]), ("TENANT_FROM", PASSES[2], [2, 3, 4]), ("TOKEN", PASSES[1], [2, 3]),
         ("NOTE", {}, [5, 4, 3, 2, 1]), ("SCORE", {}, [3, 2, 5, 4, 1]), ("SCORE_FROM", {"score": 0}, [5, 4, 1]),
         ("EXPIRY_FROM", {}, [5]), ("EMAIL", PASSES[1], [2])]
BRIEF = make_pass(B, b"\2" * 80, 6)


class Passes:
    def __init__(self, cluster):
        self.cluster = cluster
        self.calls = 0
        (cluster.workdir / "store").mkdir()
        self.keys = {**c.CALM, "idle-epoch-ms": 0, "dump-interval-s": 0, "cluster": "first",
                     "store-url": f"dir:{cluster.workdir / 'store'}"}
        folder = cluster.copy_application(c.ROOT / "tests/cluster/apps/passes")
        cluster.ctl("app", "test", folder, admin=False)
        cluster.start(etcd=1, node_keys=self.keys)
        cluster.ctl("app", "deploy", folder, "--yes")

    def call(self, method, message, status=200, key=None, **headers):
        """Retries under one key until the call has a result."""
        self.calls += 1
        headers["idempotency-key"] = key or f"call-{self.calls}"
        return http.call_until(http.has_result, self.cluster.gateway_addresses[0], SERVICE, method, message, headers).expect(status).json()

    def numbers(self, scan="ALL", start=None):
        return self.call("List", {"scan": scan, "from": start or {}}).get("numbers", [])

    def check_scans(self):
        wait_until(lambda: 6 not in self.numbers(), PATIENCE_S, "the row has expired")
        for scan, start, expected in SCANS:
            assert self.numbers(scan, start) == expected, (scan, self.numbers(scan, start))

    def check_app_rows(self):
        """A shorter `bytes` key sorts first even if only zeros follow in the longer one, whatever the next field is."""
        shorter = make_pass(A, b"\1", 9)
        self.call("Put", {"pass": shorter})
        self.cluster.wait_equal(PATIENCE_S)
        shown = [json.loads(line.split(" ", 1)[1]) for line in self.cluster.ctl("app", "rows", "passes", "Pass").splitlines()]
        assert shown == [PASSES[0], shorter, *PASSES[1:]], shown
        self.call("Put", {"pass": {**shorter, "until": "2000-01-01T00:00:00Z"}})
        wait_until(lambda: 9 not in self.numbers(), PATIENCE_S, "the extra row has expired")

    def state(self, task):
        return http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{task}").json().get("state")

    def expires_across(self, event):
        """A call waits for the row, which gets its time just before the event."""
        self.call("Put", {"pass": BRIEF})
        task = self.call("Outlive", BRIEF, 202, event.__name__, prefer="respond-async")["id"]
        wait_until(lambda: self.state(task) == "waiting", PATIENCE_S, "the call waits")
        self.call("Put", {"pass": BRIEF, "lifetimeS": 2})
        event()
        self.call("Outlive", BRIEF, key=event.__name__)
        self.check_scans()

    def idle(self):
        """Reading metrics causes no epoch."""
        for index in range(3):
            wait_until(lambda: self.cluster.metric(index, "maroon_rows_expired_total") == 1, PATIENCE_S, "one row has expired")

    def failover(self):
        self.cluster.nodes[self.cluster.leader()].kill()

    def restart(self):
        for node in self.cluster.nodes:
            if node.alive():
                node.kill()
        for index in range(3):
            self.cluster.nodes[index] = self.cluster._node(index, self.keys).start()
        for index in range(3):
            self.cluster.wait_executed(index, PATIENCE_S)

    def restore(self):
        """The row is due in the dump, because expiry is paused while it is taken."""
        cluster = self.cluster
        cluster.ctl("task", "pause", "--all", "--yes")
        self.call("Put", {"pass": {**BRIEF, "until": "2000-01-01T00:00:00Z"}})
        seq, _ = cluster.wait_equal(PATIENCE_S)
        assert http.request(cluster.admin(0), "/v1/dump", method="POST").status == 202
        wait_until(lambda: int(cluster.status(0)["dumps"]["lastSeq"]) >= seq, PATIENCE_S, "the dump is written")
        for process in cluster.gateways + cluster.nodes:
            process.kill()
        directories = [cluster.workdir / f"n{index}.data" for index in range(3)]
        for directory in directories:
            shutil.rmtree(directory)
        cluster.ctl("restore", "--store-url", self.keys["store-url"], "--cluster", "second", "--etcd-endpoints", cluster.etcd.endpoints,
                    *directories, admin=False)
        self.keys.update({"cluster": "second", "store-url": ""})
        self.restart()
        cluster.gateways[0].start()
        self.call("Put", {"pass": PASSES[0]})
        wait_until(lambda: self.numbers() == [1, 2, 3, 4, 5, 6], PATIENCE_S, "the restored cluster has every row")
        cluster.ctl("task", "resume", "--all", "--yes")


def expiry(cluster):
    passes = Passes(cluster)
    for row in reversed(PASSES):
        passes.call("Put", {"pass": row})
    refused = passes.call("Put", {"pass": {**BRIEF, "email": PASSES[1]["email"]}}, 409)["message"]
    refused = failures.logged(cluster.admin(0), refused)
    assert "as (hidden), and by_email is unique" in refused, refused  # the key has a token
    for event in (passes.idle, passes.failover, passes.restart):
        passes.expires_across(event)
    passes.check_app_rows()
    passes.restore()
    passes.check_scans()
    cluster.wait_equal(PATIENCE_S)


if __name__ == "__main__":
    scenario.application(expiry)
