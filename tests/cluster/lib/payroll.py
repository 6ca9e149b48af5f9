"""A steady load of durable calls whose children wait for a row and make external calls (apps/payroll)."""
import concurrent.futures
import itertools
import threading

from . import cluster as c
from . import apps, http, lockers
from .process import wait_until

STAGE, PAID, COMPENSATED = range(3)
LAST_STAGE = 1000


class Payroll:
    """A third of the calls finish at once, a third in the next stage, and a third at the end."""

    def __init__(self, cluster: c.Cluster) -> None:
        """Call this before the gateways start."""
        self.cluster, self.billing = cluster, lockers.Billing(cluster, service="payroll.v1.Billing")
        self.billing.open.set()
        self.stage = 0
        self.runs: list[dict[str, int]] = []
        self.stopping = threading.Event()

    def call(self, method: str, message: dict, key: str, **headers: str) -> http.Answer:
        """Retries at the next gateway until there is a result."""
        gateways = itertools.cycle(self.cluster.gateway_addresses)

        def final() -> http.Answer | None:
            answer = http.call(next(gateways), "payroll.v1.Payroll", method, message, headers={"idempotency-key": key, **headers})
            return answer if http.has_result(answer) else None
        return wait_until(final, 180, f"{key} has a result")

    def add(self, counter: int, value: int) -> int:
        return self.call("Add", {"id": counter, "value": value}, f"add-{counter}-{value}-{self.stage}").json()["value"]

    def submit(self) -> None:
        while not self.stopping.wait(0.05) and self.cluster.workdir:
            number = len(self.runs) + 1
            run = {"id": number, "stage": (0, self.stage + 1, LAST_STAGE)[number % 3]}
            answer = self.call("Run", run, f"run-{number}", prefer="respond-async")
            assert answer.status in (200, 202, 409), answer
            self.runs.append(run)

    def start(self) -> None:
        folder = self.cluster.copy_application(apps.SOURCES / "payroll")
        if self.cluster.status(self.cluster.leader())["level"] < 9:
            apps.drop_semantics(folder)
        self.cluster.ctl("app", "deploy", folder, "--yes")
        self.load = concurrent.futures.ThreadPoolExecutor(1).submit(self.submit)
        self.next_stage()

    def next_stage(self) -> None:
        """Waits until calls of every kind have started in this stage."""
        last = len(self.runs) + 6
        wait_until(lambda: 2 * last in self.billing.charges or self.load.done(), 180, "more calls have paid")
        self.stage = self.add(STAGE, 1)

    def finish(self) -> None:
        self.stopping.set()
        self.load.result()
        self.add(STAGE, LAST_STAGE)
        count = len(self.runs)
        # A retry would start a lost call again, so the payments are counted first.
        wait_until(lambda: sorted(self.billing.charges) == list(range(2, 2 * count + 2)), 180, "every acknowledged call has paid")
        for run in self.runs:
            result = self.call("Run", run, f"run-{run['id']}").json()
            assert result.get("message") == "odd" if run["id"] % 2 else result.get("proof") == str(2 * int(lockers.PROOF)), (run, result)
        assert len(self.billing.keys) == 2 * count and all(len(keys) == 1 for keys in self.billing.charges.values()), self.billing.charges
        assert (self.add(PAID, 0), self.add(COMPENSATED, 0)) == (2 * count, (count + 1) // 2)
        print(f"{count} durable calls made each of their payments once", flush=True)
