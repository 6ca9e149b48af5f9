"""An operator finds, retries and resolves held external calls, across a restart and a restore, and selects calls by name.
With --upgrade the calls are those that a cluster held at level 7."""
import argparse
import json
import shutil

from lib import http, samples, scenario
from lib.desk import DESK, Desk
from lib.process import wait_until

ALARM = "external calls are held"
CROWD = 150  # more than one page of /v1/tasks


def shown(desk, call):
    return desk.json("task", "show", call)


def hold(desk, wish):
    """Returns the id of a call whose charge is held, and the charge's key."""
    desk.bank.too_long.add(wish)
    call = desk.begin("Pay", {"wish": wish})
    wait_until(lambda: any(external["held"] for external in shown(desk, call)["outside"]), 60, f"{wish} is held")
    (key,) = desk.bank.keys("Charge", wish)
    return call, key


def held_keys(desk):
    return {external["key"] for external in desk.json("task", "held")}


def is_visible(desk, call, key):
    wait_until(lambda: ALARM in desk.ctl("status"), 60, "the alarm")
    text = desk.ctl("task", "show", call)
    assert f"key     {key}" in text and "reason  " in text and "more than 16" in text and "unusable" not in text, text
    assert "Bank/Charge (held)" in desk.ctl("task", "list") and key in desk.ctl("task", "held")
    assert desk.cluster.metric(0, "maroon_external_calls_held") >= 1


def no_alarm(desk):
    wait_until(lambda: ALARM not in desk.ctl("status"), 60, "the alarm ends")
    assert not held_keys(desk)


def retried(desk, call, key, wish):
    is_visible(desk, call, key)
    assert f"maroonctl task resolve {call} --key {key}" in desk.ctl("task", "show", call)
    desk.ctl("task", "retry", call)
    wait_until(lambda: len(desk.bank.keys("Charge", wish)) == 2 and key in held_keys(desk), 60, "it is sent once, and held again")
    desk.bank.too_long.remove(wish)
    desk.ctl("task", "retry", call)
    assert desk.ended(call)["result"]["receiptText"] == "paid"
    assert desk.bank.keys("Charge", wish) == [key] * 3 and not desk.bank.keys("Refund", wish)


def resolved_in_its_version(desk):
    """The next version has a wider response with another field, which the waiting call's version lacks."""
    call, key = hold(desk, "resolve")
    proto = desk.folder / "desk.proto"
    proto.write_text(proto.read_text().replace("uint64 number = 2;", "uint64 number = 2; uint64 fee = 3;")
                     .replace("(maroon.max_bytes) = 16,", "(maroon.max_bytes) = 900,"))
    desk.deploy()
    resolve = ("task", "resolve", call, "--yes", "--key")
    assert "fee" in desk.ctl(*resolve, key, "--response", '{"fee": "1"}', status=1)
    assert "17 bytes, more than 16" in desk.ctl(*resolve, key, "--response", json.dumps({"receiptText": "y" * 17}), status=1)
    assert "766 bytes, more than 16" in desk.ctl(*resolve, key, "--response", json.dumps({"receiptText": "y" * 766}), status=1)
    assert "not a response" in desk.ctl(*resolve, key, "--response", "{", status=1)
    assert "no open external call" in desk.ctl(*resolve, key + "0", "--response", "{}", status=1)
    assert "failed_precondition" in desk.ctl(*resolve, key, "--refused", "ok", status=2)
    desk.ctl(*resolve, key, "--refused", "aborted", "--response", "{}", status=2)
    assert "run it in a terminal, or pass --yes" in desk.ctl("task", "resolve", call, "--key", key, "--response", "{}", status=1)
    assert held_keys(desk) == {key}
    desk.ctl(*resolve, key, "--response", '{"receiptText": "by hand", "number": "7"}')
    result = desk.ended(call)["result"]
    assert (result["receiptText"], result["number"]) == ("by hand", "7"), result
    assert desk.bank.keys("Charge", "resolve") == [key] and not desk.bank.keys("Refund", "resolve")


def refused_by_hand(desk, call, key, wish):
    desk.ctl("task", "resolve", call, "--key", key, "--refused", "failed_precondition", "--yes")
    desk.ended(call)
    assert shown(desk, call)["code"] == "failed_precondition", shown(desk, call)
    assert desk.bank.keys("Charge", wish) == [key] and len(desk.bank.keys("Refund", wish)) == 1


def skipped(desk, call, key, wish):
    desk.ctl("task", "cancel", call)
    wait_until(lambda: shown(desk, call)["stage"] == "undoing", 60, "it is canceled")
    assert not desk.bank.keys("Refund", wish), "compensations wait for the hold"
    said = desk.ctl("task", "skip", call, "--yes")
    assert "will compensate and fail, although the work may be done" in said and key in said, said
    assert desk.ended(call)["code"] == "canceled" and len(desk.bank.keys("Refund", wish)) == 1


def change(desk, query):
    return http.request(desk.cluster.admin(0), f"/v1/tasks/change?change=cancel&nonce=77&{query}", "POST")


