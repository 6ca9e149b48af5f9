"""maroonctl prints stored text without letting it control the terminal, and prints rows without holding all of them as text."""
import json
import os
import subprocess

from lib import cluster as c
from lib import apps, http, local, scenario
from lib.process import wait_until

CTL = c.absolute(c.BUILD) / "maroonctl"
SERVICE = "notes.v1.Notes"
FORGED = "\nforged line"
TEXT = "\x1b]0;x\x07\r\x7f\x85\x9b\u061c\u200f\u2028\u202e\u2066ü😀" + FORGED
BULK_ROWS = 200000

PROTO = """syntax = "proto3"; package notes.v1; import "maroon/options.proto";
message Note { option (maroon.table) = {key: "text"}; string text = 1 [(maroon.max_bytes) = 63]; }
message Bulk { option (maroon.table) = {key: "id"}; uint32 id = 1; }
service Notes {
  rpc Put(Note) returns (Note);
  rpc Refuse(Note) returns (Note);
  rpc Fail(Note) returns (Note) { option (maroon.durable) = true; }
  rpc Fill(Bulk) returns (Bulk) { option (maroon.durable) = true; }
}
"""

SOURCE = """#include "notes.h"
enum mrn_code notes_put(const struct notes_note *request, struct notes_note *response) {
    *response = *request;
    notes_note_insert(response);
    return MRN_CODE_OK;
}
enum mrn_code notes_refuse(const struct notes_note *request, struct notes_note *response) {
    return mrn_fail(MRN_CODE_ABORTED, request->text);
}
enum mrn_code notes_fail(struct mrn_task *task, const struct notes_note *request, struct notes_note *response) {
    mrn_sleep(task, 1);
    return mrn_fail(MRN_CODE_ABORTED, request->text);
}
enum mrn_code notes_fill(struct mrn_task *task, const struct notes_bulk *request, struct notes_bulk *response) {
    for (uint32_t id = request->id; id > 0; id--) {
        notes_bulk_insert(&(struct notes_bulk){.id = id});
        if (id % 400 == 0)
            mrn_sleep(task, 0);
    }
    return MRN_CODE_OK;
}
"""


class Ctl:
    def __init__(self, cluster):
        (cluster.workdir / "store").mkdir()
        (cluster.workdir / "store").chmod(0o777)  # the node may run as nobody
        self.store = f"dir:{cluster.workdir / 'store'}"
        self.address = local.start(cluster, ["--store-url", self.store, "--durability", "disk", "--data-dir", "data"])
        self.admin = f"127.0.0.1:{int(self.address.split(':')[1]) + 1}"
        self.peak_bytes = 0

    def __call__(self, *words):
        with subprocess.Popen([CTL, "--admin", self.admin, *words], stdout=subprocess.PIPE) as process:
            output = process.stdout.read().decode()
            _, status, usage = os.wait4(process.pid, 0)
        assert status == 0, (words, output[-2000:])
        self.peak_bytes = usage.ru_maxrss * 1024
        return output

    def cat(self, *words):
        return self("dump", "cat", "--store-url", self.store, *words)

    def dump(self):
        """Returns the epoch of the dump."""
        return int(self("dump", "now").split()[-1])


def harmless(output):
    assert output.replace("\n", "").isprintable() and FORGED not in output, output
    return output


def control_characters(ctl):
    first = ctl.dump() + 1
    assert http.call(ctl.address, SERVICE, "Put", {"text": TEXT}).status == 200
    assert http.call(ctl.address, SERVICE, "Refuse", {"text": TEXT}).status == 409
    task = http.call(ctl.address, SERVICE, "Fail", {"text": TEXT}).headers["maroon-tx-id"]
    ctl.dump()
    assert json.loads(harmless(ctl("app", "rows", "notes", "Note")).removeprefix("notes/Note ")) == {"text": TEXT}
    assert "forged line" in harmless(ctl("task", "show", task))
    assert "forged line" in json.loads(harmless(ctl("task", "show", task, "--json")))["message"]
    assert "\\u001b]0;x\\u0007" in harmless(ctl.cat("--from", str(first)))
    audit = json.loads(harmless(ctl.cat("--json", "--from", str(first))))
    assert audit["state"]["tables"]["notes/Note"] == {f"text {TEXT}": {"text": TEXT}}
    assert any("forged line" in call.get("message", "") for epoch in audit["epochs"] for call in epoch["transactions"]), audit


def acknowledged_writes(ctl):
    """The status is a periodic copy, but the epoch that dumps, plans and `app rows` wait for must be current."""
    for _ in range(200):
        epoch = int(http.call(ctl.address, c.BANK, "Deposit", {"account": "1", "amount": "1"}).headers["maroon-epoch"])
        assert int(http.request(ctl.admin, "/v1/status").json()["executingSeq"]) >= epoch
        assert int(http.request(ctl.admin, "/v1/applications").json()["execSeq"]) >= epoch
    assert ctl.dump() >= epoch


def many_rows(ctl):
    ctl("app", "rows", "notes", "Note")
    before_bytes = ctl.peak_bytes
    assert http.call(ctl.address, SERVICE, "Fill", {"id": BULK_ROWS}, timeout=200, headers={"connect-timeout-ms": "200000"}).status == 200
    assert len(ctl("app", "rows", "notes", "Note").splitlines()) == 1
    assert ctl.peak_bytes - before_bytes < 150 * BULK_ROWS, "rows of other tables take no more than they do in the state"
    assert ctl("app", "rows", "notes", "Bulk") == "".join(f'notes/Bulk {{"id":{i}}}\n' for i in range(1, BULK_ROWS + 1))


def ctl_output(cluster):
    ctl = Ctl(cluster)
    folder = cluster.workdir / "notes"
    folder.mkdir()
    (folder / "Makefile").write_text(apps.makefile("notes"))
    (folder / "notes.proto").write_text(PROTO)
    (folder / "notes.c").write_text(SOURCE)
    ctl("app", "deploy", folder, "--yes")
    wait_until(lambda: SERVICE in http.request(ctl.address, "/v1/services").body.decode(), 120, "the gateway serves it")
    control_characters(ctl)
    acknowledged_writes(ctl)
    many_rows(ctl)


if __name__ == "__main__":
    scenario.main(ctl_output, root=False)
