#!/usr/bin/env python3
"""maroon/client.h against real nodes. Each case runs the C function of the same name in helpers/connection.

    client_library.py [plain | secure | failover] [CASE...]

`plain` and `secure` use one node, without and with identities. `failover` uses three, and needs root."""
import shutil
import subprocess
import sys
import time

from lib import apps, http, local
from lib import cluster as c
from lib.cases import SharedCluster
from lib.identities import Identities
from lib.process import wait_until
from lib.solo import Solo

CLIENT = c.BUILD / "tests/cluster/cluster-connection-client"
RANGE_TTL_S, SESSION_TIMEOUT_S = 2, 30


class Client(SharedCluster):
    def run_client(self, settings=None, case=None):
        """The program prints the name and the arguments of each method that it wants to have called."""
        case = case or self._testMethodName.removeprefix("test_")
        with subprocess.Popen([c.absolute(CLIENT), case, *(settings or self.settings)], text=True, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as program:
            try:
                for line in program.stdout:
                    action, *arguments = line.split()
                    getattr(self, action)(*arguments)
                    print(file=program.stdin, flush=True)
                self.assertEqual(program.wait(), 0, program.stderr.read())
            finally:
                program.kill()


class OneNode(Client):
    @classmethod
    def start(cls, *node_flags, node=c.NODE):
        cls.solo = Solo(cls.cluster, local.free_port(), "--ranges-max", 16, "--range-ttl-s", RANGE_TTL_S, "--seal-after-ms", 500,
                        *node_flags, node=node)
        cls.tally = cls.cluster.build_application(apps.SOURCES / "tally")
        cls.solo.deploy(cls.tally)
        flags = cls.solo.connect_flags
        cls.settings = [f"{flag.removeprefix('--')}={value}" for flag, value in zip(flags[::2], flags[1::2])]

    def wait_for_no_ranges(self):
        """The gateway keeps its own. The status lags, so it may not show the client's range yet."""
        time.sleep(RANGE_TTL_S)
        wait_until(lambda: int(http.request(self.solo.admin, "/v1/status").json()["rangeCount"]) == 1, 120, "the ranges have ended")

    def replace_cluster(self):
        """Without its data, the node starts a new cluster, as it always does with memory durability."""
        self.solo.node.kill()
        self.solo.gateway.kill()
        shutil.rmtree(self.solo.workdir / "data")
        self.solo.node.start()
        self.solo.gateway.start()
        self.solo.wait_ready()
        self.solo.deploy(self.tally)

    def add_over_http(self, counter, key):
        answer = self.solo.call("tally.v1.Tally", "Add", {"id": counter}, {"idempotency-key": key})
        self.assertEqual(answer.expect(200).json()["value"], "1")

    def test_refusals(self):
        self.run_client()

    def test_event_loop(self):
        self.run_client()

    def test_steady_state(self):
        self.run_client()

    def test_threads(self):
        self.run_client()

    def test_many_connections(self):
        self.run_client()

    def test_pause_in_polling(self):
        self.run_client()


class Plain(OneNode):
    def pause_node(self):
        self.solo.node.pause()

    def resume_node(self):
        self.solo.node.resume()

    def test_bad_input(self):
        self.run_client()

    def test_keys(self):
        self.run_client()

    def test_reads(self):
        self.run_client()

    def test_watches(self):
        self.run_client()

    def test_durable_calls(self):
        self.run_client()

    def test_lost_acceptance(self):
        self.run_client()

    def test_awaits(self):
        self.run_client()

    def test_timeouts(self):
        self.run_client()

    def test_timeouts_behind_window(self):
        self.run_client()

    def test_timeout_during_pause(self):
        self.run_client()

    def test_result_before_await(self):
        self.run_client()

    def test_forked_child(self):
        self.run_client()

    def test_exit_in_callback(self):
        self.run_client()

    def test_close_at_once(self):
        self.run_client()

    def test_fork_in_callback(self):
        self.run_client()

    def test_close_in_callback(self):
        self.run_client()

    def test_jump_from_callback(self):
        self.run_client()

    def test_signals(self):
        self.run_client()

    def test_sealed(self):
        self.run_client()

    def test_replaced_cluster(self):
        self.replace_cluster()  # both clusters then grant the same first range
        self.run_client()

    def test_pinned_range_taken(self):
        self.run_client()

    def test_close_with_calls(self):
        self.run_client()

    def test_segments(self):
        """Requests and responses of 1 MiB, right after the connection has opened."""
        self.run_client()

    def test_full_queue(self):
        """Its packets are full, and so they are padded."""
        self.run_client()
        self.assertNotRegex(http.request(self.solo.admin, "/metrics").body.decode(), r'reason="frame_kind"[^}]*} [1-9]')


class Secure(OneNode):
    def outlast_session(self):
        self.wait_for_no_ranges()
        time.sleep(SESSION_TIMEOUT_S + 5)

    def test_refused_identity(self):
        stranger = Identities(c.absolute(c.CTL), self.cluster.workdir / "strangers", "main")
        self.run_client([self.settings[0], f"identity-file={stranger.gateway}"])
        self.run_client(self.settings[:1])

    def test_lost_range(self):
        self.run_client()

    def test_timeouts_behind_window(self):
        """With this node's small window, calls also time out after they got an id, and before they were sent."""
        self.run_client()

    def test_forked_child(self):
        self.run_client()

    def test_exit_in_callback(self):
        self.run_client()

    def test_close_at_once(self):
        self.run_client()

    def test_read_after_replacement(self):
        self.run_client()

    def test_long_responses(self):
        self.run_client()

    def test_long_pause(self):
        self.run_client()


class Failover(Client):
    @classmethod
    def start(cls):
        cls.cluster.production = False  # the nodes use af_packet
        cls.cluster.start(gateways=0, etcd=1)
        cls.cluster.deploy(cls.cluster.build_application(apps.SOURCES / "tally"))
        urls = ",".join(f"/ip4/{address}/udp/{c.PORT}" for address in cls.cluster.node_addresses)
        cls.settings = [f"node-urls={urls}"]

    def kill_leader(self):
        self.killed = self.cluster.leader()
        self.cluster.nodes[self.killed].kill()

    def restart_nodes(self):
        self.cluster.restart(self.killed)

    def test_no_segments(self):
        self.run_client()

    def test_order_across_failover(self):
        self.run_client()

    def test_awaits(self):
        self.run_client()

    def test_reads(self):
        self.run_client()


if "failover" in sys.argv:
    Failover.main(programs=[CLIENT], secure=False)
elif "secure" in sys.argv:
    Secure.main("--window", 1024, programs=[CLIENT], root=False)
else:
    Plain.main(programs=[CLIENT], root=False, secure=False)