def selects_exactly(desk):
    """The call of Pay comes after more than a page of calls of Payout."""
    assert desk.call("Crowd", {"count": CROWD}).status == 200
    call, _ = hold(desk, "select")
    assert len(desk.json("task", "list", f"{DESK}/Payout")) == CROWD
    assert [line["id"] for line in desk.json("task", "list", f"{DESK}/Pay")] == [call]
    for count, cut in ((CROWD, True), (CROWD + 1, False), (1, True)):
        assert ("more calls match" in desk.ctl("task", "list", "--count", count)) == cut, count
    for command in ("cancel", "retry", "pause", "resume", "move"):
        assert "empty" in desk.ctl("task", command, "", "--yes", status=2)
        assert "no application has" in desk.ctl("task", command, f"{DESK}/Pa", "--yes", status=1)
    desk.ctl("task", "list", f"{DESK}/Pai", status=1)
    for words in ((call, "--stage", "paused"), (DESK, "--count", "1"), ("--older", "0"), (call, "x")):
        desk.ctl("task", "cancel", *words, "--yes", status=2)
    for query in ("method=", "method", "metod=desk", "method=%00desk", "method=desk&method=x", f"id={call}&stage=paused",
                  f"after={2 ** 64 - 1}"):
        assert change(desk, query).status == 400, query
    assert change(desk, f"method={DESK}/Pa").status == 404
    assert desk.ctl("task", "pause", f"{DESK}/Pay", "--yes") == "pause: 1 call\n"
    assert desk.ctl("task", "resume", DESK, "--yes") == "resume: 1 call\n"
    assert desk.ctl("task", "cancel", f"{DESK}/Pay", "--yes") == "cancel: 1 call\n"
    wait_until(lambda: shown(desk, call)["stage"] == "undoing", 60, "it is canceled")
    desk.ctl("task", "skip", call, "--yes")
    assert desk.ended(call)["code"] == "canceled"
    assert desk.ctl("task", "cancel", "desk.v1", "--yes") == f"cancel: {CROWD} calls\n"
    wait_until(lambda: not desk.json("task", "list"), 60, "all have ended")


def restart(cluster, keys, meanwhile=lambda: None):
    for process in cluster.nodes + cluster.gateways:
        process.kill()
    meanwhile()
    cluster.nodes[0] = cluster._node(0, keys).start()
    cluster.wait_executed(0)
    cluster.gateways[0].start()
    wait_until(lambda: http.call(cluster.gateway_addresses[0], DESK, "Count", {}).status == 200, 120, "the gateway serves")


def restored(desk, keys):
    cluster, data = desk.cluster, desk.cluster.workdir / "n0.data"
    seq = int(cluster.status(0)["execSeq"])
    assert http.request(cluster.admin(0), "/v1/dump", "POST").status == 202
    wait_until(lambda: int(cluster.status(0)["dumps"]["lastSeq"]) >= seq, 120, "the dump is made")

    def restore():
        shutil.rmtree(data)
        desk.ctl("restore", data, "--cluster", "copy", "--store-url", keys["store-url"], "--etcd-endpoints", cluster.etcd.endpoints)
    (cluster.workdir / "copy").mkdir()
    restart(cluster, {**keys, "cluster": "copy", "store-url": f"dir:{cluster.workdir / 'copy'}"}, meanwhile=restore)
    desk.ctl("task", "resume", "--all", "--reconciled", "--yes")  # holds from before the restore remain


def at_newest_level(cluster):
    (cluster.workdir / "store").mkdir()
    keys = {"dump-interval-s": 0, "store-url": f"dir:{cluster.workdir / 'store'}"}
    desk = Desk(cluster, keys)
    retried(desk, *hold(desk, "retry"), "retry")
    no_alarm(desk)
    skipped(desk, *hold(desk, "skip"), "skip")
    selects_exactly(desk)
    first, second = hold(desk, "restart"), hold(desk, "restore")
    restart(cluster, keys)
    is_visible(desk, *first)
    refused_by_hand(desk, *first, "restart")
    restored(desk, keys)
    is_visible(desk, *second)
    refused_by_hand(desk, *second, "restore")
    resolved_in_its_version(desk)
    no_alarm(desk)


def across_the_upgrade(cluster):
    """At level 7, only the gateway knew that a call was held. The nodes must adopt the holds, or a new gateway would send the calls."""
    desk = Desk(cluster, {}, sample=samples.SAMPLES / "6cfbd354/holds.tar.xz")
    stored = samples.expected(cluster)
    desk.bank.too_long.update(stored)
    desk.bank.requests += [("Charge", {"wish": wish}, key) for wish, (_, key) in stored.items()]  # the released gateway sent these
    assert desk.call("Pay", {"wish": "new"}).json()["receiptText"] == "paid"
    assert held_keys(desk) == {key for _, key in stored.values()}
    for wish, finish in (("stored retry", retried), ("stored refusal", refused_by_hand), ("stored skip", skipped)):
        call, key = stored[wish]
        is_visible(desk, call, key)
        assert desk.bank.keys("Charge", wish) == [key]
        finish(desk, call, key, wish)
    no_alarm(desk)
    cluster.wait_equal()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--upgrade", action="store_true")
    scenario.application(across_the_upgrade if parser.parse_args().upgrade else at_newest_level)
