"""Checked load on the example `counter`, through the gateways' Service.

Each client adds to its own counter, one call at a time, so a lost or repeated call shows in the next response. Any status but 200 is a
failure. So is a broken connection, except while gateways restart: then the client reconnects and retries with the same idempotency key."""
import http.client
import json
import ssl
import threading
import time

CLIENTS = 4
PAUSE_S = 0.05
CALLS_PER_CONNECTION = 50  # new connections must keep working too


class Load:
    def __init__(self, address, port, certificate, api_key):
        self.address, self.port = address, port
        self.context = ssl.create_default_context(cafile=certificate)
        self.context.check_hostname = False  # the certificate is pinned, and older than the Service's address
        self.headers = {"Content-Type": "application/json", "Authorization": f"Bearer {api_key}"}
        self.gateways_restart = False
        self.counts = [0] * CLIENTS
        self.failures, self.retries = [], []
        self.slowest_s = 0
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run_client, args=(client,), daemon=True) for client in range(CLIENTS)]
        for thread in self.threads:
            thread.start()

    def add(self, connection, client):
        """Returns the status and body of the response to the client's next call."""
        connection.request("POST", "/counter.v1.Counter/Add", json.dumps({"name": f"client-{client}", "value": "1"}),
                           {**self.headers, "Idempotency-Key": f"{client}-{self.counts[client]}"})
        response = connection.getresponse()
        return response.status, response.read()

    def run_client(self, client):
        connection = http.client.HTTPSConnection(self.address, self.port, timeout=60, context=self.context)
        while not self.stopping.wait(PAUSE_S):
            started = time.monotonic()
            try:
                try:
                    status, body = self.add(connection, client)
                except (OSError, http.client.HTTPException) as error:
                    if not self.gateways_restart:
                        raise
                    self.retries.append(error)
                    connection.close()
                    status, body = self.add(connection, client)
                assert status == 200, f"status {status}: {body}"
                assert int(json.loads(body)["value"]) == self.counts[client] + 1, f"wrong value: {body}"
            except Exception as error:
                self.failures.append(f"{time.strftime('%T')} client {client}, call {self.counts[client] + 1}: {error!r}")
                return
            self.slowest_s = max(self.slowest_s, time.monotonic() - started)
            self.counts[client] += 1
            if self.counts[client] % CALLS_PER_CONNECTION == 0:
                connection.close()

    def has_passed(self, counts):
        """Whether every client has made more calls than in `counts`. Raises if a call has failed."""
        assert not self.failures, "failed calls:\n" + "\n".join(self.failures)
        return all(now > before for now, before in zip(self.counts, counts))

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        assert self.has_passed([0] * CLIENTS)
