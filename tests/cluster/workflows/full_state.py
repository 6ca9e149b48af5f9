"""A full state, as clients and operators see it: refusals, parked calls, and results that outlive their calls."""
from concurrent import futures

from lib import http, local
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "depot.v1.Depot"
PATIENCE_S = 300
PROTO = """message Count { uint32 count = 1; }
message Crate { option (maroon.table) = {key: "id"}; uint64 id = 1; bytes content = 2 [(maroon.max_bytes) = 2000]; }
message Gate { option (maroon.table) = {key: "id"}; uint64 id = 1; }
service Depot {
  rpc Add(Count) returns (Count);
  rpc Remove(Count) returns (Count);
  rpc Open(Count) returns (Count);
  rpc Brief(Count) returns (Count) { option (maroon.idempotency_span_s) = 1; }
  rpc Stock(Count) returns (Count) { option (maroon.durable) = true; }
  rpc Nap(Count) returns (Count) { option (maroon.durable) = true; }
}
"""
SOURCE = """enum mrn_code depot_add(const struct depot_count *request, struct depot_count *response) {
    for (uint32_t i = 0; i < request->count; i++)
        depot_crate_insert(&(struct depot_crate){.id = depot_crate_count()});
    response->count = (uint32_t)depot_crate_count();
    return MRN_CODE_OK;
}
enum mrn_code depot_remove(const struct depot_count *request, struct depot_count *response) {
    for (uint32_t i = 0; i < request->count && depot_crate_count() > 0; i++)
        depot_crate_delete(depot_crate_count() - 1);
    response->count = (uint32_t)depot_crate_count();
    return MRN_CODE_OK;
}
enum mrn_code depot_open(const struct depot_count *request, struct depot_count *response) {
    depot_gate_insert(&(struct depot_gate){.id = 1});
    return MRN_CODE_OK;
}
enum mrn_code depot_brief(const struct depot_count *request, struct depot_count *response) {
    response->count = (uint32_t)mrn_id();
    return MRN_CODE_OK;
}
enum mrn_code depot_stock(struct mrn_task *task, const struct depot_count *request, struct depot_count *response) {
    struct depot_gate gate;
    if (!depot_gate_get(1, &gate))
        depot_gate_wait(task, &gate, MRN_FOREVER);
    return depot_add(request, response);
}
enum mrn_code depot_nap(struct mrn_task *task, const struct depot_count *request, struct depot_count *response) {
    mrn_sleep(task, 1000);
    *response = *request;
    return MRN_CODE_OK;
}
"""


class FullState(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port(), "--state-bytes", "4M")
        cls.solo.deploy(cls.solo.write("depot", PROTO, SOURCE))

    def call(self, method, count=0, **headers):
        return self.solo.call(SERVICE, method, {"count": count}, {name.replace("_", "-"): value for name, value in headers.items()})

    def fill(self):
        for count in (200, 10, 1):
            while (answer := self.call("Add", count)).status == 200:
                pass
        return answer

    def tearDown(self):
        while self.call("Remove", 200).expect(200).json()["count"]:
            pass

    def test_a_refusal_can_be_retried_with_its_key(self):
        self.fill()
        for method in ("Add", "Nap"):
            answer = self.call(method, 1, idempotency_key=method).expect(429)
            assert "retry-after" in answer.headers and answer.headers.get("maroon-outcome") != "refused", answer.headers
            assert "state-bytes" in answer.json()["message"], answer
        self.tearDown()
        for method in ("Add", "Nap"):
            assert self.call(method, 1, idempotency_key=method).expect(200).json() == {"count": 1}

    def test_a_result_outlives_its_call(self):
        first = self.call("Nap", 17, idempotency_key="nap").expect(200)
        self.fill()
        assert self.solo.ctl("task", "show", first.headers["maroon-tx-id"], check=False).returncode == 1
        self.solo.restart()
        again = self.call("Nap", 17, idempotency_key="nap").expect(200)
        assert (again.json(), again.headers["maroon-tx-id"]) == ({"count": 17}, first.headers["maroon-tx-id"])
        assert b"17" in http.request(self.solo.address, f"/v1/tx/{first.headers['maroon-tx-id']}").expect(200).body
        self.call("Nap", 18, idempotency_key="nap").expect(400)

    def test_a_method_has_its_own_span(self):
        self.call("Add", 1, idempotency_key="lasting").expect(200)
        first = self.call("Brief", idempotency_key="brief").expect(200).json()
        wait_until(lambda: self.call("Brief", idempotency_key="brief").expect(200).json() != first, PATIENCE_S, "the key expires")
        assert self.call("Add", 1, idempotency_key="lasting").expect(200).json() == {"count": 1}

    def test_parked_calls_resume_when_rows_are_deleted(self):
        """The calls add 40 MB, which is more than the state and both headrooms."""
        def stock(number, **headers):
            return self.call("Stock", 100, idempotency_key=f"stock-{number}", **headers)

        def waiting():
            return int(http.metric_sum(http.metrics(self.solo.admin), "maroon_durable_calls"))
        for number in range(200):
            stock(number, prefer="respond-async").expect(202)
        self.call("Open").expect(200)
        wait_until(lambda: waiting() < 100 or self.call("Add").json()["count"] > 17000, PATIENCE_S, "the headroom fills")
        wait_until(lambda: "room (parked)" in self.solo.ctl("task", "list").stdout, PATIENCE_S, "a call is parked")
        self.solo.restart()
        wait_until(lambda: self.call("Remove", 200).expect(200) and waiting() == 0, PATIENCE_S, "all calls finish", interval=0)
        with futures.ThreadPoolExecutor(4) as pool:
            assert {answer.status for answer in pool.map(stock, range(200))} == {200}


if __name__ == "__main__":
    FullState.main(root=False)
