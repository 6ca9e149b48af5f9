"""Page tokens, prefixes and bounds of scans agree with a sorted list: paging.py c|rust|ts [CASE...]

tests/cluster/apps/paging has the application. SEED in the environment chooses other rows."""
import base64
import datetime
import os
import random
import re
import shutil
import struct
import sys
from typing import Any, Iterator

from lib import cluster as c
from lib import http, local, maroonctl, rust, typescript
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

Row = dict[str, Any]

SOURCE = c.ROOT / "tests/cluster/apps/paging"
SOURCES = {"c": ("paging.c", "paging.c"), "rust": ("lib.rs", "src/lib.rs"), "ts": ("index.ts", "src/index.ts")}
SERVICE = "paging.v1.Paging"
PATIENCE_S = 300
START_NS = 1_772_616_600 * 10**9
MS = 10**6  # in nanoseconds
LETTERS = ["a", "b", "é", "\uffff", "😀", "\U0010ffff"]
PREFIXES = [text.encode() for text in ("", "a", "ab", "a😀", "\U0010ffff", "q", "a\0", "a" * 100, "a" * 159, "a" * 160)]
CODE_PREFIXES = [b"", b"\0", b"\0\0", b"\1\0", b"\xff", b"\xff\xff\xff", b"\0" * 10]
FIELDS = {"KEY": "id", "TIME": "created", "NAME": "name", "CODE": "code", "SCORE": "score", "SCORE_FROM": "score", "WORD": "text"}
KNOWN_TOKEN = "D7HDYQEAAAAAAAAAAAAAAAABB4DRouFLJfiF"  # The format is the same in all languages, and must not change between releases.


def to_json(row: Row) -> Row:
    def convert(name: str, value: Any) -> Any:
        if name == "created":
            return f"{datetime.datetime.fromtimestamp(value // 10**9, datetime.timezone.utc):%FT%T}.{value % 10**9:09}Z"
        if name == "order":
            return f"ORDER_{value}"
        return base64.b64encode(value).decode() if isinstance(value, bytes) else value
    return {name: convert(name, value) for name, value in row.items() if value is not None}


def position(row: Row, field: str) -> tuple[Any, ...]:
    value = row.get(field)
    return (value is not None, value.encode() if isinstance(value, str) else 0 if value is None else value, row["id"])


def forge(owner: int, down: bool, rest: bytes) -> str:
    """Returns a valid token of `by_name` for any 116 bytes behind the owner (docs/internals/abi.md)."""
    def mix(value: int, *others: int) -> int:
        for other in others:
            value = (value ^ other) * 0x9e3779b97f4a7c15 % 2**64
            value ^= value >> 32
        return value
    signature = mix(0, *b"paging.v1.Item\0by_name\0", 2, 2, 4, 0, 4, 6, 101, 1, 1, 5, 8, 0) % 2**32  # number, kind, bytes, optional
    body = b""
    for word in struct.unpack(">15Q", bytes(4) + rest):
        low_first = word.to_bytes(8, "little")
        body += bytes([sum(1 << i for i, byte in enumerate(low_first) if byte)]) + low_first.replace(b"\0", b"")
    check = mix(signature, 4 << 33 | down << 32, *struct.unpack(">15Q", owner.to_bytes(4, "big") + rest), len(body))
    return base64.urlsafe_b64encode(body + check.to_bytes(8, "little")[:6]).decode().rstrip("=")


