"""`maroonctl app rows`, of a node that this test plays: the rows of a deployed application, and what is said when there are none.
test_rows.py MAROONCTL DEPLOYED_STATE"""
import http.server
import pathlib
import subprocess
import sys
import tempfile
import threading

ROWS = """tally/Row {"id":"20","group":"3","rank":"4"}
tally/Row {"id":"300","group":"1","rank":"2"}
"""
OTHERS = 'tally/Other {"id":"5","group":"0","rank":"7"}\n'


def main():
    with tempfile.TemporaryDirectory() as name:
        file = pathlib.Path(name, "state")
        subprocess.run([sys.argv[2], file], check=True)
        state = file.read_bytes()

    class Node(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = {"/v1/status": b'{"role": "leader", "execSeq": "39", "executingSeq": "40"}',
                    "/v1/snapshot?poll=1&newer_than=39": state}.get(self.path)
            self.send_response(200 if body else 404)
            self.send_header("Content-Length", str(len(body or b"")))
            self.end_headers()
            self.wfile.write(body or b"")

        def log_message(self, format, *arguments):
            pass
    node = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
    threading.Thread(target=node.serve_forever, daemon=True).start()

    def rows(*words, status=0):
        done = subprocess.run([sys.argv[1], "--admin", f"127.0.0.1:{node.server_address[1]}", "app", "rows", *words], capture_output=True,
                              text=True, timeout=60, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr
    assert rows() == rows("tally") == ROWS + OTHERS, rows()
    assert rows("tally", "Other") == OTHERS
    assert "no such rows" in rows("tall", status=1)
    node.shutdown()
    node.server_close()
    assert "no node answers" in rows(status=1)


if __name__ == "__main__":
    main()
