"""`maroonctl app dev` serves every change to a file that the application is built from. On its node, past deadlines do not wait, and
`app rows` prints what the gateway returns."""
import json
import os
import signal
import subprocess

from lib import cluster as c
from lib import apps, http, local, scenario
from lib.process import Process, wait_until

CTL = c.absolute(c.BUILD) / "maroonctl"
SERVICE = "probe.v1.Probe"
HEAD = 'syntax = "proto3"; package probe.v1; import "maroon/options.proto";'

PROTO = HEAD + """import "shared.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
enum Stage { NEW = 0; PAID = 1; }
message Row {
  option (maroon.table) = {key: "id"};
  sint32 id = 1; Stage stage = 2; repeated Stage earlier = 3 [(maroon.max_count) = 2]; google.protobuf.Timestamp at = 4;
  google.protobuf.Duration took = 5; string text = 6 [(maroon.max_bytes) = 64, json_name = "Label"]; fixed32 flags = 7; uint32 old = 8;
}
message Span { int64 us = 1; }
service Probe {
  rpc Sum(Number) returns (Number);
  rpc Put(Row) returns (Row);
  rpc Wait(Span) returns (Span) { option (maroon.durable) = true; }
  rpc Mark(Span) returns (Span);
  rpc Until(Span) returns (Span) { option (maroon.durable) = true; }
}
service Mail { option (maroon.external) = true; rpc Send(Span) returns (Span); }
"""

SOURCE = """#include "probe.h"
#include "lib/near.h"
#include <far.h>
int part(void);
enum mrn_code probe_sum(const struct probe_number *request, struct probe_number *response) {
    response->value = NEAR + FAR + part();
    return MRN_CODE_OK;
}
enum mrn_code probe_put(const struct probe_row *request, struct probe_row *response) {
    *response = *request;
    probe_row_insert(response);
    return MRN_CODE_OK;
}
enum mrn_code probe_mark(const struct probe_span *request, struct probe_span *response) {
    probe_row_insert(&(struct probe_row){.id = 99});
    return MRN_CODE_OK;
}
enum mrn_code probe_wait(struct mrn_task *task, const struct probe_span *request, struct probe_span *response) {
    struct probe_row row = {.id = 99};
    probe_row_delete(99);
    mrn_sleep(task, request->us);
    if (probe_row_wait(task, &row, request->us) || mrn_wait_any(task, request->us) != MRN_WAIT_OVER)
        return MRN_CODE_INTERNAL;
    probe_mark_later(request->us, request);
    probe_row_wait(task, &row, MRN_FOREVER);
    probe_row_delete(99);
    return MRN_CODE_OK;
}
enum mrn_code probe_until(struct mrn_task *task, const struct probe_span *request, struct probe_span *response) {
    uint64_t deadline_us = mrn_time_us() + request->us;
    mrn_sleep_until(task, deadline_us);
    response->us = mrn_time_us() - deadline_us;
    return MRN_CODE_OK;
}
"""


class Project:
    def __init__(self, cluster):
        self.root, self.port = cluster.workdir / "my [work], it's", local.free_port()
        self.address = f"127.0.0.1:{self.port}"
        makefile = apps.makefile("probe")
        makefile = makefile.replace("= probe.c", "= probe.c $(wildcard src/*.c)").replace("-O2", "-O1 -I ../common")
        makefile = makefile.replace("-I. ", "-I. --proto_path=../schemas ").replace("\tprotoc", "\techo >byproduct.h\n\tprotoc")
        for name, text in {"probe/Makefile": makefile, "probe/probe.proto": PROTO, "probe/probe.c": SOURCE,
                           "probe/lib/near.h": "#define NEAR 1\n", "probe/src/a.c": "int part(void) { return 100; }\n",
                           "probe/outside.conf": "\ufeff[ probe.v1.Mail\u00a0]\r\nurl = http://127.0.0.1:9\r\n",
                           "common/far.h": '#include "deep/farther.h"\n', "common/deep/farther.h": "#define FAR 10\n",
                           "schemas/shared.proto": HEAD + "message Number { int32 value = 1; }"}.items():
            self.write(name, text)
        self.dev = Process("dev", [CTL, "app", "dev", self.root / "probe"], cluster.workdir, environment={
            "PORT": str(self.port), "GATEWAY_PORT": str(self.port), "TMPDIR": str(cluster.workdir), "HOME": str(cluster.workdir)}).start()
        cluster.others.append(self.dev)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def call(self, method, request):
        return http.call(self.address, SERVICE, method, request).expect(200)

    def serves(self, wanted, what):
        wait_until(lambda: http.call(self.address, SERVICE, "Sum", {}).json() == wanted, 120, what, interval=0.2, alive=[self.dev])

    def printed(self, text):
        wait_until(lambda: text in self.dev.tail(10000), 120, f"app dev prints {text}", alive=[self.dev])

    def rows(self):
        return subprocess.run([CTL, "--admin", f"127.0.0.1:{self.port + 1}", "app", "rows", "probe", "Row"], check=True,
                              stdout=subprocess.PIPE).stdout.decode().split("\n")[:-1]


