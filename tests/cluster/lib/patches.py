"""PATCH routes in TypeScript. The same steps run in `app test` and in a cluster, as part of gateway/private_errors.py."""
import itertools
import json
import urllib.parse

from lib import http, mock

PROTO = """import "google/protobuf/field_mask.proto";
option (maroon.strict) = true;
message Item {
  option (maroon.table) = {key: "id"};
  message Place { string zip_code = 1; repeated string lines = 2; optional string phone = 3; }
  uint32 id = 1; string title = 2; optional string phone = 3; repeated string tags = 4; Place place = 5; map<string, bool> flags = 6;
  oneof price { uint32 cents = 7; string ask = 8; }
  string line_1 = 9; uint32 stock = 10;
}
message Rename { uint32 id = 1; optional string title = 2 [(maroon.max_bytes) = 8]; }
message Masked { google.protobuf.FieldMask update_mask = 1; Item item = 2; }
message Checked { uint32 id = 1; Item item = 2; google.protobuf.FieldMask update_mask = 3; bool validate_only = 4; }
message Flow { Item item = 1; google.protobuf.FieldMask update_mask = 2; string source = 3; string edit = 4; string to = 5; }
message Nested { Item item = 1; }
service Partner {
  option (maroon.external) = true;
  rpc Edit(Item) returns (Nested) { option (google.api.http) = {patch: "/edit/{id}" body: "*"}; }
  rpc EditMasked(Masked) returns (Nested) { option (google.api.http) = {patch: "/edit/{item.id}" body: "item"}; }
}
service Store {
  rpc Forward(Flow) returns (Item) {
    ANYONE option (maroon.durable) = true;
    option (google.api.http) = {patch: "/forward/{item.id}" body: "item" additional_bindings {patch: "/forward" body: "item"}};
  }
  rpc Apply(Flow) returns (Item) { option (maroon.internal) = true; }
  rpc Finish(Flow) returns (Item) { option (maroon.internal) = true; option (maroon.durable) = true; }
  rpc Nest(Nested) returns (Item) { ANYONE }
  rpc Update(Item) returns (Item) { ANYONE option (google.api.http) = {patch: "/update/{id}" body: "*"}; }
  rpc Retitle(Rename) returns (Item) {
    ANYONE option (maroon.durable) = true; option (google.api.http) = {patch: "/retitle/{id}" body: "*"};
  }
  rpc Mask(Masked) returns (Item) { ANYONE option (google.api.http) = {patch: "/mask/{item.id}" body: "item"}; }
  rpc Merge(Masked) returns (Item) { ANYONE option (google.api.http) = {patch: "/merge/{item.id}" body: "*"}; }
  rpc Wrap(Masked) returns (Item) { ANYONE option (google.api.http) = {patch: "/wrap/{item.id}" body: "*"}; }
  rpc Check(Checked) returns (Item) {
    ANYONE option (google.api.http) = {patch: "/check/{id}" body: "*" additional_bindings {patch: "/check/{id}/item" body: "item"}};
  }
  rpc Pass(Item) returns (Item) { ANYONE option (maroon.durable) = true; option (google.api.http) = {patch: "/pass/{id}" body: "*"}; }
  rpc Hand(Masked) returns (Item) {
    ANYONE option (maroon.durable) = true; option (google.api.http) = {patch: "/hand/{item.id}" body: "item"};
  }
}
"""

