"""External calls are leased in the commit that creates them. Counts the commits of one workflow, and follows
its calls through lost packets, a backlog, and gateways that drain, die and hang."""
import collections
import concurrent.futures
import itertools
import json
import subprocess
import threading
import time

from lib import cluster as c
from lib import apps, mock, scenario
from lib.process import wait_until

PROBE = c.BUILD / "perf/maroon-perf-probe"
WORKFLOW = "workflow.v1.Workflow"
METHODS = ["Reserve", "Charge", "Ship"]
AT_ONCE = 3
LEASE_S = 10
OFFER_S = 0.1
NOTE_BYTES = 700  # makes the packet that reports a response longer than any other but a probe


class Provider:
    """A request waits for the event that `gates` has for its order and method, if any."""

    def __init__(self, host):
        self.requests = collections.defaultdict(list)  # by order: (method, the gateway's address)
        self.gates = {}
        self.url = mock.Server(self.respond, host).url

    def respond(self, request):
        order, method = request.json()["name"], request.path.split("/")[-1]
        self.requests[order].append((method, request.client_address[0]))
        if gate := self.gates.get((order, method)):
            gate.wait()
        request.reply(200, {"balance": "100", "note": "x" * NOTE_BYTES if gate else ""})

    def methods(self, order):
        return [method for method, _ in self.requests[order]]


class Test:
    def __init__(self, cluster):
        self.cluster, self.names = cluster, (f"order-{number}" for number in itertools.count())
        self.pool = concurrent.futures.ThreadPoolExecutor(4 * AT_ONCE)
        source = cluster.copy_application(apps.SOURCES / "workflow")
        schema = source / "workflow.proto"
        note = f"string note = 2 [(maroon.max_bytes) = {NOTE_BYTES}];"
        schema.write_text(schema.read_text().replace("message Receipt {", "message Receipt {" + note))
        self.module = apps.build(source)
        cluster.start_network()
        self.provider = Provider(cluster.network.hosts["client"])
        services = cluster.workdir / "services"
        services.write_text(f"[workflow.v1.Provider]\nurl = {self.provider.url}\nat-once = {AT_ONCE}\n")
        cluster.start_rest(nodes=3, gateways=2, etcd=1, node_keys=c.CALM, gateway_keys={"outside-file": services})
        cluster.deploy(self.module)

    def run(self, gateway=0, order=None):
        order = order or next(self.names)
        assert self.cluster.call(WORKFLOW, "Run", {"name": order}, gateway=gateway, timeout=60) == {"name": order, "total": 300}
        assert self.provider.methods(order) == METHODS, self.provider.requests[order]
        return order

    def run_until_pushed(self, gateway):
        """Afterwards, this gateway has an offer."""
        address = self.cluster.network.hosts[f"g{gateway}"]
        wait_until(lambda: {sender for _, sender in self.provider.requests[self.run(gateway)]} == {address}, 60, "it makes all calls")

    def hold_first_call(self):
        """Returns an order whose first request gateway 0 has in flight, its gate, and the future of its workflow."""
        while True:
            order, gate = next(self.names), threading.Event()
            self.provider.gates[order, "Reserve"] = gate
            future = self.pool.submit(self.run, 0, order)
            wait_until(lambda: self.provider.requests[order], 60, "the first request arrives", interval=0.005)
            if self.provider.requests[order][0][1] == self.cluster.network.hosts["g0"]:
                return order, gate, future
            gate.set()
            future.result()

    def commits(self):
        return int(max(self.cluster.metric(index, "maroon_commit_seq") for index in range(3)))

    def within_a_lease(self, action):
        began = time.monotonic()
        action()
        assert time.monotonic() - began < LEASE_S - 1, "a call waited for its lease to expire"


def five_commits(test):
    """The start, three responses and the timer. In real time, an offer can lapse before the timer fires, so this uses virtual time."""
    output = subprocess.check_output([c.absolute(PROBE), "inproc", "--app=workflow", f"--deploy={test.module}", "--virtual-step-ns=20000",
                                      "--flight=1", "--warm-up=1", "--count=20"])
    assert json.loads(output)["epochs"] == 5 * 20, output


def idle_offers(test):
    def is_quiet():
        before = test.commits()
        time.sleep(10 * OFFER_S)
        return test.commits() == before
    test.run()
    wait_until(is_quiet, 60, "the cluster stops committing, although gateways have made offers")


def lost_lease(test):
    """The gateway hears nothing while the nodes lease it the second call, and no later lease shows the gap."""
    _, gate, future = test.hold_first_call()
    before = test.commits()
    for index in range(3):
        test.cluster.network.cut(f"n{index}", "g0", one_way=True)
    gate.set()
    wait_until(lambda: test.commits() > before, 60, "the response is committed")
    test.cluster.wait_equal()
    test.cluster.network.heal()
    test.within_a_lease(future.result)


def backlog(test):
    """All workflows start at one gateway. Each gateway makes as many calls as it may, and no more."""
    gate, orders = threading.Event(), [next(test.names) for _ in range(4 * AT_ONCE)]
    test.provider.gates.update({(order, "Charge"): gate for order in orders})
    futures = [test.pool.submit(test.run, 0, order) for order in orders]

    def held():
        return collections.Counter(sender for order in orders for method, sender in test.provider.requests[order] if method == "Charge")
    wait_until(lambda: sum(held().values()) >= 2 * AT_ONCE, 60, "both gateways are full")
    time.sleep(3 * OFFER_S)
    assert list(held().values()) == [AT_ONCE, AT_ONCE], held()
    gate.set()
    for future in futures:
        future.result()


def stopped_gateways(test):
    """Gateway 0 has an offer when it stops, and gets none of the calls that follow."""
    for stop in (lambda process: process.stop(), lambda process: (process.kill(), time.sleep(2 * OFFER_S))):
        test.run_until_pushed(0)
        stop(test.cluster.gateways[0])
        test.within_a_lease(lambda: test.run(1))
        test.cluster.gateways[0].start()
        c.wait_listed(test.cluster.gateway_addresses[0], "workflow")


def hung_gateway(test):
    """A lease reaches the socket of a frozen gateway. When that wakes up, the lease has expired, and it must not send the call."""
    test.run_until_pushed(0)
    order, gate, future = test.hold_first_call()
    gateway, network = test.cluster.gateways[0], test.cluster.network
    for index in range(3):
        network.watch(f"report{index}", "g0", f"n{index}", NOTE_BYTES, NOTE_BYTES + 400)
    for node in test.cluster.nodes:
        node.pause()
    gate.set()
    # If the gateway froze before its report left, the other gateway would rightly repeat the first call.
    wait_until(lambda: all(network.counted(f"report{index}") for index in range(3)), 60, "it reports the response", interval=0.005)
    gateway.pause()
    for node in test.cluster.nodes:
        node.resume()
    wait_until(lambda: METHODS[-1] in test.provider.methods(order), 60, "the other gateway makes the remaining calls")
    gateway.resume()
    future.result()
    test.run_until_pushed(0)
    assert test.provider.methods(order) == METHODS, test.provider.requests[order]


def offers(cluster):
    test = Test(cluster)
    for case in (five_commits, idle_offers, lost_lease, backlog, stopped_gateways, hung_gateway):
        case(test)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(offers, programs=(PROBE,))
