"""Queues, as clients and operators see them. tests/durable/queues.py and lib/workloads/queues.py check the limits under faults."""
import json
import pathlib
import re

from lib import http, local
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "mail.v1.Mail"
PATIENCE_S = 300
SEND = 'option (maroon.queue) = {key: "tenant" concurrency: 1 backlog: 4};'
BULK = """rpc Bulk(Letter) returns (Letter) {
    option (maroon.durable) = true; option (maroon.queue) = {concurrency: 10 total_backlog: 100000};
  }"""
PROTO = """option (maroon.semantics) = 2;
message Letter { string tenant = 1; uint32 count = 2; uint32 delay_s = 3; }
message Gate { option (maroon.table) = {key: "id"}; uint64 id = 1; }
service Mail {
  %s
  rpc Send(Letter) returns (Letter) { option (maroon.durable) = true; %s }
  %s
  rpc Post(Letter) returns (Letter);
  rpc Flood(Letter) returns (Letter);
  rpc Spread(Letter) returns (Letter);
  rpc Open(Letter) returns (Letter);
}
"""
SOURCE = """static enum mrn_code pass_gate(struct mrn_task *task) {
    struct mail_gate gate;
    if (!mail_gate_get(1, &gate))
        mail_gate_wait(task, &gate, MRN_FOREVER);
    return MRN_CODE_OK;
}
enum mrn_code mail_send(struct mrn_task *task, const struct mail_letter *request, struct mail_letter *response) {
    response->count = request->count;
    return pass_gate(task);
}
enum mrn_code mail_bulk(struct mrn_task *task, const struct mail_letter *request, struct mail_letter *response) {
    pass_gate(task);
    mrn_sleep(task, 1);
    return MRN_CODE_OK;
}
enum mrn_code mail_post(const struct mail_letter *request, struct mail_letter *response) {
    return mail_send_later(request->delay_s * MRN_SECOND, request) ? MRN_CODE_OK : mrn_fail(MRN_CODE_RESOURCE_EXHAUSTED, "full");
}
enum mrn_code mail_flood(const struct mail_letter *request, struct mail_letter *response) {
    while (response->count < request->count && mail_bulk_begin(request))
        response->count++;
    return MRN_CODE_OK;
}
enum mrn_code mail_spread(const struct mail_letter *request, struct mail_letter *response) {
    for (uint32_t i = 0; i < request->count; i++) {
        char name[] = {'a' + i % 26, 'a' + i / 26 % 26, 0};
        response->count += mail_send_begin(&(struct mail_letter){.tenant = {name, 2}}) != 0;
    }
    return MRN_CODE_OK;
}
enum mrn_code mail_open(const struct mail_letter *request, struct mail_letter *response) {
    if (request->count)
        mail_gate_insert(&(struct mail_gate){.id = 1});
    else
        mail_gate_delete(1);
    return MRN_CODE_OK;
}
"""


