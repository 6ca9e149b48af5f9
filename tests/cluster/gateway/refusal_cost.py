"""Refusing a malformed body costs a gateway about as much as accepting a valid one of that size, in each protocol, and for the
responses of external services. The gateway runs under a memory cap."""
import gzip
import hmac
import pathlib
import resource
import time

from lib import cluster as c
from lib import http, local, mock, scenario
from lib.solo import Solo

COUNT = 300000
CAP_MIB = 192  # beyond what the idle gateway has
FACTOR = 3  # allows for the noise of CPU time on a busy machine
SECRET = "whsec_" + "s" * 32
JSON = {"content-type": "application/json"}
OPEN = 'option (maroon.allow) = "anyone";'

PROTO = f"""import "google/api/annotations.proto";
message Item {{ uint32 size = 1; }}
message List {{ repeated Item items = 1; string id = 2; double real = 3; }}
service Api {{ option (maroon.external) = true; rpc Get(Item) returns (List) {{ option (google.api.http) = {{get: "/"}}; }} }}
service Load {{
  rpc Put(List) returns (Item) {{ {OPEN} option (google.api.http) = {{post: "/lists/{{id}}" body: "*"}}; }}
  rpc Hook(List) returns (Item) {{ option (maroon.allow) = "webhook:pay"; option (google.api.http) = {{post: "/hook" body: "*"}}; }}
  rpc Fetch(Item) returns (Item) {{ {OPEN} option (maroon.durable) = true; }}
}}
"""
SOURCE = """
enum mrn_code load_put(const struct load_list *in, struct load_item *out) { return MRN_CODE_OK; }
enum mrn_code load_hook(const struct load_list *in, struct load_item *out) { return MRN_CODE_OK; }
enum mrn_code load_fetch(struct mrn_task *task, const struct load_item *in, struct load_item *out) {
    struct load_list list;
    return api_get(task, in, &list) ? MRN_CODE_ABORTED : MRN_CODE_OK; /* an uncaught fault would pause the call */
}
"""

ITEMS = b'{"items":[' + b'{"size":0},' * COUNT
TEXTS = {
    "valid": ITEMS + b"{}]}",
    "truncated": ITEMS,
    "mistyped": ITEMS + b"7]}",
    "byte order mark": b"\xef\xbb\xbf" + ITEMS + b"7]}",
    "deep": ITEMS + b"[" * 3000 + b"]" * 3001 + b"}",
    "empty objects": b'{"id":[' + b"{},    " * (COUNT * 3 // 2) + b"{}]}",
    "duplicate": b"{" + b"".join(b'"%06x":0,' % (i * 7919 % COUNT) for i in range(COUNT)) + b'"000000":0}',
    "unknown": b"{" + b"".join(b'"%06x":0,' % (i * 7919 % COUNT) for i in range(COUNT)) + b'"id":[]}',
    "long number": b'{"real":' + b"9" * len(ITEMS) + b"}",
}
FIELDS = b"\x0a\0" * COUNT
MESSAGES = {"valid": FIELDS, "truncated": FIELDS + b"\x0a\x05", "mistyped": FIELDS + b"\x08\x01", "not UTF-8": FIELDS + b"\x12\x01\xff"}


def cpu_ms(pid):
    return time.clock_gettime(~pid << 3 | 2) * 1000  # the clock that clock_getcpuclockid returns


def memory_mib(pid, field):
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split(field + ":")[1].split()[0]) >> 10


def compare(pid, route, bodies, send):
    costs = {}
    for _ in range(3):
        for name, body in bodies.items():
            before = cpu_ms(pid)
            answer = send(body)
            costs[name] = min(costs.get(name, float("inf")), round(cpu_ms(pid) - before))
            accepted = answer.status == 200 and answer.headers.get("grpc-status", "0") == "0" and b"grpc-status: 3" not in answer.body
            assert accepted == (name == "valid") and b"memory" not in answer.body, (route, name, answer)
    print(route, "CPU ms:", costs, "peak MiB:", memory_mib(pid, "VmHWM"), flush=True)
    assert max(costs.values()) <= FACTOR * costs["valid"], route


def refusal_cost(cluster):
    service = mock.Server(lambda request: request.reply(*service.response), keep_alive=False)
    auth, outside = cluster.workdir / "auth.conf", cluster.workdir / "outside.conf"
    auth.write_text(f"[webhook pay]\nscheme = stripe\nsecret = {SECRET}\n")
    outside.write_text(f"[load.v1.Api]\nurl = http://127.0.0.1:{service.server_port}\nprotocol = rest\nattempts = 1\n")
    solo = Solo(cluster, local.free_port(), gateway_flags=("--auth-file", auth, "--outside-file", outside))
    solo.deploy(solo.write("load", PROTO, SOURCE))
    assert solo.call("load.v1.Load", "Put", {}).status == 200
    pid, put = solo.gateway.pid, "/load.v1.Load/Put"
    capped = b"__asan_init" not in pathlib.Path(c.absolute(c.GATEWAY)).read_bytes()  # AddressSanitizer keeps what was freed
    idle_mib = memory_mib(pid, "VmHWM")
    if capped:
        resource.prlimit(pid, resource.RLIMIT_DATA, (memory_mib(pid, "VmData") + 2 * CAP_MIB << 20,) * 2)

    def post(path, body, headers):
        return http.request(solo.address, path, "POST", body, headers, 300)

    def deliver(body):
        now = int(time.time())
        signature = hmac.new(SECRET.encode(), b"%d." % now + body, "sha256").hexdigest()
        return post("/hook", body, {**JSON, "stripe-signature": f"t={now},v1={signature}"})

    def fetch(response):
        service.response = response
        return post("/load.v1.Load/Fetch", b"{}", JSON)

    compare(pid, "Connect", TEXTS, lambda body: post(put, body, JSON))
    compare(pid, "REST with gzip", {name: gzip.compress(body, 1) for name, body in TEXTS.items()},
            lambda body: post("/lists/7", body, {**JSON, "content-encoding": "gzip"}))
    compare(pid, "webhook", TEXTS, deliver)
    compare(pid, "protobuf", MESSAGES, lambda body: post(put, body, {"content-type": "application/proto"}))
    compare(pid, "gRPC-Web", MESSAGES,
            lambda body: post(put, len(body).to_bytes(5, "big") + body, {"content-type": "application/grpc-web"}))
    compare(pid, "external", {**{name: (200, body) for name, body in TEXTS.items()}, "error": (400, TEXTS["empty objects"])}, fetch)
    # The limit counts what the allocator has reserved, so resident memory has a tighter bound.
    assert not capped or memory_mib(pid, "VmHWM") - idle_mib < CAP_MIB


if __name__ == "__main__":
    scenario.main(refusal_cost, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
