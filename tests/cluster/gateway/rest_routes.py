"""REST routes and webhooks through a node and two gateways, of which one has an auth-file: verbs, headers, CORS, deployments, OpenAPI,
and deliveries that the senders' own npm packages sign."""
import base64
import gzip
import hashlib
import json
import re
import subprocess
import tempfile
import time

from lib import clients, http, local
from lib.cases import SharedCluster
from lib.identities import write_private
from lib.process import wait_until
from lib.reads import is_read
from lib.solo import Solo

PAGE = "https://app.example"
JSON = {"content-type": "application/json"}
IMPORT = 'import "google/api/annotations.proto";\n'
READ = "option idempotency_level = NO_SIDE_EFFECTS;"

SHELF = IMPORT + f"""
message Book {{ option (maroon.table) = {{key: "id"}}; uint64 id = 1; string title = 2 [(maroon.max_bytes) = 64]; uint32 loans = 3; }}
message Key {{ uint64 id = 1; }}
message Edit {{ Book book = 1; bool keep_loans = 2; }}
message Search {{ string path = 1 [(maroon.max_bytes) = 8000]; repeated uint32 years = 2 [(maroon.max_count) = 4]; }}
service Shelf {{
  rpc Get(Key) returns (Book) {{ {READ} option (google.api.http) = {{get: "/books/{{id}}"
    additional_bindings {{get: "/books/{{id}}/title" response_body: "title"}} }}; }}
  rpc Put(Book) returns (Book) {{ option (google.api.http) = {{put: "/books/{{id}}" body: "*"}}; }}
  rpc Change(Edit) returns (Edit) {{ option (google.api.http) = {{patch: "/books/{{book.id}}" body: "book" response_body: "book"}}; }}
  rpc Remove(Key) returns (Key) {{ option (google.api.http) = {{delete: "/books/{{id}}"}}; }}
  rpc Lend(Key) returns (Book) {{ option (maroon.durable) = true; option (google.api.http) = {{post: "/books/{{id}}:lend"}}; }}
  rpc Find(Search) returns (Search) {{ {READ} option (google.api.http) = {{get: "/files/{{path=**}}"
    additional_bindings {{get: "/v1/{{path=shelves/*}}" response_body: "years"}} }}; }}
}}
"""
SHELF_SOURCE = """
enum mrn_code shelf_get(const struct shelf_key *request, struct shelf_book *response) {
    return shelf_book_get(request->id, response) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}
enum mrn_code shelf_put(const struct shelf_book *request, struct shelf_book *response) {
    *response = *request;
    shelf_book_delete(request->id);
    shelf_book_insert(response);
    return MRN_CODE_OK;
}
enum mrn_code shelf_change(const struct shelf_edit *request, struct shelf_edit *response) {
    *response = *request;
    response->book.loans = request->keep_loans ? 99 : 0;
    return MRN_CODE_OK;
}
enum mrn_code shelf_remove(const struct shelf_key *request, struct shelf_key *response) {
    *response = *request;
    shelf_book_delete(request->id);
    return MRN_CODE_OK;
}
enum mrn_code shelf_lend(struct mrn_task *task, const struct shelf_key *request, struct shelf_book *response) {
    mrn_sleep(task, 1000);
    if (!shelf_book_get(request->id, response))
        return MRN_CODE_NOT_FOUND;
    response->loans++;
    shelf_book_save(response);
    return MRN_CODE_OK;
}
enum mrn_code shelf_find(const struct shelf_search *request, struct shelf_search *response) {
    *response = *request;
    return MRN_CODE_OK;
}
"""

