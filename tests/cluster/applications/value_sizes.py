"""Values without a bound in a cluster of three nodes. A bound is removed, an older version saves rows that a newer one wrote, and
strings of every size up to the limit survive kill -9 of all nodes, the catch-up of an empty node, and a restore from a dump."""
import json

from lib import cluster as c
from lib import details, http, scenario
from lib.process import wait_until
from lib.sweep import PATIENCE_S, Sweep

MIB = 1 << 20
SOURCE = c.ROOT / "tests/cluster/apps/pages"
SIZES = sorted({0, MIB - 1, MIB} | {edge + step for edge in (28, 52, 116, 224, 448, 2464, 3040, 3264, 6080, 65536) for step in (-1, 0, 1)})
FIRST_ID = 100  # of the pages with those sizes


def text_of(length):
    return "".join(chr(ord("a") + i % 23) + "." * 99 for i in range(length // 100 + 1))[:length]


class Pages(Sweep):
    service = "pages.v1.Pages"

    def deploy_first(self):
        self.folder = self.cluster.copy_application(SOURCE)
        self.deploy("unbounded", "later")

    def deploy(self, *without):
        """Leaves out the lines of the schema whose comment has one of these words."""
        lines = (SOURCE / "pages.proto").read_text().splitlines(keepends=True)
        proto = "".join(line for line in lines if not set(line.partition("//")[2].split()) & set(without))
        code = (SOURCE / "pages.c").read_text()
        if "unbounded" in without:
            proto = proto.replace("text = 2;", "text = 2 [(maroon.max_bytes) = 100];")
            code = "#define BOUNDED\n" + code
        (self.folder / "pages.proto").write_text(proto)
        (self.folder / "pages.c").write_text(code)
        self.cluster.ctl("app", "deploy", self.folder, "--yes", "--allow", "stored-values")

    def get(self, number):
        return self.call("Get", {"id": number}, f"get-{next(self.gates)}")

    def change(self, method, message):
        self.call(method, message, f"change-{next(self.gates)}")

    def error(self, method, message):
        return details.call(self.cluster, self.service, method, message).json()["message"]

    def rows(self):
        lines = self.cluster.ctl("app", "rows", "pages").splitlines()
        return {row["id"]: row for row in (json.loads(line.removeprefix("pages/Page ")) for line in lines)}

    def blob_bytes(self):
        return http.metric_sum(http.metrics(self.cluster.admin(0)), "maroon_blob_bytes")


def versions(pages):
    pages.change("Put", {"id": 1, "text": "b" * 100})
    pages.deploy()
    wait_until(lambda: "scores" in pages.get(1), PATIENCE_S, "the gateway has the new version")
    assert pages.get(1)["text"] == "b" * 100
    first, second = {"words": "w" * 5000, "mark": "AQID"}, {"words": "é", "mark": "BAUG"}
    page = {"id": 2, "text": "t" * 101, "data": "AAEC", "lines": [first, second], "named": {"k": first}, "scores": [0.5, "NaN"]}
    pages.change("Put", page)
    assert pages.get(2) == page == pages.rows()[2]

    pages.deploy("later")
    wait_until(lambda: "scores" not in pages.get(2), PATIENCE_S, "the gateway has the older version")
    pages.change("Put", {**pages.get(2), "lines": [{"words": "é"}, {"words": "new"}], "named": {"k": {"words": "changed"}}})
    hidden = {**pages.get(2), "lines": [{"words": "é", "mark#2": "BAUG"}, {"words": "new", "mark#2": ""}],
              "named": {"k": {"words": "changed", "mark#2": "AQID"}}, "scores#6": [0.5, "NaN"]}
    assert pages.rows()[2] == hidden, pages.rows()[2]

    pages.deploy("unbounded", "later")
    wait_until(lambda: "lines" not in pages.get(1), PATIENCE_S, "the gateway has the bounded version")
    assert "has more in text than this version" in pages.error("Get", {"id": 2})
    assert pages.rows()[2]["text"] == "t" * 101

    pages.deploy()
    wait_until(lambda: "scores" in pages.get(1), PATIENCE_S, "the gateway has the new version again")
    assert pages.get(2) == {**page, "lines": [second, {"words": "new", "mark": ""}], "named": {"k": {**first, "words": "changed"}}}
    for number in (1, 2):
        pages.change("Delete", {"id": number})


def sizes(pages):
    for number, length in enumerate(SIZES, FIRST_ID):
        pages.change("Fill", {"id": number, "lengthBytes": length, "count": 1})
    assert f"the limit is {MIB} bytes" in pages.error("Fill", {"id": 1, "lengthBytes": MIB + 1, "count": 1})
    assert "stores too much at once" in pages.error("Fill", {"id": 1, "lengthBytes": MIB, "count": 18})
    pages.change("Fill", {"id": 1, "lengthBytes": MIB, "count": 4})
    expected = {**dict.fromkeys(range(1, 5), MIB), **dict(enumerate(SIZES, FIRST_ID))}
    for event in (pages.restart, pages.catch_up, pages.restore):
        event()
        for number, length in expected.items():
            assert pages.answer("Get", {"id": number}).json()["text"] == text_of(length), (event.__name__, length)
        pages.cluster.wait_equal(PATIENCE_S)
    assert {number: row["text"] for number, row in pages.rows().items()} == {number: text_of(n) for number, n in expected.items()}

    wait_until(lambda: pages.blob_bytes() > 6 * MIB, PATIENCE_S, "the metric counts the values")
    assert pages.blob_bytes() < 1.05 * sum(expected.values())
    for number in expected:
        pages.change("Delete", {"id": number})
    wait_until(lambda: pages.blob_bytes() < 65536, PATIENCE_S, "only the buckets of the chunk tables remain")


def value_sizes(cluster):
    pages = Pages(cluster)
    versions(pages)
    sizes(pages)


if __name__ == "__main__":
    scenario.application(value_sizes)
