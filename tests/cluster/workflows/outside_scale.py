"""External calls at scale. Many slow calls survive a flood and a rolling restart of the gateways, and a long queue survives an outage.
The service has no idempotency keys, so a call that a gateway drops is held and never finishes."""
import argparse
import asyncio
import collections
import json
import re
import resource
import signal
import subprocess
import threading
import time

from lib import http, local, scenario
from lib.courier import Site
from lib.process import Process, wait_until

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--calls", type=int, default=350, help="in flight at each gateway; more than 100")
parser.add_argument("--call-s", type=int, default=12, help="how long they take; a lease lasts 10 s")
parser.add_argument("--flood", type=int, default=300, help="expensive calls of another method")
parser.add_argument("--queued", type=int, default=300, help="calls that wait during the outage")
parser.add_argument("--outage-s", type=int, default=4, help="an alarm about unclaimed calls would take 3 s")
arguments = parser.parse_args()

PARTNER = "dialer.v1.Partner"
PATIENCE_S = 300
SENDERS = 16
FIRST, SECOND, EXPIRED, INTERRUPTED, QUEUED, IMPATIENT = range(1, 7)  # batches of calls


async def read_message(reader):
    """Returns the head and body of an HTTP message."""
    head = await reader.readuntil(b"\r\n\r\n")
    return head, await reader.readexactly(int(re.search(rb"(?i)content-length: (\d+)", head)[1]))


class Partner:
    """Responds to a request once its batch is released. One thread serves all connections."""

    def __init__(self):
        self.loop, self.port, self.server = asyncio.new_event_loop(), 0, None
        self.requests = collections.defaultdict(list)  # batch: the number of each request
        self.released = collections.defaultdict(asyncio.Event)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.listen()

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    def listen(self):
        self.server = self.run(asyncio.start_server(self.serve, "127.0.0.1", self.port, backlog=4096))
        self.port = self.server.sockets[0].getsockname()[1]

    def close(self):
        async def close():
            self.server.close()
        self.run(close())

    def release(self, batch):
        self.loop.call_soon_threadsafe(lambda: self.released[batch].set())

    async def serve(self, reader, writer):
        job = json.loads((await read_message(reader))[1])
        self.requests[job["batch"]].append(job["number"])
        await self.released[job["batch"]].wait()
        body = b'{"value":%d}' % job["number"]
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        writer.close()


class Gateway:
    """Another gateway of the site's node. `descriptors` is its limit on open files, as SOFT:HARD."""

    def __init__(self, test, name, *flags, descriptors="1024:"):
        port, command = local.free_port(), list(test.site.gateway.command)
        command[command.index("--http-port") + 1] = port
        self.address = f"127.0.0.1:{port}"
        self.process = Process(name, ["prlimit", f"--nofile={descriptors}", *command, *flags], test.site.gateway.workdir)
        test.cluster.others.append(self.process.start())
        test.wait(lambda: http.call(self.address, test.site.service, "Look", {}).status == 200, f"{name} serves")

    def gauge(self, name):
        return http.metrics(self.address)[f'maroon_outside_{name}{{service="{PARTNER}"}}']

    def logged(self, event):
        return event in self.process.log_path.read_text(errors="replace")


