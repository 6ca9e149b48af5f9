"""Callers from the nodes' side, with API keys: a released node, the upgrade to level 8, a rule that is tightened under load, released
gateways against protected methods and results, and the caller of a waiting call after a restart and a restore."""
import base64
import concurrent.futures
import hashlib
import shutil
import subprocess
import time

from lib import cluster as c
from lib import http, local, released, scenario
from lib.process import Process, wait_until
from lib.solo import Solo

PATIENCE_S = 300
CLIENT = c.BUILD / "tests/cluster/cluster-caller-client"
ROLES = {"ann": "", "bob": "staff", "ops": "operator"}
TOKENS = {name: "mrn_" + name * 14 for name in ROLES}
SECRET = "the-secret"

MESSAGES = """
message Counter { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 value = 2; }
message Note { uint64 id = 1; uint64 count = 2; string text = 3 [(maroon.max_bytes) = 100]; }
"""
METHODS = """
enum mrn_code APP_count(const struct APP_note *request, struct APP_note *response) {
    struct APP_counter counter;
    APP_counter_get(request->id, &counter);
    response->count = ++counter.value;
    APP_counter_save(&counter);
    mrn_copy(response->text, TEXT);
    return MRN_CODE_OK;
}

enum mrn_code APP_await(struct mrn_task *task, const struct APP_note *request, struct APP_note *response) {
    struct APP_counter counter;
    APP_counter_get(request->id, &counter);
    while (counter.value == 0)
        APP_counter_wait(task, &counter, MRN_FOREVER);
    mrn_copy(response->text, TEXT);
    return MRN_CODE_OK;
}
"""
# Released gateways can serve `plain`, which has no rules and so uses ABI 1.
PLAIN = """service Plain {
  rpc Count(Note) returns (Note);
  rpc Await(Note) returns (Note) { option (maroon.durable) = true; }
}"""
CLUB = """service Club {
  rpc Count(Note) returns (Note) { option (maroon.allow) = "RULE"; }
  rpc Await(Note) returns (Note) { option (maroon.allow) = "authenticated"; option (maroon.durable) = true; }
}"""


def bearer(name):
    return {"Authorization": f"Bearer {TOKENS[name]}"} if name else {}


