"""A C application with every kind of ordinary data, through a node and a gateway: JSON and protobuf agree with protoc, values of 1 MiB
survive a restart, and OpenAPI describes it all."""
import base64
import json
import math
import shutil
import subprocess

from lib import cluster as c
from lib import http, local
from lib.cases import SharedCluster
from lib.solo import Solo

CATALOG, ECHO = "market.CatalogService", "market.EchoService"
MIB = 1 << 20
URL = "type.googleapis.com/"
NO_MAPS = {"by" + key: {} for key in "Bool Int32 Sint32 Sfixed32 Uint32 Fixed32 Int64 Sint64 Sfixed64 Uint64 Fixed64 String".split()}
EMPTY = {"id": 1, "description": "", "picture": "", "weight": 0, "rating": 0, "samples": [], "attachments": [], "history": [],
         "variants": [], "sku": ""}

# The same fields of a Product in JSON and in protobuf's text format.
CASES = [
    ({}, ""),
    ({"description": "\0a\0 é😀", "picture": "AP8A", "attachments": ["", "AQ=="], "note": "", "sku": "12345678"},
     r'description: "\0a\0 é😀" picture: "\0\377\0" attachments: ["", "\1"] note: "" sku: "12345678"'),
    ({"weight": "NaN", "rating": "-Infinity", "samples": ["Infinity", -0.0, 5e-324, 1.7976931348623157e308, 0.1]},
     "weight: nan rating: -inf samples: [inf, -0.0, 5e-324, 1.7976931348623157e308, 0.1]"),
    ({"weight": -0.0, "rating": 0.1, "factor": 0}, "weight: -0.0 rating: 0.1 factor: 0"),
    ({"formula": ""}, 'formula: ""'),
    ({"fixed": {"currencyCode": "EUR", "units": "-9223372036854775808"}}, 'fixed {currency_code: "EUR" units: -9223372036854775808}'),
    ({"history": ["LISTED", "STATE_UNSPECIFIED", 9], "variants": [{"name": "", "tags": []}, {"name": "b", "tags": ["", "x"]}]},
     'history: [LISTED, STATE_UNSPECIFIED, 9] variants {} variants {name: "b" tags: ["", "x"]}'),
    ({"category": {"name": "a", "parent": {"name": "", "parent": {"name": "c", "children": []}, "children": []},
                   "children": [{"name": "d", "children": [{"name": "", "children": []}]}]}},
     'category {name: "a" parent {parent {name: "c"}} children {name: "d" children {}}}'),
    ({"maps": {"byBool": {"true": "t", "false": ""}, "byInt32": {"1": "NaN", "-2147483648": 1.5}, "bySint32": {"-1": 0.5, "0": 0},
               "bySfixed32": {"-3": True}, "byUint32": {"4294967295": "AA=="}, "byFixed32": {"7": "LISTED"},
               "byInt64": {"-1": {"currencyCode": "", "units": "0"}}, "bySint64": {"-9223372036854775808": "-1"}, "bySfixed64": {"-5": {}},
               "byUint64": {"18446744073709551615": "1"}, "byFixed64": {"0": "zero"},
               "byString": {"": NO_MAPS, "\0": NO_MAPS, "\x010": NO_MAPS, "\\u0000": NO_MAPS, "a\0": {**NO_MAPS, "byBool": {"true": ""}}}}},
     r"""maps {by_bool {key: true value: "t"} by_bool {} by_int32 {key: 1 value: nan} by_int32 {key: -2147483648 value: 1.5}
         by_sint32 {key: -1 value: 0.5} by_sint32 {} by_sfixed32 {key: -3 value: true} by_uint32 {key: 4294967295 value: "\0"}
         by_fixed32 {key: 7 value: LISTED} by_int64 {key: -1 value {}} by_sint64 {key: -9223372036854775808 value: -1}
         by_sfixed64 {key: -5 value {}} by_uint64 {key: 18446744073709551615 value: 1} by_fixed64 {value: "zero"} by_string {value {}}
         by_string {key: "\0" value {}} by_string {key: "\0010" value {}} by_string {key: "\\u0000" value {}}
         by_string {key: "a\0" value {by_bool {key: true}}}}"""),
    ({"known": {"time": "1969-12-31T23:59:59.500Z", "duration": "-1.000000001s", "object": {"a": [1, None, {"b": False}], "": "\0"},
                "value": None, "list": [[], {}, 2.5], "mask": "id,maps.byBool", "nothing": {}, "flag": False, "small": -1,
                "smallUnsigned": 0, "large": "-2", "largeUnsigned": "3", "ratio": 0.25, "real": "Infinity", "text": "", "data": "AQ==",
                "details": [{"@type": URL + "common.type.Coupon", "code": "c", "values": [{"currencyCode": "USD", "units": "5"}]},
                            {"@type": URL + "google.protobuf.Duration", "value": "2s"}]}},
     r"""known {time {seconds: -1 nanos: 500000000} duration {seconds: -1 nanos: -1}
         object {fields {key: "a" value {list_value {values {number_value: 1} values {null_value: NULL_VALUE}
                 values {struct_value {fields {key: "b" value {bool_value: false}}}}}}} fields {value {string_value: "\0"}}}
         value {null_value: NULL_VALUE} list {values {list_value {}} values {struct_value {}} values {number_value: 2.5}}
         mask {paths: ["id", "maps.by_bool"]} nothing {} flag {} small {value: -1} small_unsigned {} large {value: -2}
         large_unsigned {value: 3} ratio {value: 0.25} real {value: inf} text {} data {value: "\1"}
         details {[type.googleapis.com/common.type.Coupon] {code: "c" values {currency_code: "USD" units: 5}}}
         details {[type.googleapis.com/google.protobuf.Duration] {seconds: 2}}}"""),
]


