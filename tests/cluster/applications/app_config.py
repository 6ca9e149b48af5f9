"""An application's configuration on a secured node: commands, roles, watches, deployments, readers, a full state and a restore."""
import json

from lib import feed, http, local, maroonctl, scenario, sse
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

SHOP = "shop.v1.Shop"
PROTO = """import "google/protobuf/duration.proto";
import "google/protobuf/struct.proto";
enum Mode { MODE_UNSPECIFIED = 0; MODE_LIVE = 1; }
message Limits { uint32 items = 1; uint32 cents = 2; }
message Config {
  option (maroon.config) = true;
  optional uint32 fee = 1;
  optional bool is_open = 2;
  optional string banner = 3;
  repeated string admins = 4;
  Limits limits = 5;
  optional Mode mode = 6;
  google.protobuf.Duration grace = 7;
  optional string label = 8 [(maroon.max_bytes) = 16];
  optional bytes salt = 20;
  repeated bytes hashes = 21;
  google.protobuf.Struct extra = 22;
  google.protobuf.Value any = 23;
}
message Blob { option (maroon.table) = {key: "id"}; uint64 id = 1; bytes data = 2; }
message In { uint32 number = 1; }
message Out { int32 fee = 1; uint32 version = 2; }
service Shop {
  rpc Fee(In) returns (Out) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc AwaitFee(In) returns (Out) { option (maroon.durable) = true; }
  rpc Write(In) returns (Out);
  rpc Fill(In) returns (Out);
}
"""
SOURCE = """
enum mrn_code shop_fee(const struct shop_in *in, struct shop_out *out) {
    *out = (struct shop_out){shop_config().has_fee ? (int32_t)shop_config().fee : -1, VERSION};
    return MRN_CODE_OK;
}
enum mrn_code shop_await_fee(struct mrn_task *task, const struct shop_in *in, struct shop_out *out) {
    while (shop_config().fee != in->number)
        mrn_sleep(task, MRN_SECOND / 10);
    return shop_fee(in, out);
}
enum mrn_code shop_write(const struct shop_in *in, struct shop_out *out) {
    __auto_type config = shop_config();
    if (in->number == 2)
        mrn_row_delete(0, &config);
    else
        (in->number ? mrn_row_insert : mrn_row_save)(0, &config);
    return MRN_CODE_OK;
}
enum mrn_code shop_fill(const struct shop_in *in, struct shop_out *out) {
    shop_blob_insert(&(struct shop_blob){.id = shop_blob_count(), .data = {mrn_call_alloc(in->number), in->number}});
    return MRN_CODE_OK;
}
"""
UNSET = {"fee": None, "is_open": None, "banner": None, "admins": [], "limits": None, "mode": None, "grace": None, "label": None,
         "salt": None, "hashes": [], "extra": None, "any": None}


class Shop:
    def __init__(self, cluster):
        self.cluster, self.store = cluster, f"dir:{cluster.workdir / 'store'}"
        (cluster.workdir / "store").mkdir()
        self.solo = Solo(cluster, local.free_port(), "--store-url", self.store, gateway_flags=("--http-import", "on"))
        self.deploy(1, PROTO)

    def deploy(self, version, proto, *flags):
        self.solo.deploy(self.solo.write("shop", proto, f"#define VERSION {version}\n{SOURCE}"), *flags)

    def config(self, verb, *words, check=True):
        return self.solo.ctl("app", "config", verb, "shop", *words, check=check)

    def values(self):
        return json.loads(self.config("show").stdout)

    def fee(self):
        return self.solo.call(SHOP, "Fee", {}).json()["fee"]