def past_deadlines(project):
    for span_us in (-2, -10**6, -2**63):
        project.call("Wait", {"us": span_us})
    for span_us in (-1, 0, -10**6, -2**62, 200000):
        assert int(project.call("Until", {"us": span_us}).json()["us"]) >= 0, "it does not wake early"


def rows_match_the_gateway(project):
    text = "a\x1b[2J\n\x7f\x9b\u202e\u2066\u200fü😀"
    answers = {number: project.call("Put", {"id": number, "stage": "PAID", "earlier": ["NEW", 7], "at": "2026-01-02T03:04:05.060Z",
                                            "took": "1.500s", "Label": text if number == 9 else "x", "flags": 3, "old": 5})
               for number in (10, -3, 9)}
    rows = [line.removeprefix("probe/Row ") for line in project.rows()]
    assert [json.loads(row) for row in rows] == [answers[number].json() for number in (-3, 9, 10)], rows
    assert rows[0] == answers[-3].body.decode().strip()
    assert rows[1].isprintable() and "ü😀" in rows[1], rows[1]
    return [json.loads(row) for row in rows]


def changes(project):
    root = project.root
    project.write("probe/lib/near.h.tmp", "#define NEAR 2\n")
    os.utime(root / "probe/lib/near.h.tmp", (1e9, 1e9))
    (root / "probe/lib/near.h.tmp").rename(root / "probe/lib/near.h")
    project.serves({"value": 112}, "a header in a subfolder is replaced by an older file")
    project.write("common/far.h", '#include "later.h"\n')
    project.printed("later.h")
    project.write("common/later.h", "#define FAR 20\n")
    project.serves({"value": 122}, "a missing header appears outside the folder")
    (root / "probe/src/a.c").unlink()
    project.write("probe/src/b.c", "int part(void) { return 200; }\n")
    project.serves({"value": 222}, "a wildcard matches other files")
    project.write("probe/probe.proto", PROTO.replace("uint32 old = 8;", ""))
    project.printed("- old")
    project.write("schemas/shared.proto", HEAD + "message Number { int32 value = 1; bool added = 2; }")
    project.serves({"value": 222, "added": False}, "an import outside the folder changes")


def app_changes(cluster):
    project = Project(cluster)
    project.printed("is served after")
    project.serves({"value": 111}, "the first version")
    past_deadlines(project)
    rows = rows_match_the_gateway(project)
    changes(project)
    for row in rows:  # a removed field stays visible, with its number
        row["old#8"] = row.pop("old")
    assert [json.loads(line.removeprefix("probe/Row ")) for line in project.rows()] == rows, project.rows()
    log = project.dev.tail(10000)
    assert "has no entry for" not in log, "outside.conf has a byte order mark"
    assert log.count("is served after") <= 9, f"a file that each build rewrites must not cause further builds:\n{log}"
    project.dev.signal(signal.SIGINT)
    assert project.dev.popen.wait(60) == 0


if __name__ == "__main__":
    scenario.main(app_changes, root=False)