FULL = {"title": "Tea", "phone": "555", "tags": ["green"], "place": {"zipCode": "1", "lines": ["a"]}}
STEPS = [  # the method, the body, and fields of the response
    ("update", FULL, FULL),
    ("update", {}, FULL),
    ("update", {"phone": None}, {**FULL, "phone": None}),
    ("update", {"place": {"zipCode": "2"}}, {"place": {"zipCode": "2", "lines": ["a"]}}),
    ("retitle", {}, {"title": "Tea"}),
    ("retitle", {"title": None}, {"title": "", "tags": ["green"]}),
    ("update", {"tags": [], "place": None}, {"tags": [], "place": None}),
    ("update", {"title": "Sale"}, {"tags": ["sale"]}),
    ("update", {"tags": None}, {"title": "Sale", "tags": []}),
    ("mask", {"phone": None, "tags": [], "place": {"zipCode": ""}}, {"tags": ["phone", "tags", "place.zip_code"]}),
    ("wrap", {"item": {"title": "a", "phone": None}}, {"tags": ["title", "phone"]}),
    ("inspect", {"phone": None, "title": ""}, {"tags": ["id", "phone", "title"]}),
]
FORWARDED_STEPS = [  # for the methods that pass their request on
    (FULL, FULL),
    ({}, FULL),
    ({"place": {}}, FULL),
    ({"title": "", "phone": None}, {**FULL, "title": "", "phone": None}),
]
STEPS += [(method, body, wanted) for method in ("pass", "hand", "send") for body, wanted in FORWARDED_STEPS]
STALE = {"title": "Old", "phone": "0", "tags": ["old"], "place": {"zipCode": "0", "lines": ["old"]}, "ask": "old"}
MASKED_STEPS = [  # the client's mask, its item, and fields of the response
    ("*", {**FULL, "cents": 5}, {**FULL, "cents": 5}),
    ("title", {"title": "Tea"}, {**FULL, "cents": 5}),
    ("title", STALE, {**FULL, "title": "Old", "cents": 5, "ask": None}),
    ("ask,place.zipCode", STALE, {"phone": "555", "place": {"zipCode": "0", "lines": ["a"]}, "cents": None, "ask": "old"}),
    ("phone,tags,place.zipCode", {}, {"title": "Old", "phone": None, "tags": [], "place": {"zipCode": "", "lines": ["a"]}}),
    ("place", {"place": {}}, {"place": {"zipCode": "", "lines": []}, "ask": "old"}),
    ("line1", {"line1": "a"}, {"line1": "a", "title": "Old"}),
    ("", {"line1": "b"}, {"line1": "b", "title": "Old"}),
    ("*", {}, {"title": "", "place": None, "ask": None}),
]
STEPS += [("merge", {"updateMask": mask, "item": item}, wanted) for mask, item, wanted in MASKED_STEPS]
STEPS += [("check", {"updateMask": "title", "item": STALE}, {"title": "Old", "phone": None})]

# A patch from each source, after each edit, must have the same effect at each destination.
ROW = {"id": 7, "title": "Tea", "phone": "555", "tags": ["green"], "place": {"zipCode": "1", "lines": ["a"], "phone": "6"},
       "cents": 5, "line1": "a", "stock": 3}
SENT = {"title": "New", "tags": [], "place": {"zipCode": "2", "phone": None}, "cents": None}
MASK = "title,tags,place.zipCode,place.phone,cents"
UNMASKED = {**SENT, "id": 7, "phone": "0", "line1": "old", "stock": 9}
SOURCES = {  # the fields that each gives
    "route": SENT, "mask": SENT, "connect": SENT, "empty": {}, "emptyPlace": {"place": {}},
    "literal": {"title": "New", "place": {"zipCode": "2"}},
}
EDITS = {
    "none": dict, "clone": dict, "spread": dict, "undefined": dict,
    "set": lambda given: {**given, "stock": 0},
    "delete": lambda given: {name: value for name, value in given.items() if name != "title"},
}
FOR_PATCHES_ONLY = ["callee", "nested", "durable", "external", "externalMasked"]  # they take a literal as a whole message
DESTINATIONS = ["route", "maskedRoute", "compensation", *FOR_PATCHES_ONLY]