class Test:
    def __init__(self, cluster):
        self.cluster, self.port = cluster, local.free_port()
        self.store = f"dir:{cluster.workdir / 'store'}"
        (cluster.workdir / "store").mkdir()
        self.auth_file = cluster.workdir / "auth.conf"
        self.auth_file.write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(TOKENS[name].encode()).hexdigest()}\n"
                                          + (f"roles = {roles}\n" if roles else "") for name, roles in ROLES.items()))
        self.solo = Solo(cluster, self.port, "--store-url", self.store, node=released.programs("6cfbd354")[0])
        self.gateways = {}
        self.guarded = self.start_gateway(2, c.GATEWAY, 200, "--auth-file", self.auth_file)

    def start_gateway(self, number, program, key_range, *flags):
        command = [c.absolute(program), "--key-range", key_range, "--http-port", self.port + number, "--node-urls",
                   f"/ip4/127.0.0.1/udp/{self.port}", *flags]
        address = f"127.0.0.1:{self.port + number}"
        self.gateways[address] = Process(f"gateway{len(self.cluster.others)}", command, self.cluster.workdir).start()
        self.cluster.others.append(self.gateways[address])
        return address

    def wait_ready(self, address):
        wait_until(lambda: http.request(address, "/readyz").status == 200, PATIENCE_S, f"{address} is ready",
                   alive=[self.gateways[address]])

    def deploy(self, name, service, text):
        folder = self.solo.write(name, MESSAGES + service, METHODS.replace("APP", name).replace("TEXT", text))
        self.solo.deploy(folder)

    def call(self, address, name, path, message, headers=None):
        """Retries while the gateway has not learned the service; such a request was not sent."""
        app, method = path.split("/")
        return http.call_until(http.was_sent, address, f"{app}.v1.{app.title()}", method, message, {**bearer(name), **(headers or {})})

    def look_up(self, address, name, tx_id, wait_s=0):
        def answered():
            answer = http.request(address, f"/v1/tx/{tx_id}", timeout=PATIENCE_S,
                                  headers={**bearer(name), **({"Prefer": f"wait={wait_s}"} if wait_s else {})})
            return answer.status not in (503, 504) and answer
        return wait_until(answered, PATIENCE_S, f"{tx_id} is looked up")

    def begin(self, address, name, path, number):
        """Returns the id of a durable call, once it waits."""
        tx_id = self.call(address, name, path, {"id": number, "text": SECRET}, {"Prefer": "respond-async"}).headers["maroon-tx-id"]
        wait_until(lambda: self.look_up(address, name, tx_id).json().get("state") == "waiting", PATIENCE_S, "the call waits")
        return tx_id

    def library(self):
        done = subprocess.run([c.absolute(CLIENT), f"node-urls=/ip4/127.0.0.1/udp/{self.port}"], capture_output=True, text=True,
                              timeout=2 * PATIENCE_S, check=True)
        return dict(line.split(" ", 1) for line in done.stdout.splitlines())

    def below_level_8(self):
        wait_until(lambda: b"level" in http.request(self.guarded, "/readyz").body, PATIENCE_S, "the gateway names the level")
        answer = http.call(self.guarded, "echo.v1.Echo", "Echo", {}, PATIENCE_S, bearer("ann"))
        assert answer.status == 503 and "maroon-tx-id" not in answer.headers, answer
        answers = self.library()
        assert len(answers) == 4 and all(text.startswith("NO_CALLERS ") for text in answers.values()), answers

    def upgrade(self):
        assert self.solo.node.stop() == 0
        self.solo.node.command[0] = str(c.absolute(c.NODE))
        self.solo.restart()
        self.deploy("plain", PLAIN, "request->text")
        key = {"Idempotency-Key": "before"}
        assert self.call(self.solo.address, None, "plain/Count", {"id": 1}, key).json()["count"] == "1"
        self.solo.ctl("upgrade")
        self.wait_ready(self.guarded)
        assert self.call(self.guarded, "ann", "plain/Count", {"id": 1}, key).json()["count"] == "1"
        for name, count in (("ann", "2"), ("bob", "3"), ("ann", "2")):
            assert self.call(self.guarded, name, "plain/Count", {"id": 1}, {"Idempotency-Key": "after"}).json()["count"] == count
        answers = self.library()
        hidden = "OK code=0 echoed=0 has_caller=1 withheld=1"
        assert answers == {"submit": "OK code=0 echoed=1 has_caller=0 withheld=0", "read": "OK code=0 echoed=0 has_caller=0 withheld=0",
                           "ann": "OK code=0 echoed=1 has_caller=1 withheld=0", "bob": hidden, "anonymous": hidden}, answers

    def tighten_under_load(self):
        def load(number):
            """Returns the epochs of the last call that succeeded and of the first that was refused. A gateway that has learned the new
            rule refuses a call itself, without an epoch; the epoch of the next call then stands in."""
            count, epoch = 0, 0
            while True:
                answer = self.call(self.guarded, "ann", "club/Count", {"id": number}, {"Idempotency-Key": f"{number}-{count}"})
                if answer.status != 200:
                    break
                count, epoch = count + 1, int(answer.headers["maroon-epoch"])
                assert answer.json()["text"] == "key:ann" and int(answer.json()["count"]) == count, answer
                started.add(number)
                time.sleep(0.05)
            assert answer.status == 403 and '"staff"' in answer.json()["message"], answer
            assert self.call(self.guarded, "ann", "club/Count", {"id": number}, {"Idempotency-Key": f"{number}-0"}).status == 403
            following = self.call(self.guarded, "bob", "club/Count", {"id": number})
            assert int(following.json()["count"]) == count + 1
            return epoch, int(answer.headers.get("maroon-epoch") or following.headers["maroon-epoch"])

        started = set()
        self.deploy("club", CLUB.replace("RULE", "authenticated"), "mrn_caller()")
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            loads = [pool.submit(load, number) for number in range(3)]
            wait_until(lambda: len(started) == 3 or any(each.done() for each in loads), PATIENCE_S, "the load runs")
            self.deploy("club", CLUB.replace("RULE", "staff"), "mrn_caller()")
            admitted, refused = zip(*(each.result() for each in loads))
        assert max(admitted) < min(refused), (admitted, refused)
        answer = self.call(self.solo.address, None, "club/Count", {"id": 9})
        assert answer.status == 401 and '"staff"' in answer.json()["message"], answer

    def released_gateways(self):
        old = self.start_gateway(3, released.programs("6cfbd354")[1], 300)
        oldest = self.start_gateway(4, released.programs("0744753")[1], 400)
        self.wait_ready(old)
        self.wait_ready(oldest)
        assert self.call(old, None, "plain/Count", {"id": 2}).status == 200
        answer = http.call(old, "club.v1.Club", "Count", {"id": 9}, PATIENCE_S)
        assert answer.status == 401 and answer.json()["code"] == "unauthenticated", answer
        assert self.call(self.guarded, "bob", "club/Count", {"id": 9}).json()["count"] == "1"

        message = {"payload": base64.b64encode(SECRET.encode() * 9999).decode()}  # its result takes many packets
        owned, anonymous = (self.call(address, name, "echo/Echo", message).headers["maroon-tx-id"]
                            for address, name in ((self.guarded, "ann"), (self.solo.address, None)))
        for address in (old, oldest, self.solo.address):
            assert message["payload"].encode() in self.look_up(address, None, anonymous).body
            assert len(self.look_up(address, None, owned).body) < 300
        for name in ROLES:
            assert (message["payload"].encode() in self.look_up(self.guarded, name, owned).body) == (name != "bob"), name
        for address in (old, oldest):
            assert self.gateways[address].stop() == 0

    def pinned_range(self):
        """A released gateway takes over the range in which a caller's durable call began."""
        first = self.start_gateway(3, c.GATEWAY, 500, "--auth-file", self.auth_file)
        self.wait_ready(first)
        owned = self.begin(first, "ann", "plain/Await", 3)
        anonymous = self.begin(self.solo.address, None, "plain/Await", 3)
        assert self.gateways[first].stop() == 0
        heir = self.start_gateway(3, released.programs("6cfbd354")[1], 500)
        self.wait_ready(heir)
        assert int(self.call(heir, None, "plain/Count", {"id": 2}).headers["maroon-tx-id"]) >> 30 == int(owned) >> 30
        assert self.look_up(heir, None, anonymous).json()["state"] == "waiting"
        assert b"waiting" not in self.look_up(heir, None, owned).body
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(self.look_up, self.guarded, "ann", owned, 60)
            self.call(heir, None, "plain/Count", {"id": 3})
            assert SECRET.encode() in waiting.result().body
        assert SECRET.encode() in self.look_up(heir, None, anonymous, 60).body
        assert SECRET.encode() not in self.look_up(heir, None, owned).body
        assert SECRET.encode() not in self.look_up(self.guarded, "bob", owned).body
        assert self.gateways[heir].stop() == 0

    def finish(self, tx_id, number):
        assert "caller      key:ann\n" in self.solo.ctl("task", "show", tx_id).stdout
        assert b"waiting" not in self.look_up(self.guarded, "bob", tx_id).body
        assert self.call(self.guarded, "bob", "club/Count", {"id": number}).status == 200
        wait_until(lambda: b"key:ann" in self.look_up(self.guarded, "ann", tx_id, 60).body, PATIENCE_S, "the call ends as its caller")

    def restart_and_restore(self):
        solo = self.solo
        restarted, restored = (self.begin(self.guarded, "ann", "club/Await", number) for number in (20, 21))
        solo.restart()
        self.finish(restarted, 20)
        solo.ctl("dump", "now")
        for process in self.cluster.others:
            process.kill()
        shutil.rmtree(solo.workdir / "data")
        subprocess.run([c.absolute(c.CTL), "restore", "--store-url", self.store, "--cluster", "second", "--applications", "echo",
                        solo.workdir / "data"], check=True, stdout=subprocess.DEVNULL)
        solo.node.command[-2:] = ["--cluster", "second"]
        solo.node.start()
        self.gateways[self.guarded].start()
        self.wait_ready(self.guarded)
        solo.ctl("task", "resume", "--all", "--yes")
        self.finish(restored, 21)


def run(cluster):
    test = Test(cluster)
    for part in (test.below_level_8, test.upgrade, test.tighten_under_load, test.released_gateways, test.pinned_range,
                 test.restart_and_restore):
        print(part.__name__, flush=True)
        part()


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, CLIENT), root=False)
