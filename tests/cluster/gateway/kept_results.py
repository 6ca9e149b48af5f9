"""What a client learns of its calls: every result, however large they all are, and no false certainty after a restore."""
import base64
import collections
import concurrent.futures
import json
import re
import subprocess

from lib import http, local
from lib import cluster as c
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

PATIENCE_MS = 600000
PROTO = """option (maroon.semantics) = 2;
message Counter { option (maroon.table) = {key: "id"}; uint32 id = 1; uint32 value = 2; }
message Page { uint32 size = 1; bytes padding = 2; }
service Books { rpc Add(Counter) returns (Counter); rpc Export(Page) returns (Page); }
"""
SOURCE = """
enum mrn_code books_add(const struct books_counter *request, struct books_counter *response) {
    (void)books_counter_get(request->id, response);
    response->id = request->id;
    response->value++;
    books_counter_save(response);
    return MRN_CODE_OK;
}

enum mrn_code books_export(const struct books_page *request, struct books_page *response) {
    response->padding = (struct mrn_bytes){mrn_alloc(request->size), request->size};
    return MRN_CODE_OK;
}
"""


class Results(SharedCluster):
    @classmethod
    def start(cls):
        cls.store = cls.cluster.workdir / "store"
        cls.store.mkdir()
        limit = ["--max-transaction-bytes", 4 << 20]
        cls.solo = Solo(cls.cluster, local.free_port(), "--store-url", f"dir:{cls.store}", *limit,
                        gateway_flags=["--request-timeout-ms", PATIENCE_MS, *limit])
        cls.solo.deploy(cls.solo.write("books", PROTO, SOURCE))

    def call(self, method, message, headers=None):
        return http.call_until(http.was_sent, self.solo.address, "books.v1.Books", method, message, headers)

    def look_up(self, location):
        return http.request(self.solo.address, location, headers={"Prefer": "wait=1"}, timeout=60)

    def test_many_connections(self):
        words = [c.absolute(c.CTL), "bench", "Export", "--admin", self.solo.admin, "--in-flight", "16", "--warm-up-s", "0",
                 "--duration-s", "3", "--request", json.dumps({"size": 1000000}),
                 f"node-urls={self.solo.connect_flags[1]}", f"request-timeout-ms={PATIENCE_MS}"]
        clients = [subprocess.Popen(words, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) for _ in range(8)]
        outputs = [client.communicate()[0] for client in clients]
        for client, output in zip(clients, outputs):
            self.assertEqual(client.returncode, 0, output)
            self.assertTrue(re.search(r"[1-9]\d* calls? in", output), output)
            self.assertNotIn("no longer keeps", output)

    def test_one_gateway(self):
        """While the node is paused, more calls arrive than it has room for. The last one keeps the id that its client was told."""
        self.call("Add", {"id": 3}).expect(200)
        count, size = 16, 3000000

        def metric(name):
            return http.metric_sum(http.metrics(self.solo.address), name)

        def export(_):
            return len(base64.b64decode(self.call("Export", {"size": size}).expect(200).json()["padding"]))

        before = http.metric_sum(http.fresh_metrics(self.solo.address), "maroon_transactions_submitted_total")
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            self.solo.node.pause()
            try:
                lengths = pool.map(export, range(count))
                wait_until(lambda: metric("maroon_transactions_submitted_total") >= before + count, 120, "the calls are sent")
                timed_out = self.call("Add", {"id": 1}, {"Connect-Timeout-Ms": "500"}).expect(504)
            finally:
                self.solo.node.resume()
            self.assertEqual(collections.Counter(lengths), {size: count})

        location = timed_out.headers["location"]
        wait_until(lambda: self.look_up(location).json().get("state") == "executed", 120, "the call that timed out has executed")
        self.assertEqual(self.look_up(location).json()["result"]["value"], 1)
        self.assertEqual(self.call("Add", {"id": 1}).expect(200).json()["value"], 2)
        self.assertGreater(metric("maroon_transactions_deferred_total"), 0)

    def test_restore(self):
        """The call has executed, but after the restore point."""
        self.call("Add", {"id": 2}).expect(200)
        self.solo.ctl("dump", "now")
        location = self.call("Add", {"id": 2}, {"Prefer": "respond-async"}).expect(202).headers["location"]
        wait_until(lambda: self.look_up(location).json().get("state") == "executed", 120, "the call has executed")

        self.solo.restore(f"dir:{self.store}")
        self.assertEqual(self.look_up(location).json()["state"], "unknown")
        self.assertEqual(self.call("Add", {"id": 2}).expect(200).json()["value"], 2)


Results.main(root=False, secure=False)
