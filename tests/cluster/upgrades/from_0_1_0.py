"""Today's programs beside those of release 0.1.0: "old" programs are of 6cfbd354 (level 7), and the "oldest" of 0744753 (level 3).

The shared cluster is today's node, to which cases connect old gateways. Cases that need an old node or a network start their own."""
import concurrent.futures
import re
import types

from lib import cluster as c
from lib import http, local, long_packets, network, released, settings, vault
from lib.cases import SharedCluster
from lib.club import CLIENT, PATIENCE_S, SECRET, Club, bearer
from lib.echo import echo
from lib.plans import EVERYTHING, FIRST, Shop, has
from lib.process import wait_until
from lib.solo import Solo


def replace_node(solo):
    """Restarts the node as today's program, which keeps the level."""
    solo.node.command[0] = str(c.absolute(c.NODE))
    solo.restart()


def check_refusal_names_first_gateway(cluster, name, value, what):
    said = cluster.try_ctl("set", name, str(value))
    old, new = (cluster.gateway_addresses[index].split(":")[0] for index in range(2))
    assert said.returncode == 1 and what in said.stderr and f" {old}:" in said.stderr and f"{new}:" not in said.stderr, said


class From010(SharedCluster):
    @classmethod
    def start(cls):
        cls.old_node, cls.old_gateway = released.programs("6cfbd354")
        cls.oldest_node, cls.oldest_gateway = released.programs("0744753")
        network.enter_own()
        cls.club = Club(cls.cluster)
        cls.club.wait_ready(cls.club.guarded)
        cls.club.deploy_plain()
        cls.club.deploy_club("staff")

    def own_cluster(self):
        """Returns an empty cluster, which lasts until the end of the case. A failure prints its logs."""
        self.cluster = self.enterContext(c.Cluster())
        return self.cluster

    def test_oldest_programs_get_only_short_packets(self):
        cluster = self.own_cluster()
        long_packets.start(cluster, short_mtu=9000, node=self.oldest_node, gateway=self.oldest_gateway)
        long_packets.one_packet(cluster)
        long_packets.echo_all_sizes(cluster)
        cluster.network.narrow("g0", 1500)
        echo(cluster, 0)
        cluster.network.heal_ports()
        long_packets.check_short_paths(cluster)

    def test_oldest_gateway_holds_back_settings(self):
        """It does not report its limits, so the nodes assume those of its release."""
        cluster = self.own_cluster()
        cluster.gateway_program = self.oldest_gateway
        cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
        cluster.gateway_program = c.GATEWAY
        cluster.add_gateway()
        with settings.under_load(cluster):
            assert not settings.echo(cluster, 3 * settings.MIB)
            check_refusal_names_first_gateway(cluster, "max-transaction-bytes", 4 * settings.MIB,
                                              "take results of transactions of 1048576 bytes at most")
            check_refusal_names_first_gateway(cluster, "results-kept", 1024, "leave up to 4096 transactions unanswered")
            settings.change(cluster, "results-kept", 8192)
            settings.follows(cluster, "what=results-kept ours=4096 cluster=8192")
            assert cluster.gateways[0].stop() == 0
            wait_until(lambda: cluster.try_ctl("set", "max-transaction-bytes", "4M").returncode == 0, 60,
                       "the old gateway is forgotten")
            wait_until(lambda: settings.echo(cluster, 3 * settings.MIB), 60, "the gateway takes longer transactions")

    def test_old_node_refuses_access_rules(self):
        solo = Solo(self.own_cluster(), local.free_port(), node=self.old_node)
        protected, small = vault.build(solo, "protected", "staff"), vault.rebuild(solo, "small", vault.with_small_memory)
        vault.refused_by_key(self.old_node, small, "it has no function call(")
        vault.refused_by_key(self.old_node, vault.build_native(solo), "another version")
        assert "(maroon.allow)" in solo.ctl("app", "deploy", protected, "--yes", check=False).stderr
        assert "its memory" in vault.upload(solo, protected)
        assert "it has no function call(" in vault.upload(solo, small) and vault.listing(solo)["applications"] == []

    def test_rules_in_abi_1_hold_across_the_upgrade(self):
        solo = Solo(self.own_cluster(), local.free_port(), node=self.old_node)
        unprotected = vault.build(solo, "unprotected", None)
        vault.build(solo, "protected", "staff")
        legacy = vault.rebuild(solo, "legacy", vault.as_abi_1)
        assert "has access rules but uses ABI 1" in solo.ctl("app", "deploy", legacy, "--yes", check=False).stderr
        legacy_code = vault.upload(solo, legacy)
        vault.activate(solo, legacy_code)
        assert vault.active(solo) == legacy_code, "level 7 accepts the module, as it always has"
        vault.wait_for_status(solo, 401)
        answer = http.call(solo.address, "vault.v1.Vault", "Open", {"number": 1}, 300)
        assert answer.status == 401 and "maroon-tx-id" not in answer.headers, "the node would ignore the rule, so the gateway refuses"

        replace_node(solo)
        solo.ctl("upgrade")
        vault.wait_for_status(solo, 401)

        done = solo.ctl("app", "deploy", unprotected, "--yes")
        assert re.search(r"! Vault.Open +allow staff -> \(no rule\) +WIDER ACCESS", done.stdout) and "admits callers" in done.stderr, done
        vault.wait_for_status(solo, 200)
        unprotected_code = vault.active(solo)

        refused = solo.ctl("app", "activate", "vault", legacy_code, "--yes", check=False)
        assert refused.returncode == 1 and re.search(r"rules in ABI 1 .*\[refused\]", refused.stdout), refused
        assert "has access rules but uses ABI 1" in vault.activate(solo, legacy_code, unprotected_code)["message"]
        assert vault.active(solo) == unprotected_code

    def test_rules_hold_without_the_old_leader(self):
        """Followers tell a gateway the services and serve its reads, but only a leader tells it that the level is below 8."""
        cluster = self.own_cluster()
        cluster.node_programs = dict.fromkeys(range(3), self.old_node)
        cluster.start(gateways=0, etcd=1, node_keys=c.CALM)
        builder = Solo(cluster, local.free_port())
        vault.build(builder, "protected", "staff", read_only=True)
        leader = cluster.leader()
        nodes = types.SimpleNamespace(admin=cluster.admin(leader), node=cluster.nodes[leader])
        vault.activate(nodes, vault.upload(nodes, vault.rebuild(builder, "legacy", vault.as_abi_1)))
        urls = ",".join(f"/ip4/{address}/udp/{c.PORT + (index == leader)}" for index, address in enumerate(cluster.node_addresses))
        address = cluster.add_gateway(keys={"node-urls": urls}, wait=False)
        wait_until(lambda: b"vault.v1.Vault" in http.request(address, "/v1/services").body, 300, "the gateway knows the service")
        answer = http.call(address, "vault.v1.Vault", "Open", {"number": 1}, 300)
        assert answer.status == 401, answer

    def test_callers_need_level_8(self):
        club = Club(self.own_cluster(), self.old_node)
        wait_until(lambda: b"level" in http.request(club.guarded, "/readyz").body, PATIENCE_S, "the gateway names the level")
        answer = http.call(club.guarded, "echo.v1.Echo", "Echo", {}, PATIENCE_S, bearer("ann"))
        assert answer.status == 503 and "maroon-tx-id" not in answer.headers, answer
        answers = club.library()
        assert len(answers) == 4 and all(text.startswith("NO_CALLERS ") for text in answers.values()), answers

        assert club.solo.node.stop() == 0
        replace_node(club.solo)
        club.deploy_plain()
        key = {"Idempotency-Key": "before"}
        assert club.call(club.solo.address, None, "plain/Count", {"id": 1}, key).json()["count"] == "1"
        club.solo.ctl("upgrade")
        club.wait_ready(club.guarded)
        assert club.call(club.guarded, "ann", "plain/Count", {"id": 1}, key).json()["count"] == "1"
        for name, count in (("ann", "2"), ("bob", "3"), ("ann", "2")):
            assert club.call(club.guarded, name, "plain/Count", {"id": 1}, {"Idempotency-Key": "after"}).json()["count"] == count

    def test_old_gateways_reach_no_protected_method_or_result(self):
        club = self.club
        old = club.start_gateway(3, self.old_gateway, 300)
        oldest = club.start_gateway(4, self.oldest_gateway, 400)
        club.wait_ready(old)
        club.wait_ready(oldest)
        assert club.call(old, None, "plain/Count", {"id": 2}).status == 200
        answer = http.call(old, "club.v1.Club", "Count", {"id": 9}, PATIENCE_S)
        assert answer.status == 401 and answer.json()["code"] == "unauthenticated", answer
        assert club.call(club.guarded, "bob", "club/Count", {"id": 9}).json()["count"] == "1"
        club.check_private_results(old, oldest)
        for address in (old, oldest):
            assert club.gateways[address].stop() == 0

    def test_old_gateway_inherits_the_range_of_a_private_call(self):
        club = self.club
        first = club.start_gateway(3, c.GATEWAY, 500, "--auth-file", club.auth_file)
        club.wait_ready(first)
        owned = club.begin(first, "ann", "plain/Await", 3)
        anonymous = club.begin(club.solo.address, None, "plain/Await", 3)
        assert club.gateways[first].stop() == 0
        heir = club.start_gateway(3, self.old_gateway, 500)
        club.wait_ready(heir)
        assert int(club.call(heir, None, "plain/Count", {"id": 2}).headers["maroon-tx-id"]) >> 30 == int(owned) >> 30
        assert club.look_up(heir, None, anonymous).json()["state"] == "waiting"
        assert b"waiting" not in club.look_up(heir, None, owned).body
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(club.look_up, club.guarded, "ann", owned, 60)
            club.call(heir, None, "plain/Count", {"id": 3})
            assert SECRET.encode() in waiting.result().body
        assert SECRET.encode() in club.look_up(heir, None, anonymous, 60).body
        assert SECRET.encode() not in club.look_up(heir, None, owned).body
        assert SECRET.encode() not in club.look_up(club.guarded, "bob", owned).body
        assert club.gateways[heir].stop() == 0

    def test_plans_before_and_after_the_upgrade(self):
        shop = Shop(self.own_cluster(), self.old_node)
        shop.deploy(0)
        first = shop.active()
        assert not shop.pay(1)
        shop.watch(101)
        has(shop.deploy(0, stages="OPEN = 0; PAID = 1; SENT = 2;"), "warning: the nodes run an older release", "1 call waits")

        replace_node(shop.solo)
        assert shop.level() == 7
        has(shop.deploy(1, *EVERYTHING, stages="OPEN = 0; SENT = 1; PAID = 2;"),
            r"^! Stage PAID = 1 -> 2 .*\[refused\]", "cannot be carried out")
        assert shop.pay(1)
        shop.watch(102)
        has(shop.deploy(1, index=""), r"^! Order - index by_customer .*\[--allow waiting-calls: 2 calls\]", "needs --allow waiting-calls")
        has(shop.deploy(1, "--allow", "package", "--allow", "stored-values", index=""), "needs --allow waiting-calls")
        has(shop.deploy(2, "--allow", "everything", index=""), "--allow.*everything")
        has(shop.deploy(1, more="uint64 cents = 5;"), r"^! Order rows move 1 row, .*\[--allow waiting-calls: 2 calls\]")
        said = shop.deploy(0, json="orderID")
        has(said, r"^ state \d.* of 8.0 MiB", "2 calls wait")
        assert "warning" not in said
        shop.finish(101)
        shop.finish(102)

        shop.ctl(0, "upgrade")
        wait_until(lambda: shop.level() == c.LEVEL, 300, "the level rises")
        has(shop.ctl(1, "app", "activate", "shop", first, "--yes"), r"^! Stage - SENT .*\[--allow stored-values\]")
        shop.ctl(0, "app", "activate", "shop", first, "--yes", "--allow", "stored-values")
        shop.parts = dict(FIRST)
        assert shop.active() == first and shop.pay(1)


if __name__ == "__main__":
    From010.main(programs=(c.LOAD, CLIENT), secure=c.SECURE)
