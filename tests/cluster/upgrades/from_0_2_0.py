"""Today's programs beside those of release 0.2.0. One of three nodes is old, and holds the cluster at level 8 until a case upgrades it.
The old gateway must leave alone what it does not understand."""
from concurrent import futures

from lib import cluster as c
from lib import apps, effort, http, local, released, typescript
from lib.banks import Banks
from lib.cases import SharedCluster
from lib.effort import M
from lib.payout_site import Site
from lib.process import Process, wait_until

SAME_IDENTITIES = ("--cluster", "test")  # for the nodes that a case starts beside the shared cluster


class From020(SharedCluster):
    @classmethod
    def start(cls, old_node, old_gateway):
        cls.old_gateway = old_gateway
        cls.module = cls.cluster.build_application(apps.SOURCES / "effort")
        cls.cluster.node_programs, cls.cluster.compilers = {0: old_node}, effort.COMPILERS
        cls.cluster.start(etcd=1, node_keys=c.CALM)
        cls.warnings = effort.deploy(cls.cluster, cls.module)

    def tearDown(self):
        for process in self.cluster.others:
            process.kill()

    def replace_old_node(self):
        node, program = self.cluster.nodes[0], str(c.absolute(c.NODE))
        if node.command[0] != program:
            node.command[0] = program
            self.cluster.restart(0)

    def upgrade(self):
        self.replace_old_node()
        wait_until(lambda: self.cluster.try_ctl("upgrade").returncode == 0, 60, "the level is raised")

    def add_old_gateway(self, solo, outside_file):
        """Returns its process and its address, once it is ready."""
        port = local.free_port()
        command = [self.old_gateway, "--key-range", 7, "--http-port", port, "--outside-file", outside_file, *solo.connect_flags]
        gateway, address = Process("released", command, solo.workdir).start(), f"127.0.0.1:{port}"
        self.cluster.others.append(gateway)
        wait_until(lambda: http.request(address, "/readyz").status == 200, 300, "the old gateway is ready", alive=[gateway])
        return gateway, address

    # ---- level 8 ----

    def test_the_work_limit_is_frozen_at_level_8(self):
        self.assertIn(f"{effort.SERVICE}/Raised has (maroon.work) = {150 * M}, but max-work limits it to {10 * M};", self.warnings)
        effort.check_limit(self.cluster, "Raised", 10)
        self.cluster.wait_equal()
        self.assertEqual(effort.near_limit(self.cluster, 1, "Raised"), 0)

    def test_max_work_needs_level_9(self):
        self.replace_old_node()
        self.assertIn("level 9", self.cluster.try_ctl("set", "max-work", 200 * M).stderr)

    # ---- after the upgrade ----

    def test_the_work_limits_rise_without_a_deployment(self):
        self.upgrade()
        for method, millions in effort.LIMITS.items():
            effort.check_limit(self.cluster, method, millions)
        effort.check_log_limit(self.cluster)
        self.cluster.wait_equal()
        effort.check_default_maximum(self.cluster, self.module)

    def test_the_old_gateway_does_not_serve_an_application_with_rest_headers(self):
        cluster = self.cluster
        self.upgrade()
        cluster.deploy(cluster.copy_application(apps.SOURCES / "web"))
        cluster.gateway_program = self.old_gateway
        address = cluster.add_gateway(key_range=99)
        old = cluster.gateways[-1]
        wait_until(lambda: "schema_unreadable" in old.tail() and "services_learned" in old.tail(), 300, "it has looked", alive=[old])
        http.request(address, "/notes", timeout=300).expect(404)
        http.call(address, "web.v1.Web", "Read", {}).expect(404)
        self.assertIn(b"echo", http.request(address, "/v1/services", timeout=300).body)

    # ---- external calls, on nodes of their own ----

    def test_the_old_gateway_does_not_call_partitions(self):
        """It would send every call to the one URL that it has, and retry for too long."""
        banks = Banks(self.cluster)
        banks.configure(banks.url)
        first = banks.add(*SAME_IDENTITIES)
        banks.add(*SAME_IDENTITIES)
        banks.announce()
        (first.workdir / "old.conf").write_text(banks.outside_file.read_text().replace("{partition}", "0"))
        banks.outside_file.write_text("")
        wait_until(lambda: http.metrics(first.address)["maroon_outside_services"] == 0, 60, "the new gateway makes no calls")
        old, address = self.add_old_gateway(first, "old.conf")

        call = futures.ThreadPoolExecutor(1).submit(first.send, "ann", "p1.bob", 5)
        wait_until(lambda: "which no gateway may call" in first.ctl("task", "list").stdout, 120, "the call is left alone", alive=[old])
        self.assertEqual(http.metrics(address)["maroon_outside_attempts_total"], 0)
        banks.configure(banks.url)
        call.result().expect(200)
        self.assertEqual(banks.audit(), 1)

    def test_the_old_gateway_does_not_claim_actions(self):
        site = Site(self.cluster, *SAME_IDENTITIES)
        names = site.begin_each("released", kinds=["once"])
        site.solo.gateway.stop()
        old, address = self.add_old_gateway(site.solo, site.outside)
        wait_until(lambda: any("no gateway is configured" in alarm for alarm in site.solo.alarms()), 60, "nobody claims it", alive=[old])
        self.assertEqual(http.metric_sum(http.metrics(address), "maroon_outside_attempts_total"), 0)

        old.stop()
        site.solo.gateway.start()
        site.solo.wait_ready()
        site.start_worker()
        site.expect(names, [("ok", 1, 1)])
        assert not site.held()


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    From020.main(*released.programs("ec82abc2"))
