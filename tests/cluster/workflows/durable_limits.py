"""Durable calls through real processes, at many sizes: the response, the rows of one wait, open external calls, and compensations.
large_calls.py has the limits of 1 MiB."""
import base64
import itertools

from lib import failures, http
from lib.cases import SharedCluster
from lib.desk import DESK, Desk
from lib.payloads import as_proto, varint
from lib.process import wait_until

PART_BYTES = 60 * 1024  # a gateway reads a longer response in parts
ROWS, SHOWN_CALLS, COMPENSATIONS = 100, 50, 1000
PIECE_BYTES = 224  # the state stores a response in rows of this size
ids = itertools.count(1000, 1000)


def around(*values, most):
    return sorted({near for value in values for near in (value - 1, value, value + 1) if 0 <= near <= most})


def data(count):
    return bytes((i + (i >> 8)) & 255 for i in range(count))


def encoded(count):
    return as_proto(data(count))


def reply(desk, count):
    """As protobuf to the caller that waits, by its idempotency key, and as JSON by id."""
    address = desk.cluster.gateway_addresses[0]
    headers = {"Content-Type": "application/proto", "Idempotency-Key": f"reply {count}"}
    answers = [http.request(address, f"/{DESK}/Reply", "POST", b"\x10" + varint(count), headers, 120) for _ in range(2)]
    later = desk.ended(answers[0].headers["maroon-tx-id"])
    wanted = encoded(count)
    assert all(answer.status == 200 and answer.body == wanted for answer in answers), (count, answers)
    assert base64.b64decode(later["result"].get("data", "")) == data(count), count
    return later["id"]


def responses(desk):
    """Packets have headers of several sizes, so sizes near the end of the first two are taken in steps."""
    most = PART_BYTES - 4  # the field's tag and length take four bytes
    counts = around(*(1 << bits for bits in range(16)), PIECE_BYTES - 3, 2 * PIECE_BYTES - 3, most, most=most + 1)
    counts += [*range(1080, 1260, 4), *range(2240, 2460, 12), 61999, 62000]
    return {count: reply(desk, count) for count in dict.fromkeys(counts)}


def fetched_after_a_restart(desk, calls):
    """A new gateway process has seen none of the results."""
    cluster = desk.cluster
    for process in cluster.nodes + cluster.gateways:
        process.kill()
        process.start()
    wait_until(lambda: desk.call("Count", {}).status == 200, 120, "the cluster serves")
    for count, call in calls.items():
        assert base64.b64decode(desk.ended(call)["result"].get("data", "")) == data(count), count


def saga(desk, count, **plan):
    """Returns how it ended, and the compensations that ran in the right order."""
    first = next(ids)
    call = desk.begin("Saga", {"id": first, "count": count, **plan})

    def registered():
        shown = desk.json("task", "show", call)
        return (shown["stage"] == "ended" or shown["waitsFor"].startswith("Counter")) and shown
    if wait_until(registered, 120, "its compensations are registered")["stage"] != "ended":
        assert (f"and {count - 50} more" in desk.ctl("task", "show", call)) == (count > 50)
    desk.call("Touch", {"id": first})
    ended = desk.ended(call)
    if plan.get("external"):
        numbers = [message["number"] for _, message, _ in desk.bank.requests if message.get("id") == first]
        assert numbers == sorted(numbers, reverse=True)
        return ended, len(set(numbers))
    return ended, int(desk.call("Count", {"id": first + 1}).json().get("value", 0))


class Limits(SharedCluster):
    @classmethod
    def start(cls):
        cls.desk = Desk(cls.cluster, {})

    def test_rows_of_a_wait(self):
        desk = self.desk
        for count in around(2, 64, ROWS, most=ROWS):
            for touched in {0, count - 1}:
                first = next(ids)
                call = desk.begin("Watch", {"id": first, "count": count})
                assert count == 1 or f"and {count - 1} more" in desk.json("task", "show", call)["waitsFor"]
                desk.call("Touch", {"id": first + touched})
                assert int(desk.ended(call)["result"].get("value", 0)) == touched, count
        refusal = desk.call("Watch", {"id": next(ids), "count": ROWS + 1}).expect(422).json()
        assert str(ROWS) in failures.logged(self.cluster.admin(0), refusal["message"])

    def test_open_calls(self):
        desk = self.desk
        for count in (1, 2, 32, SHOWN_CALLS, SHOWN_CALLS + 1):
            desk.bank.echoes.clear()
            call = desk.begin("Fan", {"id": next(ids), "count": count, "bytes": 1100})
            shown = desk.json("task", "show", call)
            assert len({external["key"] for external in shown["outside"]}) == min(count, SHOWN_CALLS)
            assert shown["moreOutside"] == (count > SHOWN_CALLS)
            desk.bank.echoes.set()
            assert int(desk.ended(call)["result"]["value"]) == count

    def test_compensations(self):
        desk = self.desk
        for count in (1, 50, 51, 256, COMPENSATIONS - 1, COMPENSATIONS):
            ended, undone = saga(desk, count, fails=True)
            assert (ended["code"], undone) == ("aborted", count), (ended, undone)
        ended, undone = saga(desk, 100, fails=True, external=True)
        assert (ended["code"], undone) == ("aborted", 100), (ended, undone)
        first = next(ids)
        call = desk.begin("Saga", {"id": first, "count": COMPENSATIONS + 1})
        assert str(COMPENSATIONS) in failures.paused(self.cluster.admin(0), call)
        desk.ctl("task", "cancel", call)
        assert desk.ended(call)["code"] == "canceled" and int(desk.call("Count", {"id": first + 1}).json()["value"]) == COMPENSATIONS
        # A call that succeeds deletes all of them in one transaction.
        for fails in (False, True):
            ended, undone = saga(desk, COMPENSATIONS, bytes=1100, fails=fails)
            assert (ended.get("code", "ok"), undone) == (("aborted", COMPENSATIONS) if fails else ("ok", 0)), (ended, undone)

    def test_responses(self):
        fetched_after_a_restart(self.desk, responses(self.desk))
        assert not self.desk.json("task", "list")


if __name__ == "__main__":
    Limits.main()