HOOKS = IMPORT + f"""
message Seen {{ option (maroon.table) = {{key: "event"}}; string event = 1 [(maroon.max_bytes) = 100]; uint32 deliveries = 2; }}
message Charge {{ string amount = 1 [(maroon.max_bytes) = 32]; State status = 2; string note = 3 [(maroon.max_bytes) = 32]; }}
enum State {{ unknown = 0; succeeded = 1; }}
message Data {{ Charge object = 1; }}
message Event {{ Data data = 1; string ref = 2 [(maroon.max_bytes) = 32]; bool fail = 3; }}
message Raw {{ bytes payload = 1 [(maroon.max_bytes) = 256]; }}
message Receipt {{ Seen seen = 1; Event event = 2; Raw raw = 3; string caller = 4 [(maroon.max_bytes) = 63]; }}
service Hooks {{
  rpc Pay(Event) returns (Receipt) {{ option (maroon.allow) = "webhook:pay"; option (google.api.http) = {{post: "/hooks/pay" body: "*"}}; }}
  rpc Git(Event) returns (Receipt) {{ option (maroon.allow) = "webhook:git"; option (google.api.http) = {{post: "/hooks/git" body: "*"}}; }}
  rpc Mail(Raw) returns (Receipt) {{ option (maroon.allow) = "webhook:mail";
    option (google.api.http) = {{post: "/mail" body: "payload"}}; }}
  rpc Lost(Raw) returns (Receipt) {{ option (maroon.allow) = "webhook:lost"; option (google.api.http) = {{post: "/lost" body: "*"}}; }}
  rpc Forget(Seen) returns (Seen) {{ option (maroon.allow) = "staff"; option (google.api.http) = {{delete: "/events/{{event}}"}}; }}
  rpc Get(Seen) returns (Seen) {{ {READ} option (maroon.allow) = "anyone"; option (google.api.http) = {{get: "/events/{{event}}"}}; }}
}}
"""
HOOKS_SOURCE = """
static void copy(char *to, const char *from) {
    while ((*to++ = *from++))
        ;
}
static enum mrn_code count(struct hooks_receipt *response) {
    copy(response->caller, mrn_caller());
    response->has_seen = true;
    hooks_seen_get(mrn_caller_claim("event"), &response->seen);
    response->seen.deliveries++;
    hooks_seen_save(&response->seen);
    return MRN_CODE_OK;
}
enum mrn_code hooks_pay(const struct hooks_event *request, struct hooks_receipt *response) {
    response->has_event = true;
    response->event = *request;
    return request->fail ? MRN_CODE_UNAVAILABLE : count(response);
}
enum mrn_code hooks_git(const struct hooks_event *request, struct hooks_receipt *response) { return hooks_pay(request, response); }
enum mrn_code hooks_mail(const struct hooks_raw *request, struct hooks_receipt *response) {
    response->has_raw = true;
    response->raw = *request;
    return count(response);
}
enum mrn_code hooks_lost(const struct hooks_raw *request, struct hooks_receipt *response) { return count(response); }
enum mrn_code hooks_forget(const struct hooks_seen *request, struct hooks_seen *response) {
    hooks_seen_delete(request->event);
    return MRN_CODE_OK;
}
enum mrn_code hooks_get(const struct hooks_seen *request, struct hooks_seen *response) {
    hooks_seen_get(request->event, response);
    return MRN_CODE_OK;
}
"""

RIVAL = IMPORT + """
message Key { uint64 key = 1; }
service Rival { rpc Put(Key) returns (Key) { option (google.api.http).put = "/books/{key}"; } }
"""
RIVAL_SOURCE = "enum mrn_code rival_put(const struct rival_key *request, struct rival_key *response) { return MRN_CODE_OK; }"

API_KEY = "mrn_" + "k" * 43
STAFF = {"authorization": f"Bearer {API_KEY}"}
SECRETS = {"stripe": "whsec_" + "s" * 32, "github": "g" * 32, "standard": "whsec_" + base64.b64encode(b"m" * 32).decode()}
AUTH = f"""[key staff]
sha256 = {hashlib.sha256(API_KEY.encode()).hexdigest()}
roles = staff
""" + "".join(f"[webhook {name}]\nscheme = {scheme}\nsecret = {SECRETS[scheme]}\n"
              for name, scheme in (("pay", "stripe"), ("git", "github"), ("mail", "standard")))


