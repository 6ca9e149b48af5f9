"""examples/transfer: a cluster grows to three partitions while its gateway runs, one of them hangs, and a transfer is canceled."""
import hashlib
import re
import time
from concurrent import futures

from lib import apps, http, mock, scenario
from lib.banks import BANK, OPENED, Banks, account
from lib.process import wait_until

WAITING_CALLS, AT_ONCE = 100, 16


def grow(banks):
    first = banks.add()
    first.send("ann", "bob", 5).expect(200)
    refusal = first.send("ann", "p1.bob", 7).expect(400).json()
    assert refusal["code"] == "invalid_argument" and "the setting partitions is 1" in refusal["message"], refusal
    assert banks.balances() == {"ann": OPENED - 5, "bob": OPENED + 5} and banks.audit() == 1

    banks.add()
    banks.add()
    banks.announce()
    for source, bank in enumerate(banks):
        for target in range(3):
            bank.send(account(source, "ann"), account(target, "bob"), 1 + target).expect(200)
            assert bank.send(account(source, "ann"), account(target, "eve"), 9).expect(404).json()["message"] == "no such account"
    assert [bank.balance(account(number, "bob")) - OPENED for number, bank in enumerate(banks)] == [8, 6, 9]
    assert banks.audit() == 10

    place = banks[1].send("p1.ann", "eve", 1, Prefer="respond-async").expect(202).headers["location"]
    assert http.request(banks[1].address, place, headers={"Prefer": "wait=60"}, timeout=120).json()["code"] == "not_found"
    assert [http.request(bank.address, place).status for bank in banks] == [421, 200, 421]


def newer_fields(banks):
    """A partition ignores no field of another partition's request."""
    def status(more, **headers):
        return http.request(banks[0].address, f"/{BANK}/Balance", "POST", b"\x0a\x03ann" + more,
                            {"Content-Type": "application/proto", **headers}, 120).status
    unknown = b"\xf8\x07\x01"
    assert [status(unknown), status(b"", Prefer="retry-bugs"), status(unknown, Prefer="retry-bugs")] == [200, 200, 400]


def hang(banks):
    first, before = banks[0], banks.audit()
    banks[2].gateway.pause()
    with futures.ThreadPoolExecutor(WAITING_CALLS) as pool:
        try:
            waiting = [pool.submit(first.send, "ann", "p2.ann", 1) for _ in range(WAITING_CALLS)]
            wait_until(lambda: first.ctl("task", "list").stdout.count("transfer.v1.Partner@2/Receive") == WAITING_CALLS, 120,
                       "all calls wait")
            wait_until(lambda: first.in_flight(2) == AT_ONCE, 120, "the hung partition has all the calls that it may")
            began = time.monotonic()
            first.send("ann", "p1.ann", 1).expect(200)
            banks[1].send("p1.ann", "ann", 1).expect(200)
            print(f"two transfers beside {WAITING_CALLS} calls to a hung partition took {time.monotonic() - began:.3f} s")
            assert not any(call.done() for call in waiting)
        finally:
            banks[2].gateway.resume()
    assert [call.result().status for call in waiting] == [200] * WAITING_CALLS
    assert banks.audit() == before + WAITING_CALLS + 2


def cancel(banks):
    """The credit arrives although its call is canceled, and the payee spends it before it is reversed."""
    first, second = banks[:2]
    second.request("Open", {"name": "p1.cy"}).expect(200)
    before, records = banks.balances(), banks.audit()
    second.gateway.pause()
    try:
        task = first.send("ann", "p1.cy", 6, Prefer="respond-async").expect(202).json()["id"]
        wait_until(lambda: first.in_flight(1), 120, "the credit is sent")
        first.ctl("task", "pause", task, "--yes")
    finally:
        second.gateway.resume()
    wait_until(lambda: second.balance("p1.cy") == 6, 120, "the credit arrives")
    second.send("p1.cy", "p1.bob", 6).expect(200)
    first.ctl("task", "cancel", task, "--yes")
    wait_until(lambda: "does not cover" in first.ctl("task", "show", task).stdout, 120, "the reversal is refused")
    assert first.balance("ann") == before["ann"] - 6
    second.send("p1.bob", "p1.cy", 6).expect(200)
    wait_until(first.is_idle, 120, "the call ends")
    assert banks.balances() == before and second.balance("p1.cy") == 0 and banks.audit() == records + 2


