"""Rolling changes to a cluster under a light, checked load, in which no call may fail."""
from . import cluster as c
from . import http
from .process import wait_until
from .transfers import Load

ANSWERED = "maroon_transaction_latency_seconds_count"
SHORT_LOG = {"log-epochs": 128}  # a node that comes back empty after more epochs than this needs a snapshot
# Fewer periodic packets and etcd requests, which are most of what a lightly loaded cluster costs.
QUIET = {"heartbeat-interval-us": 20000, "vector-interval-idle-us": 50000, "publish-tick-us": 1000000}
# For scenarios that forbid an election: a busy machine must not cause one.
PATIENT = {"election-timeout-floor-us": 3000000, "election-timeout-max-us": 6000000}


class Clients:
    """One load per gateway (transfers.py). Every answer is checked, and any failed request fails the test."""

    def __init__(self, cluster, pause_s=0.04):
        self.cluster, self.pause_s = cluster, pause_s
        self.running, self.finished = {}, []

    def _answered(self, gateway):
        return http.metric_sum(http.metrics(self.cluster.gateway_addresses[gateway]), ANSWERED)

    def start(self, *gateways):
        for gateway in gateways:
            self.running[gateway] = Load([self.cluster.gateway_addresses[gateway]], connections=2, pause_s=self.pause_s)
        self.wait_progress()

    def wait_progress(self):
        """Returns once every loaded gateway has answered more calls."""
        for gateway, before in {gateway: self._answered(gateway) for gateway in self.running}.items():
            wait_until(lambda: self._answered(gateway) >= before + 5, 60, f"g{gateway} answers calls",
                       alive=[self.cluster.gateways[gateway]])

    def stop(self, *gateways):
        for gateway in gateways or list(self.running):
            load = self.running.pop(gateway).stop()
            assert load.answers and not load.failures and not load.wrong, (gateway, load.failures[:5], load.wrong[:5])
            self.finished.append(load)

    def finish(self):
        """Stops all loads, reads every account back, and checks that the nodes agree."""
        self.stop()
        for load in self.finished:
            load.check_accounts()
            assert not load.wrong, load.wrong[:5]
        self.cluster.wait_equal()
        print(f"{sum(len(load.answers) for load in self.finished)} calls, none failed; the longest pause between answers was "
              f"{max(load.longest_gap()[0] for load in self.finished) * 1000:.0f} ms", flush=True)


def wrap_log(cluster):
    """Commits more epochs than SHORT_LOG keeps."""
    for _ in range(SHORT_LOG["log-epochs"] + 32):
        assert cluster.bank("Deposit", {"account": "1", "amount": "1"}).status == 200


def reconfigure(process, program=None, keys=None):
    """Changes the command for the next start. A key whose value is None is removed."""
    keys = keys or {}
    kept = [word for word in process.command[1:] if word[2:].split("=")[0] not in keys]
    process.command = [str(c.absolute(program)) if program else process.command[0], *kept,
                       *c.flags({key: value for key, value in keys.items() if value is not None})]


def restart(process, program=None, keys=None):
    assert process.stop() == 0, process.tail()
    reconfigure(process, program, keys)
    process.start()


def wait_gateway_ready(cluster, index):
    wait_until(lambda: http.request(cluster.gateway_addresses[index], "/readyz", timeout=2).status == 200, 60, f"g{index} is ready",
               alive=[cluster.gateways[index]])


def logged(process, *words):
    """The number of log lines that contain all these words."""
    return sum(all(word in line for word in words) for line in process.log_path.read_text(errors="replace").splitlines())