def send(address, status, verb, path, body=None, headers=None):
    """Sends JSON unless `headers` are given, and checks the status."""
    body = json.dumps(body) if isinstance(body, dict) else body
    answer = http.request(address, path, verb, body, JSON if headers is None else headers, 300)
    assert answer.status == status, (verb, path[:80], status, answer)
    return answer


def sign(scripts, deliveries):
    """Returns the body and the headers of each delivery, by its name."""
    complete = [{"secret": SECRETS[delivery["scheme"]], "time": int(time.time()), **delivery} for delivery in deliveries.values()]
    done = subprocess.run(["node", scripts / "sign_webhooks.mjs"], input=json.dumps(complete), stdout=subprocess.PIPE, text=True,
                          check=True)
    return {name: (delivery["body"].encode(), {**JSON, **headers})
            for (name, delivery), headers in zip(deliveries.items(), json.loads(done.stdout))}


def make_deliveries(scripts):
    deep = {}
    for _ in range(100):
        deep = {"parent": [deep]}
    charge = {"amount": 2000, "status": "succeeded", "note": None, "outcome": deep, "rate": 1e-7, "big": 10 ** 30}
    paid = json.dumps({"id": "evt_1", "object": "event", "data": {"object": charge}, "owner": "Zoë"}, indent=2, ensure_ascii=False)
    push = json.dumps({"ref": "refs/heads/main", "data": {"object": {"status": "brand_new"}},
                       "commits": [{"id": f"{i:040}", "message": "m" * 1000, "added": []} for i in range(2000)]})
    return sign(scripts, {
        "paid": {"scheme": "stripe", "body": paid},
        "retried": {"scheme": "stripe", "body": paid, "time": int(time.time()) + 60},
        "old": {"scheme": "stripe", "body": paid, "time": int(time.time()) - 600},
        "other secret": {"scheme": "stripe", "body": paid, "secret": "whsec_" + "x" * 32},
        "failing": {"scheme": "stripe", "body": '{"id":"evt_2","fail":true}'},
        "wrong type": {"scheme": "stripe", "body": '{"id":"evt_3","data":5}'},
        "push": {"scheme": "github", "body": push},
        "form": {"scheme": "github", "body": "payload=%7B%7D"},
        "mail": {"scheme": "standard", "body": "to=ann&text=\0é", "id": "msg_1"},
    })


