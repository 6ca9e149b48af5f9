"""A checkpoint passes a child's response to the next version only if that version can read every value of it."""
from lib import http, local
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

PROTO = """option (maroon.semantics) = 2;
message Gate { option (maroon.table) = {key: "id"}; uint32 id = 1; }
message Quote { %s cents = 1; }
message Total { int64 cents = 1; }
service Shop {
  rpc Open(Gate) returns (Gate);
  rpc Buy(Gate) returns (Total) { option (maroon.durable) = true; }
  rpc Finish(Gate) returns (Total) { option (maroon.durable) = true; option (maroon.internal) = true; }
  rpc Price(Gate) returns (Quote) { option (maroon.internal) = true; }
}
"""
SOURCE = """
enum mrn_code shop_open(const struct shop_gate *request, struct shop_gate *response) {
    response->id = request->id;
    shop_gate_insert(response);
    return MRN_CODE_OK;
}
enum mrn_code shop_price(const struct shop_gate *request, struct shop_quote *response) {
    (void)request;
    response->cents = %d;
    return MRN_CODE_OK;
}
enum mrn_code shop_buy(struct mrn_task *task, const struct shop_gate *request, struct shop_total *response) {
    (void)response;
    shop_price_ask(task, request);
    struct shop_gate gate;
    while (!shop_gate_get(request->id, &gate))
        shop_gate_wait(task, &gate, MRN_FOREVER);
    shop_finish_continue_with(task, request);
}
enum mrn_code shop_finish(struct mrn_task *task, const struct shop_gate *request, struct shop_total *response) {
    (void)request;
    uint32_t place;
    struct shop_quote quote;
    shop_price_inherited(task, &place, 1);
    enum mrn_code code = shop_price_answer(task, place, &quote);
    response->cents = quote.cents;
    return code;
}
"""


class InheritedRanges(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port())

    def deploy(self, type_, cents):
        self.solo.deploy(self.solo.write("shop", PROTO % type_, SOURCE % cents), "--allow", "waiting-calls", "--allow", "stored-values")

    def buy_across(self, gate, cents, old, new):
        """Returns the call's status once it has ended or paused."""
        def status():
            return http.request(self.solo.address, f"/v1/tx/{call}").json()

        self.deploy(old, cents)
        call = self.solo.call("shop.v1.Shop", "Buy", {"id": gate}, {"prefer": "respond-async"}).expect(202).json()["id"]
        self.deploy(new, 0)
        self.solo.call("shop.v1.Shop", "Open", {"id": gate}).expect(200)
        wait_until(lambda: status()["state"] in ("executed", "paused"), 300, "the call reaches its checkpoint")
        return status()

    def test_a_wider_field_gets_the_value(self):
        self.assertEqual(self.buy_across(1, -7, "int32", "int64")["result"], {"cents": "-7"})

    def test_a_narrower_field_pauses_the_call(self):
        self.assertEqual(self.buy_across(2, 2**32 + 5, "int64", "int32")["state"], "paused")


if __name__ == "__main__":
    InheritedRanges.main(root=False)
