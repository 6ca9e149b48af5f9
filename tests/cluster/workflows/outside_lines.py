"""External calls wait in a line for each method and queue key: hanging customers and a method without quota delay no others."""
import threading

from lib import http, mock, scenario
from lib.courier import Site

RECEIVER = "sender.v1.Receiver"


class Test:
    """The receiver treats a customer as its name says."""

    def __init__(self, cluster):
        self.arrived, self.released, self.has_quota = [], threading.Event(), False
        self.file = f"[{RECEIVER}]\nurl = {mock.Server(self.respond).url}\ntimeout-ms = 600000\npause-ms = 50\npause-max-ms = 500\n"
        self.site = Site(cluster, self.file, application="sender")

    def respond(self, request):
        customer = request.json()["customer"]
        self.arrived.append(customer)
        if customer.startswith("hanging"):
            self.released.wait()
        request.reply(429 if customer == "throttled" and not self.has_quota else 200, {})

    def begin(self, method, customer, calls=1):
        return [self.site.begin(method, {"customer": customer, "count": 1}) for _ in range(calls)]

    def finish(self, calls):
        for call in calls:
            assert "result" in self.site.result(call), self.site.result(call)

    def is_at_ceiling(self):
        return http.metrics(self.site.address)['maroon_alarm{alarm="external_calls_at_ceiling"}']


def passes_hanging_customers(test):
    calls = [call for customer in range(12) for call in test.begin("Deliver", f"hanging-{customer}", 5)]
    test.finish(test.begin("Deliver", "healthy"))
    test.site.wait(lambda: len(set(test.arrived)) == 13, "each customer has had a request")
    assert len(test.arrived) <= 17 + 13, "a line exceeds the limit by more than one request"
    test.released.set()
    test.finish(calls)


def passes_a_throttled_method(test):
    calls = test.begin("Reindex", "throttled", 60)
    test.site.wait(lambda: test.arrived.count("throttled") >= 6, "the method has an outage")
    test.finish(test.begin("Run", "healthy", 20))
    test.has_quota = True
    test.finish(calls)


def takes_turns_at_the_ceiling(test):
    test.site.configure(test.file + "at-once = 1\n")
    test.arrived.clear()
    test.released.clear()
    calls = test.begin("Run", "hanging")
    test.site.wait(lambda: test.arrived, "the only place is taken")
    calls += test.begin("Deliver", "a", 4) + test.begin("Deliver", "b", 4) + test.begin("Reindex", "c", 4)
    test.site.wait(test.is_at_ceiling, "the gateway raises its alarm")
    assert test.arrived == ["hanging"]

    test.released.set()
    test.finish(calls)
    assert set(test.arrived[1:5]) == {"a", "b", "c"}, test.arrived
    test.site.wait(lambda: not test.is_at_ceiling(), "the alarm ends")


def outside_lines(cluster):
    test = Test(cluster)
    passes_hanging_customers(test)
    passes_a_throttled_method(test)
    takes_turns_at_the_ceiling(test)


if __name__ == "__main__":
    scenario.application(outside_lines, root=False)