def commands(shop):
    assert shop.values() == UNSET and shop.fee() == -1
    shop.config("set", "fee=0", "isOpen=true", "banner=true & 100%=é", 'admins=["ann","bo"]', 'limits={"items":3,"cents":4}',
                "mode=MODE_LIVE", "grace=90s", "label=" + "x" * 16)
    full = {**UNSET, "fee": 0, "is_open": True, "banner": "true & 100%=é", "admins": ["ann", "bo"], "limits": {"items": 3, "cents": 4},
            "mode": "MODE_LIVE", "grace": "90s", "label": "x" * 16}
    assert shop.values() == full and shop.fee() == 0
    for bad, why in (("fee=-1", "fee"), ("fee=null", "fee"), ("fee=", "fee"), ("fee=4294967296", "fee"), ("mode=DEAD", "mode"),
                     ("label=" + "x" * 17, "label"), ("fees=1", 'no field "fees"'), ("singleton=true", "no field"),
                     ("isOpen=true", "twice"), ("banner=" + "x" * 1000, "900 bytes"), ("fee", "FIELD=VALUE")):
        refused = shop.config("set", "is_open=false", bad, check=False)
        assert refused.returncode and why in refused.stderr, refused
    assert shop.values() == full
    shop.config("set", 'admins=["cy"]', 'limits={"items":5}', "banner=" + "y" * 800)
    shop.config("unset", "fee", "mode")
    assert shop.values() == {**full, "admins": ["cy"], "limits": {"items": 5, "cents": 0}, "banner": "y" * 800, "fee": None, "mode": None}
    assert shop.fee() == -1 and "no application" in shop.solo.ctl("app", "config", "show", "other", check=False).stderr


def monitors_see_no_keys(shop):
    """A refused deployment names the rows that are in its way."""
    for _ in range(2):
        shop.solo.call(SHOP, "Fill", {"number": 1})
    unique = PROTO.replace('{key: "id"};', '{key: "id" index {name: "by_kind" fields: "kind" unique: true}}; uint32 kind = 3;')
    project = shop.solo.write("shop", unique, f"#define VERSION 1\n{SOURCE}")
    assert "id 0 and id 1" in shop.solo.ctl("app", "deploy", project, "--yes", check=False).stderr
    for role in ("read", "data", "operate", "deploy"):
        shop.cluster.identities.issue(f"only-{role}", role)
        outcomes = http.request(shop.solo.admin, "/v1/applications", tls=shop.cluster.identities.client(f"only-{role}")).json()["orders"]
        assert ("id 0 and id 1" in str(outcomes)) == (role != "read"), (role, outcomes)


def values_as_in_import(shop):
    for bad, why in (("salt=deadbeef", "--bytes"), ('hashes=["deadbeef"]', "--bytes"), ('extra={"id":9007199254740993}', "round")):
        refused = shop.config("set", bad, check=False)
        assert refused.returncode and why in refused.stderr, refused
    for words, expected in ((("salt=12345678", 'hashes=["deadbeef"]', "--bytes", "hex"), {"salt": "EjRWeA==", "hashes": ["3q2+7w=="]}),
                            (("salt=AQ==", "mode=live", "is_open=no"), {"salt": "AQ==", "mode": "MODE_LIVE", "is_open": False}),
                            (("salt=", "label=", 'banner="a"', "any=text"), {"salt": "", "label": "", "banner": '"a"', "any": "text"}),
                            (('grace="5s"', "label=12345678", "any=[1]"), {"grace": "5s", "label": "12345678", "any": [1]}),
                            (('extra={"id":9007199254740991}',), {"extra": {"id": 9007199254740991}})):
        shop.config("set", *words)
        assert expected.items() <= (values := shop.values()).items(), (words, values)

    exact = {"list": [0.1, 0.1 + 0.2, -1 / 3, 2.0 ** 60, 1.7976931348623157e308, 5e-324, True], "a 1.50": "\0 1.50"}
    shop.config("set", f"extra={json.dumps(exact)}")
    assert json.loads(shown := shop.config("show").stdout)["extra"] == exact and " 0.1,\n" in shown, shown


def only_deployers_write(shop):
    identities, path = shop.cluster.identities, "/v1/applications/config?name=shop"
    for name, roles in (("clerk", "data,operate"), ("ci", "deploy")):
        identities.issue(name, roles)

    def post(name):
        return http.request(shop.solo.admin, path + "&nonce=7&values=%7B%22fee%22:21%7D", "POST", tls=identities.client(name)).status

    assert (post("clerk"), post("ci")) == (403, 202)
    wait_until(lambda: shop.fee() == 21, 60, "the fee has changed")
    records = map(json.loads, (shop.solo.workdir / "data/audit.log").read_text().splitlines())
    assert any((one["event"], one.get("name")) == ("start", "ci") and one["arguments"]["values"] == '{"fee":21}' for one in records)
    shop.config("set", 'extra={"mail": [{"apiKey": "hunter2-a"}]}', "banner=https://ann:hunter2-b@shop.example/")
    assert "hunter2" not in (shop.solo.workdir / "data/audit.log").read_text() + shop.solo.node.tail(1000)
    shop.config("set", "fee=22")
    assert post("ci") == 202  # a late retry
    shop.config("set", "is_open=true")
    for number in range(3):
        assert shop.solo.call(SHOP, "Write", {"number": number}).json()["code"] == "internal"
    assert shop.fee() == 22
    (shop.solo.workdir / "config.csv").write_text("singleton,fee\nfalse,1\n")
    imported = maroonctl.run("import", "shop.Config", "config.csv", "--replace", "--reset-missing", "--gateway", shop.solo.address,
                             status=1, cwd=shop.solo.workdir)
    assert "cannot be imported" in imported.stderr, imported