def deploy_receive(banks, statement):
    """Makes Receive start with this statement in partition 1."""
    source, start = banks.module.with_suffix(".c"), "struct transfer_credit credit = *request;"
    original = source.read_text()
    source.write_text(original.replace(start, start + statement))
    banks[1].deploy(apps.build(source.parent))
    source.write_text(original)


def refusals_and_bugs(banks):
    first, before = banks[0], banks.balances()
    deploy_receive(banks, 'if (credit.amount < 17) return mrn_fail((enum mrn_code)credit.amount, "no"); transfer_credit_insert(&credit);')
    for code in range(1, 17):
        assert first.send("ann", "p1.bob", code).headers["maroon-outcome"] == "refused", code
    assert banks.balances() == before

    too_long = banks[1].request("Receive", {"payee": "p1." + "x" * 99}, Prefer="retry-bugs", **{"Idempotency-Key": "long"})
    assert too_long.expect(400).headers["maroon-outcome"] == "refused", too_long
    assert "another request" in banks[1].request("Receive", {"payee": "p1.x"}, **{"Idempotency-Key": "long"}).json()["message"]

    first.send("ann", "too long" * 99, 1, Prefer="respond-async").expect(400)
    first.send("p1.ann", "bob", 1, Prefer="respond-async").expect(421)

    attempts = http.metrics(first.address)["maroon_outside_attempts_total"]
    task = first.send("ann", "p1.bob", 17, Prefer="respond-async").expect(202).json()["id"]
    wait_until(lambda: http.metrics(first.address)["maroon_outside_attempts_total"] > attempts + 2, 120, "the duplicate row is retried")
    assert http.request(first.address, f"/v1/tx/{task}").json()["state"] == "waiting" and first.balance("ann") == before["ann"] - 17

    plan = first.deploy(banks.module)  # Reverse is registered too, but runs in the other partition
    assert re.findall(r"! (\S+) +compensation", plan) == ["Transfer.Refund"], plan

    deploy_receive(banks, "")
    wait_until(first.is_idle, 120, "the retry reaches the fixed method")
    assert banks[1].balance("p1.bob") == before["p1.bob"] + 17 and banks.audit()


def renamed_key(banks):
    """A credit is executed, but its response is lost, and its retry arrives with another API key."""
    first, second, names = banks[0], banks[1], ["old"]
    auth_file = second.workdir / "auth.conf"
    auth_file.write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(name.encode() * 16).hexdigest()}\n" for name in ("old", "new")))
    gateway, before = second.add_gateway("secured", "--auth-file", auth_file), second.balance("p1.bob")

    def forward(request):
        headers = {name: request.headers[name] for name in ("Content-Type", "Idempotency-Key", "Prefer")}
        answer = http.request(gateway, request.path.removeprefix("/1"), "POST", request.body,
                              {**headers, "Authorization": f"Bearer {names[-1] * 16}"}, 120)
        if names == ["old"] and answer.status == 200:
            names.append("new")
            return request.reply(502, {})
        outcome = {name: value for name, value in answer.headers.items() if name.lower().startswith("maroon-")}
        return request.reply(answer.status, answer.json(), outcome)

    banks.configure(mock.Server(forward).url + "/{partition}")
    first.gateway.kill()
    first.gateway.start()
    first.wait_ready()
    task = first.send("ann", "p1.bob", 19, Prefer="respond-async").expect(202).json()["id"]
    for name in ("new", "old"):  # not even an operator's retry repeats it
        wait_until(lambda: "API key renamed" in first.ctl("task", "held").stdout or first.is_idle(), 120, "the call is held")
        assert not first.is_idle()
        names.append(name)
        first.ctl("task", "retry", task)
    wait_until(first.is_idle, 120, "the retry finds the first result")
    assert second.balance("p1.bob") == before + 19 and banks.audit()


def transfer(cluster):
    banks = Banks(cluster)
    banks.configure(banks.url, "timeout-ms = 600000\n")  # no timeout makes room for the other calls
    grow(banks)
    newer_fields(banks)
    hang(banks)
    cancel(banks)
    refusals_and_bugs(banks)
    renamed_key(banks)


if __name__ == "__main__":
    scenario.application(transfer, root=False)
