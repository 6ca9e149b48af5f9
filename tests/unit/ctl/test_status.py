"""`maroonctl status`, of nodes that this test plays: one that waits for a restore, and one with readers. test_status.py MAROONCTL"""
import http.server
import json
import re
import subprocess
import sys
import threading

WAITING = {"status": "waiting", "message": "run `maroonctl restore`", "reason": "busy", "empty": True, "node": 2}
READERS = [{"id": "1", "name": "current", "connected": True, "retainsAfter": "5", "lagMs": "40"},
           {"id": "2", "name": "older", "connected": True, "retainsAfter": "5"},
           {"id": "3", "name": "slow", "connected": True, "retainsAfter": "5", "lagMs": "95000"},
           {"id": "4", "name": "halted", "connected": True, "retainsAfter": None, "lagMs": "0"},
           {"id": "5", "name": "gone", "connected": False, "retainsAfter": "5", "lagMs": "0"}]


def serve(code, page):
    class Node(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(page).encode()
            self.send_response(code if self.path == "/v1/status" else 404)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format, *arguments):
            pass
    node = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
    threading.Thread(target=node.serve_forever, daemon=True).start()
    return f"127.0.0.1:{node.server_address[1]}"


def main():
    cut_off = [{**reader, "connected": False} for reader in READERS]
    admins = [serve(200, {"node": 0, "role": "follower", "execSeq": "9", "readers": cut_off}),
              serve(200, {"node": 1, "role": "leader", "execSeq": "9", "readers": READERS}), serve(503, WAITING)]
    done = subprocess.run([sys.argv[1], "--admin", ",".join(admins), "status"], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and "no answer" not in done.stdout, done
    assert re.search(rf"^2 +{admins[2]} +waiting", done.stdout, re.M), done
    assert f"{admins[2]} is waiting: run `maroonctl restore`" in done.stdout, done
    assert re.findall(r"^WARNING: reader (\w+ has [^;]+)", done.stdout, re.M) == [
        "slow has stalled, and has not been current for 95 s", "halted has stopped serving data", "gone has stopped responding"], done

    for reason in ({}, {"reason": "denied"}):
        refusing = serve(403, {"message": "this needs the role read", **reason})
        done = subprocess.run([sys.argv[1], "--admin", refusing, "status"], capture_output=True, text=True, timeout=60, check=False)
        assert "HTTP status 403" in done.stderr and "another HTTP server" not in done.stderr, done


if __name__ == "__main__":
    main()