CODE = {"src/index.ts": """import { type Flow, type Item, items, type Masked, partner, type Rename, sleep, store } from "../gen";

export function update(request: Item) {
  const row = items.getOrDefault(request.id);
  const patch = structuredClone(request);
  if (patch.title === "Sale") patch.tags = [...patch.tags, "sale"];
  if (patch.place) patch.place = { ...row.place, ...patch.place };
  return items.save({ ...row, ...patch });
}
export async function retitle(patch: Rename) {
  await sleep(1);
  return items.save({ ...items.getOrDefault(patch.id), ...patch });
}
export function mask({ updateMask, item }: Masked) {
  console.log(item); // even an ambiguous patch can be logged
  return { tags: updateMask };
}
export const wrap = mask;
export const merge = ({ item }: Masked) => update(item!);
export const check = ({ item }: { item?: Item }) => update(item!);
// Unlike a null of the client, an `undefined` of the method clears nothing.
export const pass = (patch: Item) => store.update({ phone: undefined, ...patch });
export const hand = (request: Masked) => store.merge(request);

export const apply = check;
export const nest = check;
export const finish = (flow: Flow) => store.apply(flow);
export async function forward(received: Flow): Promise<Item> {
  const flow = received.edit === "clone" ? structuredClone(received) : { ...received };
  if (flow.source === "literal") flow.item = { id: 7, title: "New", place: { zipCode: "2" } } as Item;
  if (flow.edit === "spread") flow.item = { ...flow.item! };
  const item: Partial<Item> = flow.item!;
  if (flow.edit === "set") item.stock = 0;
  if (flow.edit === "delete") delete item.title;
  if (flow.edit === "undefined") item.phone = undefined;

  if (flow.to === "route") await store.update(item);
  if (flow.to === "maskedRoute") await store.merge(flow);
  if (flow.to === "callee") await store.apply(flow);
  if (flow.to === "nested") await store.nest({ item });
  if (flow.to === "durable") return store.finish.continueWith(flow);
  if (flow.to === "external") await partner.edit(item);
  if (flow.to === "externalMasked") await partner.editMasked(flow);
  if (flow.to === "compensation") store.update.onFailure(item);
  await sleep(1);
  throw new Failure(Code.Aborted, "forwarded");
}
""", "src/actions.ts": """export const inspect = (patch: object) => ({ tags: Object.keys(patch).sort() });
export const send = (patch: object, { app }: RouteContext) => app.store.update(patch);
""", "test/risk.test.ts": """
test("patches", async (t) => {
  const { store, front } = await start(t);
  const masked = (method: typeof store.merge) => ({ item, updateMask }: { item?: object; updateMask?: string }) =>
    method({ item, updateMask: updateMask!.split(",").filter(Boolean) });
  const wrapped = { mask: (item: object) => store.mask({ item }), hand: (item: object) => store.hand({ item }) };
  const methods = { ...store, ...front, ...wrapped, merge: masked(store.merge), check: masked(store.check) };
  const steps: [keyof typeof methods, object, object][] = STEPS;
  for (const [method, body, wanted] of steps) {
    const response = await methods[method](Object.assign(body, { id: 0 }) as object);
    for (const [name, value] of Object.entries(wanted)) assert.deepEqual(Reflect.get(response, name), value);
  }
});
""".replace("STEPS", json.dumps(STEPS).replace("null", "undefined"))}


def add_code(project):
    for name, text in CODE.items():
        (project / name).write_text((project / name).read_text() + text)


class Partner(mock.Server):
    """Keeps the mask and the body of the last request."""

    def respond(self, request):
        self.mask = urllib.parse.parse_qs(urllib.parse.urlsplit(request.path).query).get("updateMask", [""])[0]
        self.body = request.json()
        request.reply(200, {})


def merged(row, given):
    row = {**row, **{name: merged(row[name], value) if isinstance(value, dict) else value for name, value in given.items()}}
    return {name: value for name, value in row.items() if value is not None}


def paths_of(given):
    return {f"{name}.{inner}" if inner else name for name, value in given.items()
            for inner in (value if isinstance(value, dict) else [None])}