def watches_and_readers(shop):
    reader = Reader(shop.cluster, shop.solo)
    reader.wait_current()
    cursor = json.loads(feed.fetch(reader, "after=snapshot")[-1])["cursor"]
    with sse.Stream(f"http://{shop.solo.address}/{SHOP}/Fee", {}) as stream:
        assert stream.next()["fee"] == 22
        shop.config("set", "fee=31")
        assert stream.next()["fee"] == 31
    reader.wait_current()
    assert "131" in shop.solo.ctl("sql", "--reader", reader.address, "select fee + 100 from shop_config").stdout
    assert any(b'"fee":31' in line for line in feed.fetch(reader, f"after={cursor}"))
    reader.process.kill()


def deployments(shop):
    waiting = shop.solo.call(SHOP, "AwaitFee", {"number": 40}, {"Prefer": "respond-async"})
    assert waiting.status == 202, waiting
    before = shop.values()
    proto = PROTO.replace("message Config {", 'message Settings { option (maroon.table) = {was: "Config"}; optional uint64 tax = 9;')
    shop.deploy(2, proto.replace("uint32 fee", "uint64 fee").replace("= 16]", "= 4]"), "--allow", "waiting-calls")
    assert "label" in shop.config("set", "fee=40", check=False).stderr  # the stored label is too wide now
    shop.config("set", "fee=40", "tax=7", "label=abcd")
    result = wait_until(lambda: http.request(shop.solo.address, waiting.headers["location"]).json().get("result"), 60, "the call has ended")
    assert result == {"fee": 40, "version": 1}, result
    assert shop.values() == {**before, "fee": "40", "tax": "7", "label": "abcd"}


def restore(shop):
    solo, before = shop.solo, shop.values()
    solo.ctl("dump", "now")
    shop.config("set", "fee=50")
    solo.restore(shop.store)
    assert shop.fee() == 40 and shop.values() == before
    shop.config("set", "fee=51")
    solo.restart()
    assert shop.fee() == 51


def full_state(shop):
    shop.solo.ctl("set", "state-bytes", "16M")
    for size in (1 << 19, 1 << 14, 500):
        while (answer := shop.solo.call(SHOP, "Fill", {"number": size})).status == 200:
            pass
        assert answer.json()["code"] == "resource_exhausted", answer
    shop.config("set", "fee=60", f'admins=["{"z" * 800}"]')
    assert shop.fee() == 60


def build_errors(shop):
    config = "message N {} service S { rpc R(N) returns (N); } message C { option (maroon.config) = true; "
    for proto, why in ((config + "uint32 fee = 1; }", "declare it `optional`"),
                       (config + "oneof o { N n = 1; } }", "outside any oneof"),
                       (config + "} message D { option (maroon.config) = true; }", "only one message"),
                       (config + 'option (maroon.table) = {key: "a"}; }', "may only have `was`"),
                       (config.replace("returns (N)", "returns (C)") + "}", "cannot be a request, a response")):
        built = shop.solo.ctl("app", "build", shop.solo.write("bad", proto, ""), check=False)
        assert built.returncode and why in built.stdout + built.stderr, built


def run(cluster):
    shop = Shop(cluster)
    for step in (commands, values_as_in_import, monitors_see_no_keys, only_deployers_write, watches_and_readers, deployments,
                 restore, full_state, build_errors):
        print(step.__name__, flush=True)
        step(shop)


if __name__ == "__main__":
    scenario.application(run, programs=(READER,), root=False)
