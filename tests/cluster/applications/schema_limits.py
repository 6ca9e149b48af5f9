"""The schema limits in docs/reference/limits.md. At each limit an application builds, deploys on a node and answers; just past it, the
error names the limit."""
import base64
import json
import re
import subprocess

from lib import apps, http, local, maroonctl
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

ECHO = "*response = *request;"


class Node:
    def __init__(self, cluster):
        self.work = cluster.workdir
        solo = Solo(cluster, local.free_port())
        self.address, self.admin, self.deployed = solo.address, solo.admin, set()

    def ctl(self, *words):
        return maroonctl.run("app", *words, admin=self.admin, status=None, stderr=subprocess.STDOUT)

    def deploy(self, name, messages, bodies):
        """Method DoN has bodies[N], and takes and returns the message M."""
        folder = self.work / name
        folder.mkdir(exist_ok=True)
        (folder / "Makefile").write_text(apps.makefile(name))
        methods = "".join(f"rpc Do{i}(M) returns (M);\n" for i in range(len(bodies)))
        (folder / f"{name}.proto").write_text(f'syntax = "proto3"; package {name}.v1; import "maroon/options.proto";\n'
                                              f"{messages}\nservice S {{\n{methods}}}\n")
        (folder / f"{name}.c").write_text(f'#include "{name}.h"\n' + "".join(
            f"enum mrn_code s_do{i}(const struct {name}_m *request, struct {name}_m *response) {{ {body} return MRN_CODE_OK; }}\n"
            for i, body in enumerate(bodies)))
        if messages.startswith("// ABI 1"):
            apps.drop_semantics(folder)
        return self.ctl("deploy", folder, "--yes")

    def accepts(self, name, messages, bodies):
        done = self.deploy(name, messages, bodies)
        assert done.returncode == 0, done.stdout[-3000:]
        self.deployed.add(name)
        wait_until(lambda: f"{name}.v1.S" in http.request(self.address, "/v1/services").body.decode(), 120, f"the gateway serves {name}",
                   interval=0.2)

    def refuses(self, name, messages, bodies, limit):
        done = self.deploy(name, messages, bodies)
        assert done.returncode == 1 and limit in done.stdout, done.stdout[-3000:]

    def call(self, name, method, request):
        return http.call(self.address, f"{name}.v1.S", f"Do{method}", request).expect(200).json()


def row(key=63, value=3064, indexes=16, indexed=193):
    """The row's last 8 bytes are its change number. These are the limits of ABI 1; expiry.py has those of ABI 2."""
    listed = "".join(f'index {{name: "by{i}" fields: ["a"]}}' for i in range(indexes))
    return ("// ABI 1\n"
            f'message M {{ option (maroon.table) = {{key: "k" {listed}}}; string k = 1 [(maroon.max_bytes) = {key}];'
            f"string a = 2 [(maroon.max_bytes) = {indexed}]; string b = 3 [(maroon.max_bytes) = {value - indexed - 2}]; }}")


class Limits(SharedCluster):
    @classmethod
    def start(cls):
        cls.node = Node(cls.cluster)

    def test_struct_size(self):
        """The worst cases for each representation: bytes, text that JSON escapes, and many small list elements."""
        node = self.node
        limit = 256 << 10
        blob = base64.b64encode(bytes(range(256)) * 1024)[:(limit - 4) // 3 * 4].decode()
        for name, field, size, value in (("blob", "bytes x = 1 [(maroon.max_bytes) = %d];", limit - 4, blob),
                                         ("text", "string x = 1 [(maroon.max_bytes) = %d];", limit - 1, "\"" * (limit - 1)),
                                         ("list", "repeated int32 x = 1 [(maroon.max_count) = %d];", limit // 4 - 1,
                                          [-1] * (limit // 4 - 1))):
            node.refuses(name, f"message M {{ {field % (size + 1)} }}", [ECHO], f"more than {limit}")
            node.accepts(name, f"message M {{ {field % size} }}", [ECHO])
            assert node.call(name, 0, {"x": value}) == {"x": value}, name

    def test_methods(self):
        node = self.node
        message, bodies = "message M { uint32 x = 1; }", [f"response->x = {i};" for i in range(1001)]
        node.refuses("methods", message, bodies, "1001 methods are more than 1000")
        node.accepts("methods", message, bodies[:1000])
        for i in range(1000):
            assert node.call("methods", i, {}) == {"x": i}

    def test_fields(self):
        node = self.node

        def message(count):
            return "message M {\n" + "".join(f"uint32 f{i} = {i};\n" for i in range(1, count + 1)) + "}"

        def enum(count):
            return "message M { E e = 1; } enum E {\n" + "".join(f"V{i} = {i};\n" for i in range(count - 1)) + "}"
        for name, schema, request in (("fields", message, {f"f{i}": i for i in range(1, 10001)}), ("values", enum, {"e": "V9998"})):
            node.refuses(name, schema(10001), [ECHO], "more than 10000 fields")
            node.accepts(name, schema(10000), [ECHO])
            assert node.call(name, 0, request) == request, name

    def test_rows(self):
        node = self.node
        body = ["struct wide_m row = *request; wide_m_insert(&row);"
                "struct wide_m_scan scan = wide_m_by15_down(); wide_m_next(&scan, response);"]
        for past, limit in ((row(key=64, indexed=192), "more than 64"), (row(value=3065), "more than 3072"),
                            (row(indexes=17), "more than 16"), (row(indexed=194), "more than 256")):
            node.refuses("wide", past, body, limit)
        node.accepts("wide", row(), body)
        request = {"k": "k" * 63, "a": "a" * 193, "b": "b" * 2869}
        assert node.call("wide", 0, request) == request
        assert json.loads(node.ctl("rows", "wide").stdout.removeprefix("wide/M ")) == request

    def test_tables(self):
        node = self.node

        def application(name, count):
            messages = "".join(f'message T{i} {{ option (maroon.table) = {{key: "id"}}; uint32 id = 1; }}\n' for i in range(count))
            return name, messages + "message M { uint32 x = 1; }", [
                "".join(f"{name}_t{i}_insert(&(struct {name}_t{i}){{.id = request->x}}); response->x += {name}_t{i}_count();\n"
                        for i in range(count))]
        node.refuses(*application("many", 101), "101 tables are more than 100")
        node.accepts(*application("many", 100))
        rest = int(re.search(r"has room for (\d+)", node.deploy(*application("rest", 50)).stdout)[1]) - 1  # each application takes one more
        assert len(node.deployed) + 100 + ("wide" in node.deployed) + (rest + 1) >= 128, (node.deployed, rest)
        node.refuses(*application("rest", rest + 1), "the limit is 144 tables")
        node.accepts(*application("rest", rest))
        for name, count in (("many", 100), ("rest", rest)):
            assert [node.call(name, 0, {"x": x}) for x in (1, 2)] == [{"x": count}, {"x": 2 * count}]
            assert len(node.ctl("rows", name).stdout.splitlines()) == 2 * count


if __name__ == "__main__":
    Limits.main(root=False)
