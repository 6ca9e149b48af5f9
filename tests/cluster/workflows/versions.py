"""Six versions of an application are deployed, each with the steps of its durable method in another order, while calls of all versions
before wait and ask a service outside; the node is killed among them. Each call takes the steps of the version with which it began, and
asks once."""
import itertools

from lib import cluster as c
from lib import apps, http, local, mock, scenario
from lib.process import wait_until
from lib.solo import Solo

JOURNEYS = "journey.v1.Journeys"
CALLS = 25  # of each version
ORDERS = list(itertools.permutations(("gate", "rest", "ask")))


class Station(mock.Server):
    """journey.v1.Station: the next number. It notes the keys of each."""

    def __init__(self):
        self.keys = {}
        super().__init__()

    def respond(self, request):
        number = int(request.json()["id"])
        self.keys.setdefault(number, set()).add(request.headers["Idempotency-Key"])
        request.reply(200, {"id": str(number + 1)})


def deploy_without_station(folder, solo):
    """Calls that began before go on to ask it."""
    proto = folder / "journey.proto"
    proto.write_text(proto.read_text().split("service Station")[0])
    source = (folder / "journey.c").read_text()
    before, after = source.split("    struct journey_journey_key key = {id}, answer;")
    (folder / "journey.c").write_text(before + "    (void)task, (void)id;\n}" + after.split("\n}", 1)[1])
    solo.deploy(folder)


def deploy(folder, solo, version):
    steps = ", ".join(f"{{{step}, '{step[0]}'}}" for step in ORDERS[version])
    source = (c.ROOT / "tests/cluster/apps/journey/journey.c").read_text()
    (folder / "journey.c").write_text(f"#define VERSION {version}\n#define STEPS {steps}\n{source}")
    plan = solo.deploy(folder)
    assert version == 0 or "calls wait, and stay in their versions" in plan, plan


def go(address, number, headers=None):
    """A client that comes again gets the same call."""
    return http.call(address, JOURNEYS, "Go", {"id": number}, timeout=120,
                     headers={"Idempotency-Key": f"journey {number}", **(headers or {})})


def versions(cluster):
    folder = cluster.copy_application(apps.SOURCES / "journey")
    station = Station()
    services = cluster.workdir / "services"
    services.write_text(f"[journey.v1.Station]\nurl = {station.url}\npause-ms = 10\n")
    solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", services))
    address = solo.address
    for version in range(len(ORDERS)):
        deploy(folder, solo, version)
        for number in range(version * CALLS, (version + 1) * CALLS):
            headers = {"Prefer": "respond-async"}
            sent = wait_until(lambda: (answer := go(address, number, headers)).status == 202 and answer, 60, "it begins")
            assert sent.json()["id"], sent
        if version == 2:
            solo.restart()
    services = http.request(address, "/v1/services").json()
    deploy_without_station(folder, solo)
    wait_until(lambda: http.request(address, "/v1/services").json() != services, 60, "the gateway knows the new version")
    assert http.call(address, JOURNEYS, "Open", {"id": 1, "open": True}).status == 200
    seen = set()
    for number in range(len(ORDERS) * CALLS):
        journey = go(address, number).json()
        order = "".join(step[0] for step in ORDERS[journey["version"]])
        assert journey["steps"] == order, journey
        assert len(station.keys[number]) == 1, (number, station.keys[number])
        seen.add(journey["version"])
    assert seen == set(range(len(ORDERS))), seen


if __name__ == "__main__":
    scenario.application(versions, root=False)
