"""A reader follows a cluster whose nodes are all replaced, also after its own restart. Its change feed, SQL, sink and console proxy
continue. The cluster is secured; run with --plain for one that is not."""
import json
import sys

from lib import cluster as c
from lib import feed, http, lockers, members, scenario
from lib.postgres import Postgres
from lib.process import wait_until
from lib.reader import READER, Reader

KEYS = {**c.CALM, "heartbeat-interval-us": 50000, "vector-interval-idle-us": 50000}


class Test:
    def __init__(self, cluster: c.Cluster) -> None:
        self.cluster, self.postgres, self.rows = cluster, Postgres(cluster), 0
        cluster.secure = "--plain" not in sys.argv
        cluster.start(nodes=3, etcd=1, node_keys=KEYS)
        cluster.ctl("app", "deploy", lockers.SAMPLE / "lockers.wasm", "--yes")
        self.reader = Reader(cluster, keys={"admin": cluster.admin(0)})
        self.follower = feed.Follower([self.reader], lambda *_: None)
        identity = ("--identity-file", cluster.identities.issue("sink", "data")) if cluster.secure else ()
        self.postgres.sink("sink", [self.reader.address], *identity).start()

    def sql(self, statement: str) -> list:
        answer = self.reader.request("/v1/sql", "POST", json.dumps({"sql": statement}), {"content-type": "application/json"})
        assert answer.status == 200, answer
        return answer.json()["rows"]

    def check_data(self) -> None:
        """A new row reaches SQL, the feed and PostgreSQL."""
        self.rows += 1
        answer = lockers.call(self.cluster, "Add", {"id": self.rows, "code": str(self.rows)}, **{"idempotency-key": str(self.rows)})
        assert answer.status == 200, answer
        query = "select count(*) from lockers_locker"
        wait_until(lambda: int(self.sql(query)[0][0]) == self.rows, 120, "SQL has the row")
        self.follower.wait_for(lambda replica: sum(map(len, replica.rows.values())) == self.rows, "the feed has the row")
        wait_until(lambda: self.postgres.run(query) == str(self.rows), 120, "PostgreSQL has the row")

    def wait_listed(self, voters: list[int], non_voters: tuple[int, ...] = ()) -> None:
        expected = [(index, self.cluster.admin(index), index in voters, True) for index in sorted([*voters, *non_voters])]

        def listed() -> bool:
            found = [(node["index"], node["address"], node["voter"], node["reachable"]) for node in self.reader.status()["nodes"]]
            if found != expected:
                raise ValueError(found)
            return True
        wait_until(listed, 120, f"the reader lists {expected}", alive=[self.reader.process])

    def check_proxy(self, indexes: list[int]) -> None:
        def get(path: str) -> http.Answer:
            return self.reader.request(f"/console/api/{path}", headers={"maroon-console": "1"})
        assert get("session").json()["nodes"] == [self.cluster.admin(index) for index in indexes]
        assert [get(f"nodes/{place}/v1/status").json()["node"] for place in range(len(indexes))] == indexes
        assert get(f"nodes/{len(indexes)}/v1/status").status == 404

    def ctl(self, *words: object) -> None:
        admins = ",".join(map(self.cluster.admin, members.running(self.cluster)))
        self.cluster.ctl("--admin", admins, *words, admin=False)


def run(cluster: c.Cluster) -> None:
    test = Test(cluster)
    old, new = [0, 1, 2], [3, 4, 5]
    test.wait_listed(old)
    test.check_data()

    test.ctl("member", "add", *new)
    for index in new:
        members.joiner(cluster, index, KEYS).start()
    test.wait_listed(old, tuple(new))
    test.check_data()
    members.change(cluster, old + new, new)
    test.wait_listed(new, tuple(old))
    test.ctl("member", "remove", *old)
    wait_until(lambda: members.running(cluster) == new, 120, "the removed nodes exit")
    test.wait_listed(new)
    test.check_data()
    test.check_proxy(new)
    assert test.reader.metric("maroon_reader_snapshots_total") == 1 and test.follower.streams == 1

    assert test.reader.process.stop() == 0  # its last checkpoint is older than the new nodes' logs
    test.reader.start()
    test.wait_listed(new)
    test.check_data()
    followed = wait_until(lambda: test.reader.status()["following"], 120, "the reader follows a node")
    next(cluster.nodes[index] for index in new if cluster.admin(index) == followed).kill()
    test.check_data()
    status = test.reader.status()
    assert status["state"] == "following" and not status["alarms"] and test.reader.metric("maroon_reader_snapshots_total") == 0, status
    test.follower.stop()


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER))
