"""One node with an open gateway and a gateway that checks API keys, and two applications whose results belong to their callers."""
import base64
import hashlib

from . import cluster as c
from . import http, local
from .process import Process, wait_until
from .solo import Solo

PATIENCE_S = 300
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


class Club:
    def __init__(self, cluster, node=c.NODE):
        self.cluster, self.port = cluster, local.free_port()
        self.store = f"dir:{cluster.workdir / 'store'}"
        (cluster.workdir / "store").mkdir()
        self.auth_file = cluster.workdir / "auth.conf"
        self.auth_file.write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(TOKENS[name].encode()).hexdigest()}\n"
                                          + (f"roles = {roles}\n" if roles else "") for name, roles in ROLES.items()))
        self.solo = Solo(cluster, self.port, "--store-url", self.store, node=node)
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

    def deploy_plain(self):
        self.deploy("plain", PLAIN, "request->text")

    def deploy_club(self, rule):
        self.deploy("club", CLUB.replace("RULE", rule), "mrn_caller()")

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

    def check_private_results(self, *open_gateways):
        """These gateways, which know no callers, return an anonymous result, but only its caller and operators see another."""
        message = {"payload": base64.b64encode(SECRET.encode() * 9999).decode()}  # its result takes many packets
        owned, anonymous = (self.call(address, name, "echo/Echo", message).headers["maroon-tx-id"]
                            for address, name in ((self.guarded, "ann"), (self.solo.address, None)))
        for address in open_gateways:
            assert message["payload"].encode() in self.look_up(address, None, anonymous).body
            assert len(self.look_up(address, None, owned).body) < 300
        for name in ROLES:
            assert (message["payload"].encode() in self.look_up(self.guarded, name, owned).body) == (name != "bob"), name
