"""A real Prometheus scrapes a node, a gateway, a reader and a sink. Each metric of the alert rules and of the dashboard exists there, each
panel's query returns data, and an alarm of the node makes its alert fire. The panels name a method that was slow once."""
import json
import re
import shutil
import urllib.parse

from lib import cluster as c
from lib import http, local, scenario
from lib.postgres import Postgres
from lib.process import Process, wait_passes, wait_until
from lib.reader import READER, Reader, free_address
from lib.solo import Solo

RULES = c.ROOT / "deploy/monitoring/alerts.yml"
PANELS = json.loads((c.ROOT / "deploy/monitoring/dashboard.json").read_text())["panels"]
PROTO = """message Row { option (maroon.table) = {key: "id" max_rows: 1}; uint64 id = 1; }
option (maroon.semantics) = 2;
service Tiny {
  rpc Add(Row) returns (Row);
  rpc Slow(Row) returns (Row) { option idempotency_level = NO_SIDE_EFFECTS; option (maroon.work) = 1000000000; }
  rpc Job(Row) returns (Row) { option (maroon.durable) = true; option (maroon.queue).concurrency = 1; }
}"""
SOURCE = """enum mrn_code tiny_add(const struct tiny_row *request, struct tiny_row *response) {
    *response = *request;
    tiny_row_save(request);
    return MRN_CODE_OK;
}
enum mrn_code tiny_slow(const struct tiny_row *request, struct tiny_row *response) {
    for (uint64_t i = 0; i < request->id; i++)
        response->id = response->id * 31 ^ i;
    return MRN_CODE_OK;
}
enum mrn_code tiny_job(struct mrn_task *task, const struct tiny_row *request, struct tiny_row *response) {
    return MRN_CODE_OK;
}"""


def run(cluster):
    if not shutil.which("prometheus"):
        scenario.skip("needs Prometheus (deploy/install-deps.sh servers)")
    postgres = Postgres(cluster)
    (cluster.workdir / "store").mkdir()
    outside = cluster.workdir / "outside.conf"  # some series exist only for a configured service
    outside.write_text(f"[tiny.v1.Partner]\nurl = http://{free_address()}\n")
    solo = Solo(cluster, local.free_port(), "--store-url", f"dir:{cluster.workdir / 'store'}",
                gateway_flags=("--outside-file", outside), secure=False)
    solo.deploy(solo.write("tiny", PROTO, SOURCE))
    reader, sink, address = Reader(cluster, solo), free_address(), free_address()
    postgres.sink("sink", [reader.address], "--metrics", sink).start()
    targets = {"node": solo.admin, "gateway": solo.address, "reader": reader.address, "sink": sink}
    (cluster.workdir / "prometheus.yml").write_text(json.dumps({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": [str(RULES)],
        "scrape_configs": [{"job_name": f"maroon-{name}", "static_configs": [{"targets": [at]}]} for name, at in targets.items()]}))
    prometheus = Process("prometheus", ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
                                        f"--web.listen-address={address}"], cluster.workdir).start()
    cluster.others.append(prometheus)

    def api(path, **arguments):
        answer = http.request(address, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}", timeout=120)
        assert answer.status == 200, (arguments, answer)
        return answer.json()["data"]

    def query(text):
        return api("query", query=text)["result"]
    wait_until(lambda: http.request(address, "/-/ready").status == 200, 300, "Prometheus is ready", 0.2, [prometheus])
    wait_until(lambda: len(query("up == 1")) == len(targets), 300, "all targets are scraped", 0.5)
    assert query('maroon_alarm{alarm="table_full"} == 0') and not query('ALERTS{alertname="MaroonTableFull"}')
    assert solo.call("tiny.v1.Tiny", "Add", {"id": "1"}).status == 200

    def fires():
        assert solo.call("tiny.v1.Tiny", "Add", {"id": "2"}).json()["code"] == "resource_exhausted"
        return [alert for alert in api("alerts")["alerts"] if alert["labels"]["alertname"] == "MaroonTableFull"]
    (alert,) = wait_until(fires, 300, "the alert fires", 0.5)
    assert alert["state"] == "firing" and alert["labels"]["instance"] == solo.admin and "runbook" in alert["annotations"], alert

    def expand(target):
        return target["expr"].replace("$cluster", ".*").replace("$__rate_interval", "5m")

    def panel(title):
        (found,) = [each for each in PANELS if each["title"] == title]
        return {series["metric"]["method"]: float(series["value"][1]) for series in query(expand(found["targets"][0]))}

    def slow_method_leads():
        assert solo.call("tiny.v1.Tiny", "Add", {"id": "2"}).json()["code"] == "resource_exhausted"
        for title in ("Share of execution time", "Usage of the execution thread", "Longest execution", "Mean execution time"):
            values = panel(title)
            assert values and max(values, key=values.get) == "tiny.v1.Tiny/Slow", (title, values)
        assert 0.99 < sum(panel("Share of execution time").values()) < 1.01
        assert panel("Calls by method")["tiny.v1.Tiny/Add"] > 0
    # One call is enough, because a deployed method's series exist before its first call.
    wait_until(lambda: query('maroon_call_execution_seconds_count{method="tiny.v1.Tiny/Slow"} == 0'), 300, "Slow has series", 0.5)
    assert solo.call("tiny.v1.Tiny", "Slow", {"id": "40000000"}).status == 200
    wait_passes(slow_method_leads, 30, "the panels name the slow method")

    expressions = [expand(target) for each in PANELS for target in each.get("targets", ())]

    def rules_and_panels_work():
        rules = [rule for group in api("rules")["groups"] for rule in group["rules"]]
        assert len(rules) == RULES.read_text().count("- alert:") and {rule["health"] for rule in rules} == {"ok"}
        for text in expressions:  # some panels hide the series that are 0
            assert query(text.removesuffix(" > 0")), f"no data: {text}"
        text = "\n".join(expressions + [rule["query"] for rule in rules])
        for selector in set(re.findall(r'maroon_\w+(?:\{(?:alarm|limit)="[^"]*"\})?', text)):
            assert query(selector), f"no such series: {selector}"
    wait_until(lambda: query("count_over_time(maroon_calls_total{code!='ok'}[5m]) > 1"), 300, "rates can be computed", 0.5)
    wait_passes(rules_and_panels_work, 30, "rules and panels work")


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