class Queues(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port())

    def deploy(self, send=SEND, bulk_first=False, allow=("--allow", "waiting-calls")):
        proto = PROTO % (BULK * bulk_first, send, BULK * (not bulk_first))
        done = self.solo.ctl("app", "deploy", self.solo.write("mail", proto, SOURCE), "--yes", *allow, check=False)
        return done.returncode == 0, done.stdout + done.stderr

    def setUp(self):
        accepted, output = self.deploy()
        assert accepted, output
        self.call("Open").expect(200)

    def tearDown(self):
        self.drain()

    def drain(self):
        self.call("Open").expect(200)
        self.call("Open", count=1).expect(200)
        wait_until(lambda: "not ended: 0" in self.solo.ctl("task", "list").stdout, PATIENCE_S, "all calls end")

    def call(self, method, key=None, headers=None, **message):
        return self.solo.call(SERVICE, method, message, {**({"idempotency-key": key} if key else {}), **(headers or {})})

    def send(self, key=None, **message):
        return self.call("Send", key, {"prefer": "respond-async"}, **message).expect(202).json()["id"]

    def sql(self, query):
        return [list(row.values()) for row in json.loads(self.solo.ctl("sql", query, "--format", "json").stdout)]

    def metric(self, name, method=None):
        metrics = http.metrics(self.solo.admin)
        return int(metrics.get(f'maroon_{name}{{method="{SERVICE}/{method}"}}' if method else f"maroon_{name}", -1))

    def expect_counts(self, method, running, queued):
        wait_until(lambda: (self.metric("queue_calls_running", method), self.metric("queue_calls_queued", method)) == (running, queued),
                   PATIENCE_S, f"{running} calls run, and {queued} are queued")

    def test_a_full_backlog(self):
        ids = [self.send(f"send-{number}", tenant="acme", count=number) for number in range(5)]
        refusal = self.call("Send", "send-5", tenant="acme", count=5).expect(429)
        assert f'the queue of {SERVICE}/Send is full for the key "acme": its backlog is 4' in refusal.json()["message"], refusal
        assert "retry-after" in refusal.headers, refusal.headers
        for headers in ({}, {"prefer": "respond-async"}):
            for answer in (self.call("Send", "send-5", headers, tenant="acme", count=5),
                           self.call("Post", "post", headers, tenant="acme", delay_s=1)):
                assert answer.expect(429).headers["maroon-outcome"] == "none" and "retry-after" in answer.headers, answer
            self.call("Send", "send-4", headers, tenant="another request").expect(400)
        assert self.send("send-4", tenant="acme", count=4) == ids[4]
        self.call("Send", "send-4", {"connect-timeout-ms": "1000"}, tenant="acme", count=4).expect(504)  # it has joined
        self.send(tenant="other")
        self.expect_counts("Send", 2, 4)
        self.solo.restart()
        self.expect_counts("Send", 2, 4)
        wait_until(lambda: self.metric("queue_oldest_seconds", "Send") > 0 or self.call("Open").status != 200, PATIENCE_S, "it ages")
        assert any(alarm.startswith(f"a queue is filling up: {SERVICE}/Send uses 100%") for alarm in self.solo.alarms())
        assert self.solo.ctl("task", "list").stdout.count("queue (key acme)") == 4
        assert "queue (key acme)" in self.solo.ctl("task", "show", ids[1]).stdout
        assert self.sql("select queue_key, running, queued, backlog_percent, oldest_s > 0 from maroon_queue_keys order by 1") == \
            [["acme", 1, 4, 100, 1], ["other", 1, 0, 0, 0]]
        assert self.sql("select running, queued, concurrency, rate_per_s, backlog, total_backlog from maroon_queues order by method") == \
            [[0, 0, 10, None, 100000, 100000], [2, 4, 1, None, 4, None]]
        assert self.sql("select id from maroon_tasks where holds_slot and queue_key = 'acme'") == [[ids[0]]]
        self.drain()
        for number in (4, 5):
            answer = self.call("Send", f"send-{number}", tenant="acme", count=number).expect(200)
            assert answer.json()["count"] == number, answer
        self.call("Post", "post", tenant="acme", delay_s=1).expect(200)

    def test_an_invalid_request_is_not_queued(self):
        answer = http.request(self.solo.address, f"/{SERVICE}/Send", method="POST", body=b"\x0a\x01\xff",
                              headers={"content-type": "application/proto"})
        assert answer.status == 400, answer

    def test_one_transaction_cannot_add_any_number_of_jobs(self):
        self.call("Flood", count=100_000).expect(422)
        assert "not ended: 0" in self.solo.ctl("task", "list").stdout

    def test_long_keys_stay_apart(self):
        for end in "aab":
            self.send(tenant="x" + "é" * 500 + end)
        self.expect_counts("Send", 2, 1)
        keys = {key for key, in self.sql("select queue_key from maroon_queue_keys")}
        assert len(keys) == 2 and all(re.fullmatch("xé{26}#[0-9a-f]{8}", key) for key in keys), keys

    def test_deployments(self):
        for _ in range(5):
            self.send(tenant="acme")
        self.expect_counts("Send", 1, 4)
        accepted, output = self.deploy(SEND.replace("tenant", "count"))
        assert not accepted and "another key: refused while" in output and "its key cannot change" in output, output
        accepted, output = self.deploy(bulk_first=True)
        assert not accepted and "queue now follows that of Bulk" in output and "their order in the schema cannot" in output, output
        accepted, output = self.deploy(SEND.replace("concurrency: 1", "concurrency: 3"))
        assert accepted and "now queue key tenant, concurrency 3, backlog 4" in output, output
        self.expect_counts("Send", 3, 2)
        assert self.solo.ctl("app", "remove", "mail", "--yes", check=False).returncode == 1
        accepted, output = self.deploy("", allow=())
        assert not accepted and "no longer exclude each other" in output, output
        accepted, output = self.deploy("")
        assert accepted and "queued calls start at once" in output, output
        self.expect_counts("Send", 5, 0)
        self.drain()
        assert self.sql("select method from maroon_queues") == [[f"{SERVICE}/Bulk"]]
        assert self.deploy(SEND.replace("tenant", "count"), bulk_first=True)[0]
        self.solo.ctl("app", "remove", "mail", "--yes")
        assert self.sql("select * from maroon_queues") == []
        self.setUp()

    def test_many_keys_without_a_total_limit_raise_an_alarm(self):
        def is_alarmed():
            start = f"a queue without a total limit can fill the state: {SERVICE}/Send"
            return any(alarm.startswith(start) for alarm in self.solo.alarms())

        assert self.deploy(SEND.replace("backlog: 4", ""))[0]
        for _ in range(5):
            self.call("Spread", count=3 * 676).expect(200)
        self.expect_counts("Send", 676, 14 * 676)
        assert not is_alarmed()
        self.call("Spread", count=676).expect(200)
        wait_until(is_alarmed, PATIENCE_S, "the alarm is raised")
        assert self.deploy(SEND.replace("backlog: 4", "total_backlog: 100000"))[0]
        wait_until(lambda: not is_alarmed(), PATIENCE_S, "the alarm ends")

    def test_new_limits_reach_many_keys(self):
        self.call("Spread", count=3 * 676).expect(200)
        self.expect_counts("Send", 676, 2 * 676)
        assert self.deploy(SEND.replace("concurrency: 1", "concurrency: 2"))[0]
        self.expect_counts("Send", 2 * 676, 676)

    def test_delayed_calls_join_a_queue_that_came_later(self):
        assert self.deploy("")[0]
        self.solo.ctl("task", "pause", "--all", "--yes")
        for _ in range(7):
            self.call("Post", tenant="acme", delay_s=1).expect(200)
        assert self.deploy()[0]
        self.solo.ctl("task", "resume", "--all", "--yes")
        self.expect_counts("Send", 1, 6)

    def test_the_cost_of_a_job_does_not_depend_on_the_backlog(self):
        def cpu_s():
            return sum(map(int, pathlib.Path(f"/proc/{self.solo.node.pid}/stat").read_text().split()[13:15])) / 100

        for jobs in (100, 100_000):
            self.call("Open").expect(200)
            steps, before_s = self.metric("durable_steps_total"), cpu_s()
            for _ in range(0, jobs, 1000):
                assert self.call("Flood", count=min(jobs, 1000)).expect(200).json()["count"] == min(jobs, 1000)
            self.expect_counts("Bulk", 10, jobs - 10)
            if jobs > 100:
                assert self.call("Flood", count=1000).expect(200).json()["count"] == 10
                assert "total_backlog is 100000" in self.call("Bulk").expect(429).json()["message"]
                jobs += 10
            self.drain()
            steps = self.metric("durable_steps_total") - steps - 10  # the first ten waited at the gate
            print(f"{jobs} jobs: {steps} steps, {cpu_s() - before_s:.2f} s of the node's CPU")
            assert steps == 2 * jobs

    def test_metrics_have_at_most_64_labels(self):
        proto = "option (maroon.semantics) = 2; message M {} service Many {"
        source = ""
        for name in (first + second for first in "abcdefg" for second in "abcdefghij"):
            proto += f"rpc {name.title()}(M) returns (M) {{ option (maroon.durable) = true; option (maroon.queue).concurrency = 1; }}"
            source += f"enum mrn_code many_{name}(struct mrn_task *task, const struct many_m *in, struct many_m *out) {{ return 0; }}"
        self.solo.deploy(self.solo.write("many", proto + "}", source))
        wait_until(lambda: 'maroon_queue_calls_queued{method="other"}' in http.metrics(self.solo.admin), PATIENCE_S, "they are published")
        assert sum(name.startswith("maroon_queue_calls_queued") for name in http.metrics(self.solo.admin)) == 64
        self.solo.ctl("app", "remove", "many", "--yes")

    def test_a_full_state_refuses_new_jobs_and_finishes_the_others(self):
        solo = Solo(self.cluster, local.free_port(), "--state-bytes", "4M", folder="small")
        solo.deploy(solo.write("mail", PROTO % ("", SEND, BULK), SOURCE))
        accepted = 0
        for count in (500, 20, 1):
            while (answer := solo.call(SERVICE, "Flood", {"count": count})).status == 200:
                accepted += count
        for refusal in (answer, solo.call(SERVICE, "Bulk", {})):
            assert "state-bytes" in refusal.expect(429).json()["message"], refusal
        solo.call(SERVICE, "Open", {"count": 1}).expect(200)
        succeeded = f'maroon_calls_total{{method="{SERVICE}/Bulk",code="ok"}}'
        wait_until(lambda: http.metrics(solo.admin).get(succeeded) == accepted, PATIENCE_S, f"{accepted} jobs succeed")

    def test_the_first_queue_needs_three_table_numbers(self):
        solo = Solo(self.cluster, local.free_port(), folder="crowded")

        def deploy(name, tables, option=""):
            proto = "".join(f'message T{number} {{ option (maroon.table) = {{key: "id"}}; uint64 id = 1; }}' for number in range(tables))
            proto += "option (maroon.semantics) = 2; message M {}"
            proto += f"service Jobs {{ rpc Run(M) returns (M) {{ option (maroon.durable) = true; {option} }} }}"
            source = f"enum mrn_code jobs_run(struct mrn_task *task, const struct {name}_m *in, struct {name}_m *out) {{ return 0; }}"
            done = solo.ctl("app", "deploy", solo.write(name, proto, source), "--yes", check=False)
            return done.stdout + done.stderr if done.returncode else ""

        queue = 'option (maroon.queue).rate = "10/s"; option (maroon.queue).backlog = 5;'
        assert not deploy("first", 70)
        assert not deploy("second", int(re.search(r"has room for (\d+)", deploy("second", 70))[1]) - 3)
        assert "it needs 3 more tables, and the cluster has room for 2" in deploy("first", 70, queue)
        solo.ctl("app", "remove", "second", "--yes")
        assert not deploy("first", 70, queue)
        solo.restart()
        solo.call("first.v1.Jobs", "Run", {}).expect(200)
        assert "first.v1.Jobs/Run,5" in solo.ctl("sql", "select method, backlog from maroon_queues", "--format", "csv").stdout


if __name__ == "__main__":
    Queues.main(root=False)
