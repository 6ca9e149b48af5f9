"""The interpreter on a real node and gateway, with a REST provider."""
import json
import pathlib
import shutil
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))

from lib.solo import Solo  # noqa: E402
from lib.local import free_port  # noqa: E402

SOURCES = {"c": ("plays.c", "plays_test.c"), "rust": ("src/lib.rs", "src/tests.rs"), "ts": ("src/index.ts", "test/plays.test.ts")}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        effect = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        method = self.path.split("/")[2]
        self.server.requests[self.headers["Idempotency-Key"]] = f"{method} {effect['program']} {effect['op']}"
        body = b'{"message": "declined"}' if method == "decline" else b"{}"
        self.send_response(402 if method == "decline" else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Provider(ThreadingHTTPServer):
    request_queue_size = 128
    requests = {}  # by idempotency key


class Live(Solo):
    def __init__(self, cluster, language, *node_flags):
        self.provider = Provider(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.provider.serve_forever, daemon=True).start()
        outside = cluster.workdir / "outside.conf"
        outside.write_text(f"[plays.v1.Provider]\nurl = http://127.0.0.1:{self.provider.server_port}\nprotocol = rest\n")
        super().__init__(cluster, free_port(), *node_flags, gateway_flags=("--outside-file", outside))
        self.ctl("app", "new", "plays", "--lang", language)
        for name in ("plays.proto", *SOURCES[language]):
            shutil.copy(HERE / "plays" / name, self.workdir / "plays" / name)
        self.ctl("app", "deploy", "plays", "--yes")

    def play(self, method, message, headers=None):
        return self.call("plays.v1.Plays", method, message, headers)

    def run(self, number, program, headers=None):
        return self.play("Run", {"program": number, "ops": [op._asdict() for op in program.ops]},
                         {"Idempotency-Key": f"program-{number}", "Connect-Timeout-Ms": "300000", **(headers or {})})

    def requests(self):
        return sorted(list(self.provider.requests.values()))

    def is_idle(self):
        return "not ended: 0" in self.ctl("task", "list").stdout