class Test:
    def __init__(self, cluster):
        self.cluster, self.partner = cluster, Partner()
        self.site = Site(cluster, self.file(f"at-once = {arguments.calls}"), application="dialer")
        assert self.site.gateway.stop() == 0

    def file(self, keys):
        return f"[{PARTNER}]\nurl = http://127.0.0.1:{self.partner.port}\nidempotency-header = none\ntimeout-ms = 600000\n{keys}\n"

    def wait(self, condition, what):
        return wait_until(condition, PATIENCE_S, what, interval=0.1, alive=[self.site.node])

    def dial(self, gateway, batch, count):
        async def send(first):
            reader, writer = await asyncio.open_connection(*gateway.address.split(":"))
            for number in range(first, count + 1, SENDERS):
                body = json.dumps({"batch": batch, "number": number})
                writer.write(f"POST /{self.site.service}/Dial HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
                             f"Prefer: respond-async\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
                response = await read_message(reader)
                assert response[0].startswith(b"HTTP/1.1 202"), response
            writer.close()

        async def send_all():
            await asyncio.gather(*map(send, range(1, SENDERS + 1)))
        self.partner.run(send_all())

    def dial_and_hold(self, gateway, batch, count):
        self.dial(gateway, batch, count)
        self.wait(lambda: len(self.partner.requests[batch]) >= count, f"{count} requests are in flight")

    def tally(self, gateway, batch):
        tally = http.call(gateway.address, self.site.service, "Look", {"batch": batch}).json()
        return tally["done"], tally["unavailable"], tally["wrong"]

    def check_done_once(self, gateway, batch, count):
        self.wait(lambda: sum(self.tally(gateway, batch)) >= count or self.held(), f"batch {batch} has ended")
        assert self.tally(gateway, batch) == (count, 0, 0), (self.tally(gateway, batch), self.held())
        assert sorted(self.partner.requests[batch]) == list(range(1, count + 1))

    def held(self):
        return http.metrics(self.site.admin)["maroon_external_calls_held"]


def flood(test, gateway):
    body = test.cluster.workdir / "crunch.json"
    body.write_text('{"value":500000}')
    subprocess.run(["h2load", f"-n{arguments.flood}", f"-c{max(1, arguments.flood // 100)}", "-m100", "-d", body, "-H",
                    "content-type: application/json", f"http://{gateway.address}/{test.site.service}/Crunch"],
                   check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_S)


def rolling_restart(test):
    """Each gateway starts with too few descriptors, and is stopped while it has a full load of calls. Returns the last successor."""
    draining, count = {}, arguments.calls
    for batch in (FIRST, SECOND):
        gateway = Gateway(test, f"g{batch}", "--http-connections-max", 128, "--watches-max", 0, descriptors="256:")
        test.dial_and_hold(gateway, batch, count)
        draining[batch] = gateway, time.monotonic() + arguments.call_s
        test.wait(lambda: gateway.gauge("service_calls") == gateway.gauge("service_calls_max") == count, "the gauges show the calls")
        flood(test, gateway)
        gateway.process.signal(signal.SIGTERM)
        test.wait(lambda: gateway.logged(f"outside_draining requests={count}"), "the gateway drains")
    successor = Gateway(test, "successor", descriptors="2048:2048")  # it would claim any call whose lease expires
    assert successor.logged("few_descriptors_for_external_calls") and successor.gauge("service_calls_max") == 100
    for batch, (gateway, due) in draining.items():
        time.sleep(max(0, due - time.monotonic()))
        assert gateway.process.alive() and not test.held()
        test.partner.release(batch)
        assert gateway.process.popen.wait(PATIENCE_S) == 0 and not gateway.logged("outside_abandoned")
        test.check_done_once(successor, batch, count)
    return successor


def outage(test, gateway):
    """With (maroon.semantics) = 2, calls outlast their attempts."""
    def attempts():
        return http.metrics(gateway.address)["maroon_outside_attempts_total"]
    test.site.services.write_text(test.file("attempts = 1\npause-max-ms = 1000"))
    test.wait(lambda: gateway.gauge("service_calls_max") == 16, "the gateway has read its file")
    test.partner.close()
    test.dial(gateway, QUEUED, arguments.queued)
    test.wait(lambda: gateway.gauge("service_calls_max") == 1, "the gateway probes")
    began, before = time.monotonic(), attempts()
    test.wait(lambda: attempts() >= before + 2, "it keeps probing")
    while time.monotonic() < began + arguments.outage_s or not gateway.gauge("backlog_seconds"):
        time.sleep(0.2)
    assert attempts() - before <= 20 + 2 * (time.monotonic() - began), "after the last full claim, probes are pause-ms apart"
    test.wait(lambda: not http.metrics(test.site.admin)["maroon_durable_calls_untaken"], "no alarm blames the outside-file")
    assert test.tally(gateway, QUEUED) == (0, 0, 0)
    test.partner.release(QUEUED)
    test.partner.listen()
    test.check_done_once(gateway, QUEUED, arguments.queued)
    test.wait(lambda: (gateway.gauge("service_calls_max"), gateway.gauge("backlog_seconds")) == (16, 0), "the gauges recover")


def endless_outage(test, gateway):
    test.site.services.write_text(test.file("at-once = 17\nwait-for-s = 1\npause-ms = 10\npause-max-ms = 100"))
    test.wait(lambda: gateway.gauge("service_calls_max") == 17, "the gateway has read its file")
    test.partner.close()
    test.dial(gateway, IMPATIENT, 40)
    test.wait(lambda: test.tally(gateway, IMPATIENT) == (0, 40, 0), "the calls fail")
    test.partner.listen()


def impatient_stops(test):
    """The end of drain-s and a second signal both leave a call in doubt."""
    for held_count, (batch, drain_s) in enumerate(((EXPIRED, 1), (INTERRUPTED, 3600))):
        gateway = Gateway(test, f"g{batch}", "--drain-s", drain_s)
        test.wait(lambda: test.held() == held_count and not http.metrics(gateway.address)["maroon_outside_calls"],
                  "the gateway has reported the call that the previous one left")
        test.dial_and_hold(gateway, batch, 1)
        gateway.process.signal(signal.SIGTERM)
        test.wait(lambda: gateway.logged("outside_draining"), "the gateway drains")
        if batch == INTERRUPTED:
            gateway.process.signal(signal.SIGTERM)
        assert gateway.process.popen.wait(PATIENCE_S) == 0 and gateway.logged("outside_abandoned calls=1")
    Gateway(test, "last")
    test.wait(lambda: test.held() == 2, "both calls are held")
    assert test.partner.requests[EXPIRED] == test.partner.requests[INTERRUPTED] == [1]


def outside_scale(cluster):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    test = Test(cluster)
    gateway = rolling_restart(test)
    outage(test, gateway)
    endless_outage(test, gateway)
    assert gateway.process.stop() == 0
    impatient_stops(test)


if __name__ == "__main__":
    scenario.application(outside_scale, root=False)
