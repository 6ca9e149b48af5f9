"""maroonctl's progress line, on a pseudo-terminal, against a mock node.
test_progress.py MAROONCTL DEPLOYED_STATE"""
import fcntl
import hashlib
import http.server
import json
import os
import pathlib
import re
import struct
import subprocess
import sys
import tempfile
import termios
import threading
import time
import urllib.parse

ERASE = "\r\033[K"
MODULE = b"m" * 4000
CODE = hashlib.blake2b(MODULE, digest_size=32).hexdigest()
REDRAW_S = 0.15  # longer than the interval between two redraws


class Node(http.server.BaseHTTPRequestHandler):
    state = b""
    orders = []
    versions = []  # the module's successive states; each request for the list advances by one

    def do_GET(self):
        path = self.path.partition("?")[0]
        if path == "/v1/snapshot":
            self.send(200, Node.state)
        elif path == "/v1/applications":
            time.sleep(REDRAW_S)
            versions = [{"code": CODE, "name": "shop", "version": "1", **version} for version in Node.versions[:1]]
            Node.versions = Node.versions[1:] or Node.versions
            self.send(200, {"leads": True, "level": "8", "uploads": CODE, "orders": Node.orders, "applications": versions})
        else:
            self.send(200, {"/v1/status": {"execSeq": "40", "role": "leader"},
                            "/v1/applications/plan": {"name": "shop", "plan": []}}[path])

    def do_POST(self):
        path, _, query = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query))
        if path == "/v1/applications/activate":
            Node.versions = [{"status": "active", "ready": True}]
        portion = {"count": "7", "after": "0" if "after" in query else "9"}
        Node.orders.append({"nonce": query["nonce"], "code": "ok", "message": json.dumps(portion)})
        self.send(202, {})

    def send(self, status, answer):
        body = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format, *arguments):
        pass


def on_terminal(command, columns=100, terminal="xterm"):
    """Returns all that the command writes to a terminal."""
    ours, theirs = os.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 24, columns, 0, 0))
    shown = b""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs, env={**os.environ, "TERM": terminal}) as process:
        os.close(theirs)
        try:
            while more := os.read(ours, 4096):
                shown += more
        except OSError:  # the process has closed the terminal
            pass
        os.close(ours)
    assert process.returncode == 0, shown
    return shown.decode().replace("\r\n", "\n")


def screen(shown):
    """The text that remains visible."""
    return "\n".join(line.rpartition(ERASE)[2] for line in shown.split("\n"))


def main():
    node = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
    threading.Thread(target=node.serve_forever, daemon=True).start()
    ctl = [sys.argv[1], "--admin", f"127.0.0.1:{node.server_address[1]}"]
    with tempfile.TemporaryDirectory() as directory:
        state, module = pathlib.Path(directory, "state"), pathlib.Path(directory, "shop.wasm")
        subprocess.run([sys.argv[2], state], check=True)
        Node.state = state.read_bytes()
        module.write_bytes(MODULE)
        Node.versions = [*[{"status": "coming", "receivedBytes": "1000"}] * 2, *[{"status": "stored"}] * 4,
                         {"status": "stored", "ready": True}]
        shown = on_terminal([*ctl, "app", "deploy", module, "--yes"])
    for line in ("Uploading [#####               ]  25%  1.0/4.0 kB", "100%  4.0/4.0 kB", "0%  0/1 nodes", "100%  1/1 nodes", "Activating"):
        assert line in shown, (line, shown)
    assert screen(shown) == f"shop {CODE[:12]}\nshop 1 ({CODE[:12]}) is served by 1 of 1 nodes\n", shown

    shown = on_terminal([*ctl, "task", "pause", "--all", "--yes"])
    assert "calls  7 changed" in shown and "calls  14 changed" in shown and screen(shown) == "pause: 14 calls\n", shown

    rows = [*ctl, "app", "rows"]
    piped = subprocess.run(rows, capture_output=True, text=True, check=True)
    assert piped.stdout and not piped.stderr, piped
    shown = on_terminal(rows)
    assert re.search(r"Downloading \[#{20}\] 100%  ([0-9.]+)/\1 [kM]B", shown) and screen(shown) == piped.stdout, shown
    assert on_terminal(rows, terminal="dumb") == piped.stdout
    lines = on_terminal(rows, columns=30).split(ERASE)[:-1]
    assert max(map(len, lines)) == 29, lines


if __name__ == "__main__":
    main()