def check_forwarding(send, partner):
    for (source, fields), (edit, edited), to in itertools.product(SOURCES.items(), EDITS.items(), DESTINATIONS):
        if source == "literal" and to in FOR_PATCHES_ONLY:
            continue
        case, given, status = {"source": source, "edit": edit, "to": to}, edited(fields), 200 if to == "durable" else 409
        row = send("/risk.v1.Store/Nest", "POST", {"item": ROW})
        path = f"/forward/7?{urllib.parse.urlencode(case)}"
        if source == "connect":
            send("/risk.v1.Store/Forward", "POST", {**case, "item": UNMASKED, "updateMask": MASK}, status)
        elif source == "mask":
            send(f"{path}&updateMask={MASK}", "PATCH", UNMASKED, status)
        else:
            send(path, "PATCH", {} if source == "literal" else fields, status)

        if to == "external":
            assert partner.body == given, (case, partner.body)
        elif to == "externalMasked":
            assert partner.body == {**given, "id": 7}, (case, partner.body)
            assert set(partner.mask.split(",")) - {""} == paths_of(given), (case, partner.mask)
        else:
            stored = send("/update/7", "PATCH", {})
            assert stored == merged(row, given), (case, stored)

    for to in "route", "callee", "nested", "durable", "external":
        assert "is not a field of Item" in send(f"/forward/7?to={to}&updateMask=titel", "PATCH", {}, 400)["message"]


def check_without_mask(send):
    """Over Connect, an omitted field and a zero look the same."""
    row = send("/risk.v1.Store/Nest", "POST", {"item": ROW})
    patch = {"id": 7, "title": "New"}
    assert "keep or clear tags; use the PATCH route" in send("/risk.v1.Store/Update", "POST", patch, 400)["message"]
    assert "keep or clear item.tags; send update_mask" in send("/risk.v1.Store/Merge", "POST", {"item": patch}, 400)["message"]
    for to in "route", "maskedRoute", "callee", "nested", "durable", "external":
        send("/risk.v1.Store/Forward", "POST", {"item": patch, "to": to}, 400)
    assert send("/update/7", "PATCH", {}) == row

    assert send("/risk.v1.Store/Retitle", "POST", patch) == {**row, **patch}
    whole = {**ROW, "flags": {"a": True}}
    assert send("/risk.v1.Store/Check", "POST", {"item": whole}) == whole


def check(solo, partner):
    def send(path, verb, body, status=200, **headers):
        headers["content-type"] = "application/json"
        return http.request(solo.address, path, verb, json.dumps(body).encode(), headers, 300).expect(status).json()

    check_forwarding(send, partner)
    check_without_mask(send)

    for method, body, wanted in STEPS:
        response = send(f"/{method}/0", "PATCH", body)
        assert {name: response.get(name) for name in wanted} == wanted, (method, body, response)

    for mask, item, wanted in MASKED_STEPS:
        response = send("/risk.v1.Store/Merge", "POST", {"updateMask": mask, "item": item})
        assert {name: response.get(name) for name in wanted} == wanted, (mask, item, response)

    assert send("/check/0/item?updateMask=title", "PATCH", {"title": "New"})["title"] == "New"
    for path in "titel", "flags.a", "place.lines.a", "item.title", "maroonGiven":
        assert "is not a field of Item" in send(f"/hand/0?updateMask={path}", "PATCH", {}, 400)["message"]

    key = {"idempotency-key": "zero"}
    first = send("/update/0", "PATCH", {"title": "a", "tags": []}, **key)
    assert send("/update/0", "PATCH", {"tags": [], "title": "a"}, **key) == first
    assert send("/update/0", "PATCH", {"title": "a"}, 400, **key)["code"] == "failed_precondition"

    error = send("/retitle/0", "PATCH", {"title": "much too long"}, 400)
    assert error["message"].startswith("risk.v1.Rename.title has 13 bytes"), error

    # Over Connect, the request has the bytes that a gateway of 0.3.0 makes of the PATCH request.
    key = {"idempotency-key": "patch"}
    first = send("/risk.v1.Store/Mask", "POST", {"item": {"id": 1, "title": "a"}}, **key)
    assert first["tags"] == [] and send("/mask/1", "PATCH", {"title": "a"}, **key) == first
