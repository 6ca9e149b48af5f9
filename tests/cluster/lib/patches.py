"""PATCH routes in TypeScript. The same steps run in `app test` and in a cluster, as part of gateway/private_errors.py."""
import json

from lib import http

PROTO = """import "google/protobuf/field_mask.proto";
message Item {
  option (maroon.table) = {key: "id"};
  message Place { string zip_code = 1; repeated string lines = 2; }
  uint32 id = 1; string title = 2; optional string phone = 3; repeated string tags = 4; Place place = 5; map<string, bool> flags = 6;
  oneof price { uint32 cents = 7; string ask = 8; }
  string line_1 = 9;
}
message Rename { uint32 id = 1; optional string title = 2 [(maroon.max_bytes) = 8]; }
message Masked { google.protobuf.FieldMask update_mask = 1; Item item = 2; }
message Checked { uint32 id = 1; Item item = 2; google.protobuf.FieldMask update_mask = 3; bool validate_only = 4; }
service Store {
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
    ("mask", {"phone": None, "place": {"zipCode": ""}, "tags": []}, {"tags": ["phone", "place.zip_code", "tags"]}),
    ("wrap", {"item": {"phone": None, "title": "a"}}, {"tags": ["phone", "title"]}),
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

CODE = {"src/index.ts": """import { type Item, items, type Masked, type Rename, sleep, store } from "../gen";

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
export const mask = ({ updateMask }: Masked) => ({ tags: updateMask });
export const wrap = mask;
export const merge = ({ item }: Masked) => update(item!);
export const check = ({ item }: { item?: Item }) => update(item!);
// Unlike a null of the client, an `undefined` of the method clears nothing.
export const pass = (patch: Item) => store.update({ phone: undefined, ...patch });
export const hand = (request: Masked) => store.merge(request);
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


def check(solo):
    def send(path, verb, body, status=200, **headers):
        headers["content-type"] = "application/json"
        return http.request(solo.address, path, verb, json.dumps(body).encode(), headers, 300).expect(status).json()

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