def protoc(folder, action, data):
    return subprocess.run(["protoc", f"-I{c.ROOT / 'include'}", "-I.", f"--{action}=market.Product", "market.proto"], cwd=folder,
                          input=data, stdout=subprocess.PIPE, check=True).stdout


def ok(answer):
    assert answer.status == 200, answer
    return answer


def post_proto(solo, service, method, body):
    return http.request(solo.address, f"/{service}/{method}", "POST", body, {"content-type": "application/proto"}, 300)


def nested(depth):
    return {"name": "", "children": [], **({"parent": nested(depth - 1)} if depth > 1 else {})}


def write_market(solo):
    solo.ctl("app", "new", "market")
    return shutil.copytree(c.ROOT / "tests/cluster/apps/market", solo.workdir / "market", dirs_exist_ok=True)


class Data(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port())
        cls.folder = write_market(cls.solo)
        cls.solo.deploy(cls.folder)

    def test_round_trips(self):
        solo, folder = self.solo, self.folder
        for fields, text in CASES:
            product, encoded = {**EMPTY, **fields}, protoc(folder, "encode", f"id: 1 {text}".encode())
            expected = protoc(folder, "decode", encoded)
            assert ok(solo.call(ECHO, "Echo", product)).json() == product, product
            ok(solo.call(CATALOG, "PutProduct", product))
            stored = protoc(folder, "decode", ok(post_proto(solo, CATALOG, "GetProduct", b"\x08\x01")).body)
            assert stored == expected, (stored.decode(), expected.decode())
            ok(post_proto(solo, CATALOG, "PutProduct", encoded))
            stored = ok(solo.call(CATALOG, "GetProduct", {"id": 1})).json()
            assert stored == product, (stored, product)
        for value in (None, 1.5, "text", [{"a": []}]):
            assert ok(solo.call(ECHO, "EchoValue", value)).json() == value

    def test_refusals(self):
        solo = self.solo
        deepest = {**EMPTY, "category": nested(31)}
        ok(solo.call(CATALOG, "PutProduct", deepest))
        assert ok(solo.call(CATALOG, "GetProduct", {"id": 1})).json() == deepest
        for fields, reason in (({"category": nested(32)}, "nested too deep"), ({"formula": "", "factor": 1}, "oneof"),
                               ({"sku": "123456789"}, "sku"), ({"sku": "a\0"}, "sku"), ({"maps": {"byInt32": {"1\0": 1}}}, "whole numbers"),
                               ({"known": {"details": [{"@type": URL + "other.Type"}]}}, "declares or imports")):
            answer = solo.call(ECHO, "Echo", fields)
            assert answer.status == 400 and reason in answer.json()["message"], (fields, answer)

    def test_helpers(self):
        solo = self.solo
        ok(solo.call(CATALOG, "PutProduct",
                     {"id": 1, "weight": 2.675, "variants": [{"name": "s", "tags": ["red", "new"]}, {"tags": ["red"]}]}))
        summary = ok(solo.call(CATALOG, "Summarize", {})).json()
        assert summary["tags"] == {"new": 1, "red": 2} and summary["lines"] == ["1/s: 2.67 kg", "1/: 2.67 kg"], summary
        for x, y, rounded in ((2.5, 1.0, 3), (-7.5, 2.0, -8), (0.49999999999999994, 0.1, 0), (1e308, 5e-324, 1e308), (3.0, -1e300, 3)):
            results = ok(solo.call("market.MathService", "Calculate", {"x": x, "y": y})).json()
            assert results["values"] == {"sqrt": math.sqrt(abs(x)), "floor": math.floor(x), "ceil": math.ceil(x), "rint": round(x),
                                         "round": rounded, "fraction": math.modf(x)[0], "fmod": math.fmod(x, y), "fmin": min(x, y),
                                         "fmax": max(x, y)}, (x, y, results)
            assert results["text"] == f"{x:f} 7 {x:.17g} {y:10.2e}", results

    def test_large_values(self):
        solo = self.solo
        size = MIB - 200  # the whole transaction may take 1 MiB
        products = [{**EMPTY, "id": 2, "description": "\0é\n".ljust(size - 1, "x")},
                    {**EMPTY, "id": 3, "picture": base64.b64encode(bytes(range(256)) * (size // 256)).decode()},
                    {**EMPTY, "id": 4, "samples": [i / 4 for i in range(size // 8)]},
                    {**EMPTY, "id": 5, "maps": {**NO_MAPS, "byFixed64": {str(i * 7919 % 20011): "v" for i in range(20000)}}}]
        for product in products:
            ok(solo.call(CATALOG, "PutProduct", product))
        assert solo.call(CATALOG, "PutProduct", {"id": 6, "description": "x" * MIB}).status == 413
        solo.restart()
        for product in products:
            assert ok(solo.call(CATALOG, "GetProduct", {"id": product["id"]})).json() == product, product["id"]
        measured = ok(solo.call(CATALOG, "Measure", {"id": 2})).json()
        assert measured["descriptionBytes"] == str(3 * size) and measured["lines"] == ["kept"], measured

    def test_openapi(self):
        solo = self.solo
        document = ok(http.request(solo.address, "/v1/openapi.json", timeout=300)).json()
        schemas = document["components"]["schemas"]
        product, maps, known = (schemas[f"market.{name}"]["properties"] for name in ("Product", "Maps", "Known"))
        assert product["description"] == {"type": "string"} and product["sku"]["x-max-bytes"] == 8, product
        assert product["samples"] == {"type": "array", "items": {"type": "number", "format": "double"}}, product
        assert schemas["market.Product"]["dependentSchemas"] == {"fixed": {"properties": {"formula": False, "factor": False}},
                                                                 "formula": {"properties": {"factor": False}}}
        assert maps["byString"] == {"type": "object", "additionalProperties": {"$ref": "#/components/schemas/market.Maps"}}, maps
        assert maps["byBool"]["propertyNames"] == {"pattern": "^(true|false)$"}, maps
        assert known["object"] == {"type": "object", "additionalProperties": {}} and known["text"] == {"type": "string"}, known
        references = {part.split('"')[0] for part in json.dumps(document).split("#/components/schemas/")[1:]}
        assert references <= set(schemas) and f"/{ECHO}/EchoValue" in document["paths"], references - set(schemas)

    def test_app_test(self):
        solo = self.solo
        shown = solo.ctl("app", "test", "market", check=False).stdout
        for part in ("0.25 is 0.25, expected 0.5", "(3 and 1 bytes, which first differ at offset 1)", "2 of 4 tests passed"):
            assert part in shown, shown


if __name__ == "__main__":
    Data.main(root=False)
