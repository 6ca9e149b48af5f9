"""The first call that a new cluster takes may wait: a cluster that runs already is as new as its nodes' programs."""
from lib import cluster as c
from lib import apps, http, local, scenario
from lib.process import Process, wait_until


def first_call(cluster):
    module = apps.build(apps.drop_semantics(cluster.copy_application(apps.SOURCES / "waits")))
    for number in range(5):
        port = local.free_port()
        place = cluster.workdir / str(number)
        place.mkdir()
        node = Process("node", [c.absolute(c.NODE), "--applications", module, "--port", port], place)
        gateway = Process("gateway", [c.absolute(c.GATEWAY), "--applications", module, "--key-range", "1", "--http-port",
                                      port, "--node-urls", f"/ip4/127.0.0.1/udp/{port}"], place)
        cluster.others += [node.start(), gateway.start()]
        address = f"127.0.0.1:{port}"
        wait_until(lambda: http.request(address, "/readyz").status == 200, 60, "it is ready", alive=[node, gateway])
        answer = http.call(address, "waits.v1.Waits", "Sleep", {"steps": "1", "sleepUs": "1000"}, timeout=60)
        assert (answer.status, answer.json().get("ended")) == (200, "1"), answer
        gateway.stop()
        node.stop()


if __name__ == "__main__":
    scenario.main(first_call, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