class Routes(SharedCluster):
    @classmethod
    def start(cls, scripts):
        solo = cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=("--http-allowed-origins", PAGE))
        solo.deploy(solo.write("shelf", SHELF, SHELF_SOURCE))
        send(solo.address, 200, "PUT", "/books/7", {"title": "Emma"})
        solo.deploy(solo.write("hooks", HOOKS, HOOKS_SOURCE))
        cls.scripts, cls.plain = scripts, solo.address
        cls.guarded = solo.add_gateway("guarded", "--auth-file", write_private(solo.workdir / "auth.conf", AUTH))

    def test_verbs(self):
        at = self.plain
        book = {"id": "7", "title": "Emma", "loans": 0}
        assert send(at, 200, "PUT", "/books/7", {"title": "Emma"}).json() == book
        assert send(at, 200, "GET", "/books/7", headers={"maroon-read": "latest"}).json() == book
        assert send(at, 200, "GET", "/books/7/title").json() == "Emma"
        assert http.call(at, "shelf.v1.Shelf", "Get", {"id": 7}).json() == book
        changed = send(at, 200, "PATCH", "/books/8?keepLoans=true", {"title": "Kim"}, {"content-type": "application/merge-patch+json"})
        assert changed.json() == {"id": "8", "title": "Kim", "loans": 99}, changed
        assert send(at, 200, "GET", "/v1/shelves/a?years=2&years=1").json() == [2, 1]
        assert send(at, 200, "GET", "/files/a+b/%C3%A9%2F").json()["path"] == "a+b/é%2F"
        assert send(at, 200, "GET", "/files/" + "x/" * 3999 + "yy").json()["path"] == "x/" * 3999 + "yy"
        send(at, 200, "PUT", "/books/9", gzip.compress(b"{}"), {**JSON, "content-encoding": "gzip"})
        send(at, 200, "DELETE", "/books/9")
        assert send(at, 404, "GET", "/books/9", headers={"maroon-read": "latest"}).json()["code"] == "not_found"

    def test_refusals(self):
        at = self.plain
        assert "contradicts" in send(at, 400, "PUT", "/books/7", {"id": 8}).json()["message"]
        assert "nope" in send(at, 400, "GET", "/books/7?nope=1").json()["message"]
        send(at, 400, "PUT", "/books/7", {"title": "x" * 65})
        assert send(at, 405, "POST", "/books/7").headers["allow"] == "GET, HEAD, PUT, DELETE, PATCH"
        for path in ("/books", "/books/7/8", "/" + "x" * 300):
            assert "no such path" in send(at, 404, "GET", path).json()["message"]
        assert "no such path" in send(at, 404, "POST", "/books/7:lned").json()["message"]
        for headers in ({}, {"content-type": "text/plain"}, {"content-type": "text/plain; a=+json"}):
            send(at, 415, "POST", "/books/7:lend", headers=headers)
        framed = send(at, 200, "POST", "/books/7:lend", bytes(5), {"content-type": "application/grpc-web", "authorization": "Bearer x"})
        assert "maroon-tx-id" not in framed.headers, "gRPC never takes a route"
        send(at, 403, "DELETE", "/books/7", headers={**JSON, "origin": "https://other.example"})
        assert "rebinding" in send(at, 403, "GET", "/books/7", headers={"host": "rebound.example"}).json()["message"]
        assert send(at, 200, "GET", "/books/7", headers={"maroon-read": "latest"}).json() == {"id": "7", "title": "Emma", "loans": 0}

    def test_headers(self):
        at = self.plain
        got = wait_until(lambda: is_read(answer := send(at, 200, "GET", "/books/7")) and answer, 60, "a GET is served as a read")
        head = send(at, 200, "HEAD", "/books/7")
        assert not head.body and head.headers["etag"] == got.headers["etag"], (head, got.headers)
        send(at, 304, "GET", "/books/7", headers={"if-none-match": got.headers["etag"]})
        for _ in range(2):
            assert send(at, 200, "POST", "/books/7:lend", headers={**JSON, "idempotency-key": "once"}).json()["loans"] == 1
        send(at, 400, "POST", "/books/8:lend", headers={**JSON, "idempotency-key": "once"})
        location = send(at, 202, "POST", "/books/7:lend", headers={**JSON, "prefer": "respond-async"}).headers["location"]
        result = wait_until(lambda: send(at, 200, "GET", location, headers={"prefer": "wait=10"}).json().get("result"), 300, "it is lent")
        assert result["loans"] == 2, result
        send(at, 200, "GET", "/books/7", headers={"if-none-match": got.headers["etag"], "maroon-read": "latest"})
        allowed = send(at, 204, "OPTIONS", "/books/7", headers={"origin": PAGE, "access-control-request-method": "DELETE"}).headers
        assert allowed["access-control-allow-methods"] == "GET, HEAD, PUT, DELETE, PATCH" and allowed["access-control-allow-origin"] == PAGE
        send(at, 403, "OPTIONS", "/books/7", headers={"origin": "https://other.example", "access-control-request-method": "DELETE"})

    def test_next_version(self):
        """The gateway asks the node before it answers 404 or 405, so the new routes work at once."""
        solo = self.solo
        proto = SHELF.replace('put: "/books/{id}" body: "*"', 'put: "/books/{id}" body: "*" additional_bindings {post: "/books" body: "*"}')
        plan = solo.deploy(solo.write("shelf", proto.replace("/title", "/name"), SHELF_SOURCE))
        send(solo.address, 200, "POST", "/books", {"id": 1})
        send(solo.address, 404, "GET", "/books/7/title")
        for line in (r"  Shelf.Put +\+ POST /books", r"! Shelf.Get +- GET /books/\{id\}/title ", r"  Shelf.Get +\+ GET /books/\{id\}/name"):
            assert re.search("^" + line, plan, re.M), plan
        assert "PUT" not in plan, plan

    def test_webhooks(self):
        at, plain = self.guarded, self.plain
        signed = make_deliveries(self.scripts)

        def deliver(status, path, name, **headers):
            return send(at, status, "POST", path, signed[name][0],
                        {**signed[name][1], **{k.replace("_", "-"): v for k, v in headers.items()}})

        receipt = deliver(200, "/hooks/pay?ref=unsigned&nope", "paid", idempotency_key="k").json()
        assert receipt == {"caller": "webhook:pay", "seen": {"event": "evt_1", "deliveries": 1}, "event": {
            "data": {"object": {"amount": "2000", "status": "succeeded", "note": ""}}, "ref": "", "fail": False}}, receipt
        unsigned = [{"idempotency_key": "k"}, {"idempotency_key": "k" * 256}, {"prefer": "respond-async"},
                    {"authorization": "Bearer wrong"},
                    STAFF, {"connect_timeout_ms": "0"}, {"content_encoding": "gzip"}]
        for count, headers in enumerate(unsigned, 2):  # a replay reaches the method, with the same event id
            receipt = deliver(200, "/hooks/pay", "paid", **headers).json()
            assert receipt["caller"] == "webhook:pay" and receipt["seen"] == {"event": "evt_1", "deliveries": count}, (headers, receipt)
        seen = deliver(200, "/hooks/pay", "retried").json()["seen"]
        assert seen["event"] == "evt_1", seen

        body, headers = signed["paid"]
        for name in ("old", "other secret", "push"):
            deliver(401, "/hooks/pay", name)
        send(at, 401, "POST", "/hooks/pay", body + b" ", headers)
        send(at, 401, "POST", "/hooks/pay", body, {**JSON, **STAFF})
        send(at, 404, "POST", "/hooks.v1.Hooks/Pay", "{}", {**headers, **STAFF})
        assert "maroon-tx-id" not in send(at, 200, "POST", "/hooks.v1.Hooks/Pay", bytes(5),
                                          {"content-type": "application/grpc-web"}).headers
        for address, path, name in ((at, "/lost", "lost"), (plain, "/hooks/pay", "pay")):
            answer = http.request(address, path, "POST", body, headers, 300)
            assert answer.status >= 400 and f"[webhook {name}]" in answer.json()["message"] and "maroon-tx-id" not in answer.headers, answer
        assert send(at, 200, "GET", "/events/evt_1", headers={"maroon-read": "latest"}).json() == seen
        deliver(503, "/hooks/pay", "failing")
        deliver(400, "/hooks/pay", "wrong type")

        assert len(signed["push"][0]) > 2 << 20, "longer than a transaction"
        for count in (1, 2):
            receipt = deliver(200, "/hooks/git", "push", x_github_delivery=str(count)).json()
            assert receipt["seen"] == {"event": hashlib.sha256(signed["push"][0]).hexdigest(), "deliveries": count}, receipt
            assert receipt["event"]["ref"] == "refs/heads/main" and receipt["event"]["data"]["object"]["status"] == "unknown", receipt
        body, headers = signed["form"]
        send(at, 415, "POST", "/hooks/git", body, {**headers, "content-type": "application/x-www-form-urlencoded"})

        body, headers = signed["mail"]
        receipt = send(at, 200, "POST", "/mail", body, {**headers, "content-type": "application/x-www-form-urlencoded"}).json()
        assert base64.b64decode(receipt["raw"]["payload"]) == body and receipt["seen"]["event"] == "msg_1", receipt
        send(at, 401, "POST", "/mail", body, {**headers, "Webhook-Id": "msg_2"})

    def test_access_rules(self):
        at = self.guarded
        send(at, 401, "GET", "/books/7?nope=1")
        send(at, 401, "DELETE", "/events/evt_1")
        send(at, 200, "DELETE", "/events/evt_1", headers=STAFF)
        assert send(at, 200, "GET", "/events/evt_1", headers={"maroon-read": "latest"}).json()["deliveries"] == 0

    def test_documents(self):
        at = self.guarded
        services = send(at, 200, "GET", "/v1/services", headers=STAFF).json()["services"]
        methods = {f"{service['name']}.{method['name']}": method for service in services for method in service["methods"]}
        assert methods["shelf.v1.Shelf.Change"]["routes"] == [
            {"verb": "PATCH", "path": "/books/{book.id}", "body": "book", "responseBody": "book"}]
        assert methods["hooks.v1.Hooks.Pay"]["allow"] == ["webhook:pay"] and "path" not in methods["hooks.v1.Hooks.Pay"]

        document = send(at, 200, "GET", "/v1/openapi.json", headers=STAFF).json()
        paths, schemas = document["paths"], document["components"]["schemas"]
        assert all(name in schemas for name in re.findall(r'"#/components/schemas/([^"]*)"', json.dumps(document)))
        operations = [(path, operation) for path, item in paths.items() for operation in item.values()]
        assert len({operation["operationId"] for _, operation in operations}) == len(operations)
        for path, operation in operations:
            assert re.findall("{(.*?)}", path) == [p["name"] for p in operation["parameters"] if p["in"] == "path"], (path, operation)
        assert set(paths["/books/{id}"]) == {"get", "put", "patch", "delete"} and "/hooks.v1.Hooks/Pay" not in paths
        patch = paths["/books/{id}"]["patch"]
        assert [(p["name"], p["schema"]) for p in patch["parameters"] if p["in"] == "query"] == [("keepLoans", {"type": "boolean"})]
        assert patch["requestBody"]["content"] == patch["responses"]["200"]["content"] == {
            "application/json": {"schema": {"$ref": "#/components/schemas/shelf.v1.Book"}}}
        assert [p["name"] for p in paths["/v1/shelves/{path-2}"]["get"]["parameters"]] == ["path-2", "years"]
        assert document["components"]["securitySchemes"]["bearer"]["scheme"] == \
            "bearer" and "details" in schemas["connect.Error"]["properties"]
        assert paths["/events/{event}"]["delete"]["security"] == patch["security"] == [{"bearer": []}]
        assert paths["/events/{event}"]["get"]["security"] == [{}, {"bearer": []}] and "security" not in paths["/mail"]["post"]

    def test_route_clash(self):
        solo, gateway = self.solo, self.solo.gateway
        done = solo.ctl("app", "deploy", solo.write("rival", RIVAL, RIVAL_SOURCE), "--yes", check=False)
        assert done.returncode and "Shelf.Put of the application shelf has this route" in done.stdout, done
        send(solo.address, 200, "PUT", "/books/1", {})

        # Two deployments at the same time can both pass their plans. The admin API, which checks no plan, has the same effect.
        code = hashlib.blake2b((solo.workdir / "rival/rival.wasm").read_bytes(), digest_size=32).hexdigest()

        def activated():
            for order in ("prepare", "activate"):
                http.request(solo.admin, f"/v1/applications/{order}?code={code}&nonce={time.time_ns()}", "POST", timeout=300)
            return "rival.v1.Rival" in http.request(solo.address, "/v1/services", timeout=300).body.decode()
        wait_until(activated, 300, "rival is active")
        assert "neither is served" in send(solo.address, 404, "PUT", "/books/1", {}).json()["message"]
        send(solo.address, 200, "GET", "/books/1")
        assert "put" not in send(solo.address, 200, "GET", "/v1/openapi.json").json()["paths"]["/books/{id}"]
        wait_until(lambda: all(re.search(f"route_clash.*{name}/Put", gateway.tail(1000)) for name in ("Shelf", "Rival")), 60,
                   "it is logged")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as parent:
        prepared = clients.prepare(parent)  # npm needs the machine's network, which the scenario leaves
        Routes.main(prepared, root=False)
