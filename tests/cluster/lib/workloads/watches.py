"""Every write reaches a watch at each gateway, and watches show only states that existed, in order. A watch ends only if its gateway
stops. Its client then resumes at the other gateway, and never goes back in time."""
from .. import cluster as c
from .. import sse
from ..process import wait_until
from . import PATIENCE_S, Workload

LIVE = "live.v1.Live"
ROWS = 8  # write number n stores n in row n % ROWS


class Client:
    def __init__(self, cluster, gateway, seen=()):
        self.cluster, self.gateway, self.seen = cluster, gateway, list(seen)  # pairs of an event and the sorted numbers in its rows
        self.connect()

    def connect(self):
        def opened():
            self.server = self.cluster.gateways[self.gateway].popen
            self.stream = sse.Stream(f"http://{self.cluster.gateway_addresses[self.gateway]}/{LIVE}/List", {"shelf": 1},
                                     {"last-event-id": self.seen[-1][0].id} if self.seen else {}, ("--no-show-error",))
            if self.stream.status != 200:
                self.stream.close()
                assert self.stream.status in (503, 504), self.stream.status
            return self.stream.status == 200
        wait_until(opened, PATIENCE_S, "the watch opens", interval=0.2)

    def read_until(self, number):
        numbers = []
        while number not in numbers:
            try:
                numbers = sorted(int(item["text"]) for item in self.stream.next()["items"])
                self.seen.append((self.stream.last, numbers))
            except (AssertionError, ValueError, KeyError) as error:  # an error event, or a stream that was cut anywhere
                self.stream.close()
                wait_until(lambda: self.server.poll() is not None, 60, f"the gateway stops, because its watch ended with {error!r}")
                self.gateway = 1 - self.gateway
                self.connect()


class Watches(Workload):
    def setup(self):
        self.cluster.deploy(self.cluster.build_application(c.ROOT / "tests/cluster/apps/live"))
        self.written, self.fault_number, self.resumed = 0, None, []
        self.write()
        self.clients = [Client(self.cluster, gateway) for gateway in (0, 1)]

    def write(self):
        self.written += 1
        self.site.call(LIVE, "Put", {"id": self.written % ROWS, "shelf": 1, "text": str(self.written)})

    def run(self):
        for _ in range(self.random.randint(1, 2)):
            self.write()
        for client in self.clients:
            client.read_until(self.written)
        if self.fault_number != self.site.fault_number:
            self.fault_number = self.site.fault_number
            resumed = Client(self.cluster, 1 - client.gateway, client.seen[-1:])
            resumed.read_until(self.written)
            resumed.stream.close()
            self.resumed.append(resumed)

    def check(self):
        for client in self.clients + self.resumed:
            client.stream.close()
            epoch, newest = 0, 0
            for event, numbers in client.seen:
                assert sse.epoch(event) >= epoch and max(numbers, default=0) >= newest, f"{event} follows write {newest} at epoch {epoch}"
                epoch, newest = sse.epoch(event), max(numbers, default=0)
                assert numbers == list(range(max(1, newest - ROWS + 1), newest + 1)), f"{event} is a state that never existed"
