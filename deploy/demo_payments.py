"""The payment provider of `make demo`: shop.v1.Payments on a free loopback port, which it prints.

Like a real provider, it charges once per Idempotency-Key. GET /ledger returns the charges and the number of requests."""
import http.server
import json
import threading

lock = threading.Lock()
charges: dict[str, dict[str, str]] = {}  # by idempotency key
requests = 0


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, message: object) -> None:
        body = json.dumps(message, separators=(",", ":")).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        with lock:
            self.reply({"requests": requests, "charges": list(charges.values())})

    def do_POST(self) -> None:
        global requests
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            requests += 1
            if self.path.endswith("/Refund"):
                for key in [key for key, paid in charges.items() if paid["reference"] == charge["paymentId"]]:
                    del charges[key]
                self.reply({})
            else:
                paid = charges.setdefault(self.headers["Idempotency-Key"], {**charge, "reference": f"pay-{requests}"})
                self.reply({"reference": paid["reference"]})

    def log_message(self, format: str, *args: object) -> None:
        pass


if __name__ == "__main__":
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(server.server_address[1], flush=True)
    server.serve_forever()
