"""An admin command runs at most once, although the cluster remembers only the outcomes of the last 16."""
import itertools
import json

from lib import http, local, maroonctl, mock
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

REMEMBERED = 16
PROTO = """option (maroon.semantics) = 2;
message Config { option (maroon.config) = true; optional uint32 fee = 1; }
message None {}
service Nap { rpc Sleep(None) returns (None) { option (maroon.durable) = true; } }
"""
SOURCE = """enum mrn_code nap_sleep(struct mrn_task *task, const struct nap_none *request, struct nap_none *response) {
    (void)request, (void)response;
    mrn_sleep(task, 86400 * MRN_SECOND);
    return MRN_CODE_OK;
}
"""


class RetriedCommands(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo, cls.nonces = Solo(cls.cluster, local.free_port(), secure=False), itertools.count(1)
        cls.solo.deploy(cls.solo.write("nap", PROTO, SOURCE))
        cls.call_id = cls.solo.call("nap.v1.Nap", "Sleep", {}, {"prefer": "respond-async"}).expect(202).json()["id"]

    def outcomes(self):
        return {order["nonce"]: order for order in http.request(self.solo.admin, "/v1/applications").json()["orders"]}

    def execute(self, path):
        nonce = path.partition("nonce=")[2].partition("&")[0]
        http.request(self.solo.admin, path, "POST").expect(202)
        wait_until(lambda: nonce in self.outcomes(), 120, "the command has an outcome")

    def resume(self, count):
        for _ in range(count):
            self.execute(f"/v1/tasks/change?change=resume&id={self.call_id}&nonce={next(self.nonces)}")

    def state(self):
        return http.request(self.solo.address, f"/v1/tx/{self.call_id}").json()["state"]

    def run_with_late_first_attempt(self, meanwhile, *words):
        """The first attempt gets no response, and takes effect only after maroonctl has decided to retry."""
        attempts = []

        def respond(request):
            if request.command == "POST":
                attempts.append(request.path)
                if len(attempts) == 1:
                    return
                if len(attempts) == 2:
                    self.execute(attempts[0])
                    meanwhile()
            answer = http.request(self.solo.admin, request.path, request.command)
            request.reply(answer.status, answer.body)

        with mock.Server(respond, keep_alive=False) as proxy:
            done = maroonctl.run(*words, admin=proxy.address, status=None)
        self.assertGreater(len(attempts), 1, done)
        return done

    def test_outcomes_survive_a_restart(self):
        self.resume(REMEMBERED)
        before = self.outcomes()
        self.assertEqual(len(before), REMEMBERED)
        for _ in range(2):  # the second start finds the outcomes in a snapshot
            self.solo.node.stop()
            self.solo.restart()
            wait_until(lambda: self.outcomes() == before, 120, "the node lists the same outcomes")

    def test_a_retry_gets_a_remembered_outcome(self):
        done = self.run_with_late_first_attempt(lambda: self.resume(REMEMBERED - 1), "task", "pause", self.call_id)
        self.assertEqual((done.returncode, self.state()), (0, "waiting"), done)

    def test_a_retry_of_a_forgotten_change_is_refused(self):
        done = self.run_with_late_first_attempt(lambda: self.resume(REMEMBERED), "task", "pause", self.call_id)
        self.assertEqual((done.returncode, self.state()), (1, "waiting"), done)
        self.assertIn("the outcome is unknown", done.stderr)

    def test_a_retry_of_a_forgotten_configuration_is_refused(self):
        def meanwhile():
            self.solo.ctl("app", "config", "set", "nap", "fee=2")
            self.resume(REMEMBERED)

        done = self.run_with_late_first_attempt(meanwhile, "app", "config", "set", "nap", "fee=1")
        self.assertIn("the outcome is unknown", done.stderr)
        self.assertEqual(json.loads(self.solo.ctl("app", "config", "show", "nap").stdout), {"fee": 2})


if __name__ == "__main__":
    RetriedCommands.main(root=False)
