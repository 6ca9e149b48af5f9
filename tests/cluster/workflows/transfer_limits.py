"""examples/transfer on two partitions: retries that end before keys expire or after a restore, and a full key store."""
import itertools
import shutil
import time
from concurrent import futures

from lib import apps, http, maroonctl
from lib.banks import Banks
from lib.cases import SharedCluster
from lib.process import wait_until


def retry_if_held(bank, task):
    """A retry makes one attempt, which may time out too."""
    if task in bank.ctl("task", "held").stdout:
        bank.ctl("task", "retry", task, "--yes")


def hold(banks, pool):
    """A call in doubt is held long before the default retry-for-s. Its request arrives afterwards."""
    first, second = banks
    before = second.balance("p1.bob")
    second.gateway.pause()
    try:
        call = pool.submit(first.send, "ann", "p1.bob", 3)
        held = wait_until(lambda: first.ctl("task", "held").stdout.splitlines()[1:], 120, "the call is held")[0]
    finally:
        second.gateway.resume()
    task, name = held.split()[:2]
    assert name == "transfer.v1.Partner@1/Receive" and "retry-for-s" in held, held
    assert f"POST http://{second.address}/" in first.gateway.log_path.read_text(), first.gateway.tail()
    wait_until(lambda: retry_if_held(first, task) or call.done(), 120, "the call ends")  # the receiver's span is longer in this test
    call.result().expect(200)
    assert second.balance("p1.bob") == before + 3


class TransferLimits(SharedCluster):
    @classmethod
    def start(cls):
        cls.banks, cls.pool, cls.store = Banks(cls.cluster), futures.ThreadPoolExecutor(1), f"dir:{cls.cluster.workdir / 'store'}"
        cls.banks.configure(cls.banks.url, "timeout-ms = 500\npause-ms = 50\npause-max-ms = 200\n")
        (cls.cluster.workdir / "store").mkdir()
        cls.banks.add()
        cls.banks.add("--store-url", cls.store, "--dump-interval-s", 0)
        cls.banks.announce()

    def setUp(self):
        self.records = self.banks.audit()

    def tearDown(self):
        """Each case makes one transfer."""
        self.assertEqual(self.banks.audit(), self.records + 1)

    def test_a_call_waits_for_room_in_the_key_store(self):
        first, second = self.banks
        second.ctl("set", "idempotency-keys", 16)
        deposit = {"account": "p1.ann", "amount": 0}
        assert 429 in (second.request("Deposit", deposit, **{"Idempotency-Key": str(n)}).status for n in range(17))
        attempts = http.metrics(first.address)["maroon_outside_attempts_total"]
        call = self.pool.submit(first.send, "ann", "p1.bob", 4)
        wait_until(lambda: http.metrics(first.address)["maroon_outside_attempts_total"] > attempts + 6, 120,
                   "the call outlasts its attempts")
        assert not call.done()
        second.ctl("set", "idempotency-keys", 1000)
        call.result().expect(200)

    def test_the_receiver_forgets_keys(self):
        """The receiver refuses a retry whose key it may have lost, whatever the sender expects of it."""
        first, second = self.banks
        keys = (f"probe {n}" for n in itertools.count())

        def takes_retry(first_attempt_s):
            answer = second.request("Deposit", {"account": "p1.ann"}, **{
                "Idempotency-Key": next(keys), "Prefer": f"retry-bugs, first-attempt={int(first_attempt_s * 1e6)}"})
            assert answer.status == 200 or ("may have expired" in answer.json()["message"] and answer.headers["maroon-outcome"] == "none")
            return answer.status == 200

        assert takes_retry(time.time() - 1000) and not takes_retry(time.time() - 86400)
        second.ctl("set", "idempotency-span-s", 900)
        second.ctl("set", "idempotency-span-s", 86400)
        assert takes_retry(time.time()) and not takes_retry(time.time() - 1000)

        before = second.balance("p1.bob")
        second.ctl("dump", "now")
        second.gateway.pause()
        task = first.send("ann", "p1.bob", 2, Prefer="respond-async").expect(202).json()["id"]
        wait_until(lambda: first.in_flight(1), 120, "the credit is sent")
        second.gateway.kill()
        second.node.kill()
        shutil.rmtree(second.workdir / "data")
        maroonctl.run("restore", "--store-url", self.store, "--applications", "echo", second.workdir / "data")
        second.node.start()
        second.gateway.start()
        held = wait_until(lambda: first.ctl("task", "held").stdout.splitlines()[1:], 120, "the call is held")[0]
        assert "outcome unknown: the idempotency key is unknown" in held and second.balance("p1.bob") == before, held
        wait_until(lambda: retry_if_held(first, task) or first.is_idle(), 120, "the call ends")
        assert second.balance("p1.bob") == before + 2
        wait_until(lambda: takes_retry(time.time()), 300, "newer calls can be retried")

    def test_retries_end_within_the_span_of_the_cluster(self):
        self.banks[0].ctl("set", "idempotency-span-s", 4)
        self.addCleanup(self.banks[0].ctl, "set", "idempotency-span-s", 86400)
        hold(self.banks, self.pool)

    def test_retries_end_within_the_span_of_the_method(self):
        schema = self.banks.module.with_suffix(".proto")
        receive = "rpc Receive(Credit) returns (Empty) {"
        schema.write_text(schema.read_text().replace(receive, receive + " option (maroon.idempotency_span_s) = 4;"))
        self.banks[0].deploy(apps.build(schema.parent))
        hold(self.banks, self.pool)


if __name__ == "__main__":
    TransferLimits.main(root=False, secure=False)
