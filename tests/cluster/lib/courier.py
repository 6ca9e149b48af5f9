"""One node and one gateway on the loopback interface, with an application of tests/cluster/apps deployed: courier by default."""
from . import cluster as c
from . import apps, http, local, maroonctl
from .process import Process, wait_until

COURIER = "courier.v1.Courier"


class Site:
    def __init__(self, cluster, services, node_flags=(), application="courier", edit_proto=None, legacy=False):
        """services: the text of the outside-file. edit_proto: changes the text of the .proto file before it is deployed.
        legacy: as release 0.2.0 built it."""
        port = local.free_port()
        self.address, self.admin = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"
        folder = cluster.workdir / str(port)
        folder.mkdir()
        self.service = f"{application}.v1.{application.capitalize()}"
        self.source, self.services = folder / application, folder / "outside.conf"
        self.services.write_text(services)
        gateway_flags = ()
        if cluster.secure:
            identities = cluster.make_identities("main")
            cluster.use_admin_identity(self.admin)
            node_flags, gateway_flags = ("--identity-file", identities.node, *node_flags), ("--identity-file", identities.gateway)
        apps.share_code(folder / "data")
        self.node = Process("node", [c.absolute(c.NODE), "--port", port, "--admin", self.admin, "--data-dir", folder / "data",
                                     "--durability", "disk", *node_flags], folder)
        self.gateway = Process("gateway", [c.absolute(c.GATEWAY), "--http-port", port, "--node-urls",
                                           f"/ip4/127.0.0.1/udp/{port}", "--outside-file", self.services, *gateway_flags], folder)
        cluster.others += [self.node.start(), self.gateway.start()]
        cluster.copy_application(c.ROOT / "tests/cluster/apps" / application).rename(self.source)
        if legacy:
            apps.drop_semantics(self.source, abi=2)
        if edit_proto:
            proto = self.source / f"{application}.proto"
            proto.write_text(edit_proto(proto.read_text()))
        self.wait_ready()
        self.wait(self.newest_level, "the node is at its newest level")
        self.deploy()

    def wait(self, condition, what, seconds=120):
        return wait_until(condition, seconds, what, interval=0.1, alive=[self.node, self.gateway])

    def wait_ready(self):
        for address in (self.admin, self.address):
            self.wait(lambda: http.request(address, "/readyz").status == 200, f"{address} is ready")

    def newest_level(self):
        status = http.request(self.admin, "/v1/status").json()
        return status["level"] if status["level"] == status["newestLevel"] else None

    def deploy(self):
        """Returns once the gateway knows the new version."""
        def listed():
            return http.request(self.address, "/v1/services").json()["services"]
        before = self.wait(listed, "the gateway lists its services")
        maroonctl.deploy(apps.build(self.source), admin=self.admin)
        self.wait(lambda: listed() != before, "the gateway knows the new version")

    def logged(self, text):
        return text in self.gateway.log_path.read_text(errors="replace")

    def ctl(self, *words):
        return maroonctl.run(*words, admin=self.admin).stdout

    def configure(self, services):
        """Replaces the outside-file, and waits until the gateway has read it. A service that nobody calls marks the new version."""
        count = http.metrics(self.address)["maroon_outside_services"]
        if services.count("\nurl =") == count:
            services += "[courier.v1.Marker]\nurl = http://127.0.0.1\n"
        self.services.with_suffix(".new").write_text(services)
        self.services.with_suffix(".new").rename(self.services)
        self.wait(lambda: http.metrics(self.address)["maroon_outside_services"] != count, "the gateway reads its file")

    def begin(self, method, message):
        """Starts a durable call, and returns its id."""
        answer = http.call(self.address, self.service, method, message, headers={"Prefer": "respond-async"})
        assert answer.status == 202, answer
        return answer.json()["id"]

    def state(self, call):
        return http.request(self.address, f"/v1/tx/{call}", timeout=60).json()

    def result(self, call):
        def ended():
            state = self.state(call)
            return state if state["state"] == "executed" else None
        return self.wait(ended, f"call {call} ends")

    def held_count(self):
        """How often this gateway has reported a hold."""
        return http.metrics(self.address)['maroon_outside_calls_total{outcome="held"}']

    def wait_held(self, call):
        """Returns what `task show` says about the call. The reason of a hold is no proof of one: it stays after a retry."""
        def shown():
            if self.state(call)["state"] == "executed":
                raise AssertionError(f"not held: {self.state(call)}")
            text = maroonctl.run("task", "show", call, admin=self.admin, status=None).stdout
            return text if ", held" in text else None
        return self.wait(shown, f"call {call} is held")