class Paging(SharedCluster):
    language: str
    solo: Solo
    random: random.Random
    items: dict[int, Row]
    words: list[Row]
    modules: dict[str, str]

    @classmethod
    def build(cls, version: str) -> str:
        folder = cls.cluster.workdir / "paging"
        if not folder.exists():
            maroonctl.run("app", "new", "paging", "--lang", cls.language, cwd=folder.parent)
            shutil.rmtree(folder / "test", ignore_errors=True)
            shutil.copy(SOURCE / SOURCES[cls.language][0], folder / SOURCES[cls.language][1])
        schema = (SOURCE / "paging.proto").read_text()
        if version == "old":
            schema = re.sub(".*// new\n", "", schema).replace("max_bytes) = 9", "max_bytes) = 3")
        (folder / "paging.proto").write_text(schema)
        return str(shutil.copy(maroonctl.run("app", "build", folder).stdout.strip(), folder.parent / f"{version}.wasm"))

    @classmethod
    def start(cls, language: str) -> None:
        cls.language, cls.random, cls.items = language, random.Random(os.environ.get("SEED", "1")), {}
        if language == "ts":
            typescript.prepare(c.absolute(c.BUILD), cls.cluster.workdir)
        cls.modules = {version: cls.build(version) for version in ("old", "new")}
        cls.solo = Solo(cls.cluster, local.free_port())
        cls.solo.deploy(cls.modules["old"])

        cls.put(*(cls.new_item(number) for number in [0, 2**64 - 1, *cls.random.sample(range(1, 1000), 60)]))
        texts = {"", "a" * 159, "a" * 158 + "b", *(cls.new_text() for _ in range(20))}
        cls.words = [{"text": text, "id": number} for number, text in enumerate(sorted(texts))]
        assert cls.call("Put", {"words": cls.words}).status == 200

    @classmethod
    def new_text(cls) -> str:
        return cls.random.choice(["", "a", "a"]) + "".join(cls.random.choices(LETTERS, k=cls.random.randrange(3)))

    @classmethod
    def new_item(cls, number: int) -> Row:
        choose = cls.random.choice
        return {"id": number, "owner": choose([1, 2]), "score": choose([-2**31, -1, 0, 0, 7, 2**31 - 1]), "note": "n" * choose([0, 300]),
                "created": choose([None, START_NS, START_NS + 1, START_NS + 999_999, START_NS + MS, -10**9]),
                "name": choose([None, "a" * 100, cls.new_text(), cls.new_text(), cls.new_text()]),
                "code": bytes(cls.random.choices([0, 1, 255], k=cls.random.randrange(4)))}

    @classmethod
    def call(cls, method: str, message: Row, headers: dict[str, str] | None = None) -> Any:
        return cls.solo.call(SERVICE, method, to_json(message), headers)

    @classmethod
    def put(cls, *items: Row, deleted: tuple[int, ...] = ()) -> None:
        answer = cls.call("Put", {"items": [to_json(item) for item in items], "deleted": deleted})
        assert answer.status == 200, answer
        cls.items.update((item["id"], item) for item in items)
        for number in deleted:
            del cls.items[number]

    def model(self, query: Row) -> list[Row]:
        order, field, down = query["order"], FIELDS[query["order"]], query.get("down", False)
        rows = self.words if order == "WORD" else [row for row in self.items.values() if row["owner"] == query.get("owner", row["owner"])]
        if "prefix" in query:
            rows = [row for row in rows if row[field] is not None and position(row, field)[1].startswith(query["prefix"])]
        if order == "SCORE_FROM":
            rows = [row for row in rows if (row["score"] <= query["score"] if down else row["score"] >= query["score"])]
        return sorted(rows, key=lambda row: position(row, field), reverse=down)

    def expected(self, query: Row) -> list[int]:
        return [row["id"] for row in self.model(query)]

    def page(self, query: Row, size: int, token: str = "", method: str = "List") -> tuple[list[int], str]:
        answer = self.call(method, {**query, "size": size, "pageToken": token})
        self.assertEqual(answer.status, 200, (query, answer))
        self.assertRegex(answer.json()["nextPageToken"], r"^[A-Za-z0-9_-]*$")
        return [int(number) for number in answer.json()["ids"]], answer.json()["nextPageToken"]

    def assert_refused(self, query: Row, token: str, method: str = "List") -> None:
        answer = self.call(method, {**query, "size": 5, "pageToken": token}).json()
        self.assertEqual((answer.get("code"), answer.get("message")),
                         ("invalid_argument", "the page token is invalid, or belongs to another list"), (query, token))

    def queries(self) -> Iterator[Row]:
        for down in (False, True):
            yield from ({"order": order, "down": down} for order in ("KEY", "CODE", "WORD"))
            yield from ({"order": order, "down": down, "owner": owner} for order in ("TIME", "NAME", "SCORE") for owner in (1, 2, 3))

    def check_all_pages(self, query: Row, size: int) -> None:
        """Only the last page is short, and only it has no token."""
        expected, token = self.expected(query), ""
        self.assertEqual(int(self.call("List", {**query, "size": 1}).json()["count"]), len(expected), query)
        for first in range(0, max(len(expected), 1), size):
            ids, token = self.page(query, size, token)
            self.assertEqual((ids, token != ""), (expected[first:first + size], first + size < len(expected)), query)

    def test_pages_list_each_row_once(self) -> None:
        for query in self.queries():
            for size in (1, 7, max(len(self.model(query)), 1)):
                self.check_all_pages(query, size)

    def test_prefixes(self) -> None:
        for query in self.queries():
            for prefix in {"NAME": PREFIXES, "WORD": PREFIXES, "CODE": CODE_PREFIXES}.get(query["order"], []):
                self.check_all_pages({**query, "prefix": prefix}, 3)

    def test_rows_change_between_pages(self) -> None:
        """The row of each token is deleted, and another row is added or moved."""
        for query in (query for query in self.queries() if query["order"] != "WORD" and query.get("owner") in (None, 1)):
            rest, token, field = self.model(query), "", FIELDS[query["order"]]
            while rest:
                ids, token = self.page(query, 6, token)
                self.assertEqual(ids, [row["id"] for row in rest[:6]], query)
                if not token:
                    break
                last = position(self.items[ids[-1]], field)
                self.put(self.new_item(self.random.randrange(1000, 1200)), deleted=(ids[-1],))
                rest = [row for row in self.model(query) if position(row, field) != last and (position(row, field) < last) == query["down"]]

    def test_tokens_stay_within_bounds(self) -> None:
        for down in (False, True):
            whole = {"order": "SCORE", "owner": 1, "down": down}
            bounded, order = {**whole, "order": "SCORE_FROM", "score": 0}, self.expected(whole)
            self.check_all_pages(bounded, 4)
            for size in range(1, len(order)):
                ids = self.page(bounded, 1000, self.page(whole, size)[1])[0]
                self.assertEqual(ids, [number for number in order[size:] if number in self.expected(bounded)])

    def test_tokens_of_other_lists_are_refused(self) -> None:
        names = {"order": "NAME", "owner": 1, "down": False}
        queries = [*self.queries(), {**names, "prefix": b"a"}, {**names, "prefix": b""}]
        for source in queries:
            token = self.page(source, 1)[1]
            for other in (other for other in queries if token and other != source):
                self.assert_refused(other, token)

    def test_malformed_tokens_are_refused(self) -> None:
        query = {"order": "NAME", "owner": 1}
        token = self.page(query, 20)[1]
        wrong = [token[:end] for end in range(1, len(token))]
        wrong += [token[:at] + ("B" if token[at] == "A" else "A") + token[at + 1:] for at in range(len(token))]
        wrong += [token + "A", token + "=", " " + token, token + "\0", "\0", "😀", "_" * 776, "_" * 777, "A" * 50_000]
        for text in wrong:
            self.assert_refused(query, text)
        self.assert_refused(query, "garbage", "Walk")  # which fails in its second step, and does not pause

    def test_forged_tokens_stay_within_the_scan(self) -> None:
        for down in (False, True):
            query = {"order": "NAME", "owner": 1, "down": down}
            rests = [bytes(116), b"\xff" * 116, *(bytes(self.random.choices(b"\0\0\1\1ab\xff", k=116)) for _ in range(30))]
            for rest in rests:
                ids = self.page(query, 1000, forge(1, down, rest))[0]
                self.assertEqual(ids, self.expected(query)[len(self.expected(query)) - len(ids):])

    def test_format_is_stable(self) -> None:
        self.put(*({**self.new_item(number), "owner": 4, "name": "añ"} for number in (2000, 2001)))
        self.assertEqual(self.page({"order": "NAME", "owner": 4, "down": True, "prefix": b"a"}, 1), ([2001], KNOWN_TOKEN))

    def test_first_page_without_position(self) -> None:
        def before(owner: int, number: int = 0) -> list[int]:
            return self.page({"order": "TIME_BEFORE", "owner": owner, "down": True, "id": number}, 100)[0]
        self.put(*({**self.new_item(number), "owner": 5, "created": time} for number, time in ((2010, None), (2011, None), (2012, 5))))
        self.assertEqual((before(5), before(5, 2011), before(5, 2010)), ([2012, 2011, 2010], [2010], []))
        self.put({**self.new_item(0), "owner": 5, "created": None})
        self.assertEqual(before(5), [])  # This is now the position of a row.

    def test_durable_call_moves_rows_within_prefix(self) -> None:
        names = {2020: "a", 2021: "ab", 2022: "ab", 2023: "abc", 2024: "ab😀", 2025: "ac"}
        self.put(*({**self.new_item(number), "owner": 6, "name": name} for number, name in names.items()))
        self.assertEqual(self.page({"owner": 6, "prefix": b"ab"}, 0, method="Rename")[0], [2021, 2022, 2023, 2024])

    def test_typescript_bounds(self) -> None:
        """A bound selects what the same comparison selects in JavaScript, or it fails."""
        def limit(option: str, **fields: Any) -> list[int] | str:
            answer = self.call("Limit", {"option": option, "owner": 7, **fields}).json()
            return answer.get("code") or [int(number) - 3000 for number in answer["ids"]]
        if self.language != "ts":
            return
        times = [0, 0, MS + 456, MS + 456, MS + 456, 2 * MS + 9, 2 * MS + 5, 2 * MS + 7, 3 * MS]
        names = ["a", "a😀", "b", "b\uffff", "b😀", "c", "c", "c", "c"]
        self.put(*({**self.new_item(3000 + i), "owner": 7, "created": START_NS + times[i], "name": names[i]} for i in range(9)))
        order, first_ms = [0, 1, 2, 3, 4, 6, 7, 5, 8], START_NS // MS

        for at, number in enumerate(order):
            bound = {"createdMs": first_ms + times[number] // MS, "id": 3000 + number}
            self.assertEqual([limit(option, **bound) for option in ("before", "to", "from", "after")],
                             [order[:at], order[:at + 1], order[at:], order[at + 1:]])
        self.assertEqual([limit(option, createdMs=first_ms + 2) for option in ("before", "to", "from")], [order[:5], order[:8], order[5:]])
        self.assertEqual(limit("before", createdMs=first_ms + 2, id=0), order[:5])
        self.assertEqual([limit("to", afterMs=first_ms + ms - 1, createdMs=first_ms + ms) for ms in range(4)],
                         [[0, 1], [], [2, 3, 4], [6, 7, 5, 8]])
        self.assertEqual([limit("to", name="a\uffff"), limit("before", name="a\uffff"), limit("before", name="b\uffff")],
                         [[0, 1], [0, 1], [0, 1, 2]])
        self.assertEqual([limit("to", score=0.5), limit("to", score=2**31), limit("to", name="a" * 101)],
                         ["internal", "internal", "invalid_argument"])

        self.put(deleted=(3003, 3007))
        self.assertEqual(limit("after", createdMs=first_ms + 1, id=3003), [2, 4, 6, 5, 8])
        self.assertEqual(limit("before", createdMs=first_ms + 1, id=3003), "internal")
        self.assertEqual(limit("before", createdMs=first_ms + 2, id=3007), "internal")

    def test_restart_deployment_and_repair(self) -> None:
        """The new version puts a table and an index before the others, and widens `code`."""
        tokens = [(query, self.page(query, 3)[1]) for query in self.queries()]
        walked = [{"order": "TIME", "owner": 1, "down": True}, {"order": "NAME", "owner": 2, "prefix": b"a"}]
        calls = [self.call("Walk", {**query, "size": 5}, {"Prefer": "respond-async"}).headers["maroon-tx-id"] for query in walked]

        def show(call: str) -> Any:
            return http.request(self.solo.admin, f"/v1/tasks/show?id={call}").json()
        wait_until(lambda: all("Word" in show(call).get("waitsFor", "") for call in calls), PATIENCE_S, "the calls have read all pages")
        self.solo.restart()
        self.solo.deploy(self.modules["new"], "--allow", "waiting-calls")
        for query, token in (pair for pair in tokens if pair[1]):
            if query["order"] == "CODE":
                self.assert_refused(query, token)
            else:
                self.assertEqual(self.page(query, 1000, token)[0], self.expected(query)[3:])

        self.assertIn("repaired: 2 calls, skipped: 0", self.solo.ctl("task", "repair", "--all", "--yes").stdout)
        self.words.append({"text": "open", "id": 99})
        self.call("Put", {"words": self.words[-1:]})
        for query, call in zip(walked, calls):
            result = wait_until(lambda at=call: http.request(self.solo.address, f"/v1/tx/{at}").json().get("result"), PATIENCE_S, "it ends")
            self.assertEqual([int(number) for number in result["ids"]], self.expected(query))

        self.solo.deploy(self.modules["old"])  # The stored index stays wider than the code's.
        for prefix in CODE_PREFIXES:
            for down in (False, True):
                self.check_all_pages({"order": "CODE", "down": down, "prefix": prefix}, 4)


if __name__ == "__main__":
    if sys.argv[1] == "ts":
        typescript.download(c.absolute(c.BUILD))
    if sys.argv[1] == "rust":
        rust.need_toolchain()
    os.environ["CARGO_PROFILE_RELEASE_OPT_LEVEL"] = "1"
    Paging.main(sys.argv[1], root=False)
