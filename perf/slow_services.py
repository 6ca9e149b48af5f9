"""External calls to slow services, with the default `at-once` and with `at-once = 16`. It takes about two minutes.

Each measurement gets one node on disk, a gateway, and a mock. Workflows make three calls in a row, for 128 clients."""
import concurrent.futures
import shutil
import threading
import time
from typing import Any, Callable

import site_setup  # noqa: F401  (puts lib on the path)
from lib import courier, http, mock, scenario

CLIENTS = 128
WARM_UP_S, MEASURED_S = 4, 9
HANG_S = 5  # the timeout of a request to a hanging customer


class Service:
    """Responds after `delay_s`, and with 429 while it has `admits` requests."""

    def __init__(self, delay_s: float, admits: int = 10000) -> None:
        self.delay_s, self.places = delay_s, threading.Semaphore(admits)
        self.admitted: list[bool] = []

    def respond(self, request: Any) -> None:
        admitted = self.places.acquire(blocking=False)
        self.admitted.append(admitted)
        if admitted:
            time.sleep(2 * HANG_S if request.json()["customer"].startswith("hanging") else self.delay_s)
            self.places.release()
        request.reply(200 if admitted else 429, {})


def call(site: courier.Site, method: str, count: int) -> None:
    http.call(site.address, site.service, method, {"customer": "healthy", "count": count}, timeout=120,
              headers={"Connect-Timeout-Ms": "120000"}).expect(200)


def healthy_delay(site: courier.Site, _service: Service) -> str:
    for number in range(12 * 5):
        site.begin("Deliver", {"customer": f"hanging-{number // 5}", "count": 1})
    began_s = time.monotonic()
    call(site, "Deliver", 1)
    return f"{time.monotonic() - began_s:.2f} s"


def workflow_rate(site: courier.Site, service: Service) -> str:
    """Counts requests, because whole workflows end in waves. A call that fails raises an error."""
    ended = threading.Event()

    def client() -> None:
        while not ended.is_set():
            call(site, "Run", 3)
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(client) for _ in range(CLIENTS)]
        time.sleep(WARM_UP_S)
        before, began_s = sum(service.admitted), time.monotonic()
        time.sleep(MEASURED_S)
        rate = (sum(service.admitted) - before) / 3 / (time.monotonic() - began_s)
        ended.set()
        for future in clients:
            future.result()
    return f"{rate:.0f}/s, {service.admitted.count(False) / len(service.admitted):.1%} refused"


def slow_services(cluster: Any) -> None:
    def row(title: str, target: str, measure: Callable[[courier.Site, Service], str], *behavior: Any) -> None:
        cells = []
        for keys in ("", "at-once = 16\n"):
            service = Service(*behavior)
            with mock.Server(service.respond) as server:
                site = courier.Site(cluster, f"[sender.v1.Receiver]\nurl = {server.url}\ntimeout-ms = {HANG_S * 1000}\n{keys}",
                                    application="sender")
                cells.append(measure(site, service))
                site.gateway.stop()
                site.node.stop()
                shutil.rmtree(site.source.parent)  # the next site may get the same port, and so the same folder
                cluster.others.clear()
        print(f"{title:44}{cells[0]:24}{cells[1]:24}{target}", flush=True)
    print(f"{'':44}{'default':24}{'at-once = 16':24}target")
    row("delay beside twelve hanging customers", "2 s", healthy_delay, 0)
    row("workflows, 500 ms service", "60/s", workflow_rate, 0.5)
    row("workflows, 100 ms service that admits 32", "under 5 % refused", workflow_rate, 0.1, 32)


if __name__ == "__main__":
    scenario.application(slow_services, root=False, secure=False)
