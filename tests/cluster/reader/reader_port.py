"""Who may use a reader's port without TLS, and when a reader refuses to start or to serve data."""
import contextlib
import http.client as http_client
import socket
import subprocess
import time

from lib import cluster as c
from lib import http, mock, scenario
from lib.local import free_port
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

TOKEN = "0123456789abcdef0123"
DATA = "/v1/tables"


def check_configuration(cluster, reader):
    def run(*flags):
        done = subprocess.run([c.absolute(READER), "--admin", reader.admins[0], *flags], cwd=cluster.workdir, capture_output=True,
                              text=True, timeout=120, check=False)
        return done.returncode, done.stdout + done.stderr
    for flags, status, words in (
            (["--check-config", "--listen", "0.0.0.0:5100"], 2, "would let other hosts read all data"),
            (["--check-config", "--gateway", "http://host/path"], 2, "write it as HOST:PORT"),
            (["--check-config", "--admin-token-file", "missing"], 2, "admin-token-file missing"),
            (["--check-config"], 0, "data-dir = ./.maroon-reader"),
            (["--help"], 0, "--changes-bytes"),
            (["--listen", reader.address], 1, "Address already in use"),
            (["--listen", "127.0.0.1:0", "--data-dir", cluster.workdir / "data"], 1, "another reader or a node uses it")):
        result = run(*flags)
        assert result[0] == status and words in result[1], (flags, result)


def check_browsers(reader):
    own = {"Origin": f"http://{reader.address}", "Sec-Fetch-Site": "same-origin"}
    for headers, status in (({}, 200), (own, 200), ({"Host": "localhost:1"}, 200), ({"Host": "rebound.example"}, 403),
                            ({"Origin": "http://other.example"}, 403), ({"Origin": "http://127.0.0.1:1"}, 403), ({"Origin": "null"}, 403),
                            ({"Sec-Fetch-Site": "same-site"}, 403), ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, 403)):
        for path in ("/v1/status", DATA):
            assert reader.request(path, headers=headers).status == status, (path, headers)
    assert reader.request("/healthz", headers={"Host": "balancer.example"}).status == 200


def check_requests(reader):
    assert reader.request("/nothing").status == 404 and reader.request("/v1/status", "POST").status == 405
    assert reader.request("/v1/status", "HEAD").status == 200
    assert reader.request("/v1/sql", "POST", headers={"Content-Length": str(9 << 20)}).status == 413
    host, port = reader.address.split(":")
    idle = [socket.create_connection((host, port), 120) for _ in range(300)]
    for connection in idle:
        connection.sendall(b"GET")
    assert reader.request("/v1/status").status == 200, "idle connections lock nobody out"
    for connection in idle:
        connection.close()


def check_token(cluster, solo):
    path = cluster.workdir / "token"
    path.write_text(TOKEN)
    reader = Reader(cluster, solo, "with-token", {"admin-token-file": path})
    assert http.request(reader.address, DATA).status == 401 and http.request(reader.address, "/metrics").status == 200
    assert reader.request(DATA, headers={"authorization": f"Bearer {TOKEN}x"}).status == 401
    assert reader.request(DATA, headers={"Host": "reader.example"}).status == 200
    with reader.open("/v1/changes?after=now") as stream:
        assert stream.status == 200 and stream.readline()
        path.write_text(TOKEN[::-1])
        with contextlib.suppress(http_client.IncompleteRead):
            for _ in range(120):  # the feed sends a line every second
                stream.read1()
            raise AssertionError("a stream outlives its token")


def check_node_token(cluster):
    """A node's stream ends with its token too."""
    path, port = cluster.workdir / "node-token", free_port()
    path.write_text(TOKEN)
    admin = f"127.0.0.1:{port + 1}"
    node = Process("guarded", [c.absolute(c.NODE), *c.flags({
        "applications": "echo", "port": port, "admin": admin, "data-dir": cluster.workdir / "guarded", "admin-token-file": path,
        "admin-token-for": "data"})], cluster.workdir)
    cluster.others.append(node.start())
    wait_until(lambda: http.request(admin, "/readyz").status == 200, 300, "the node is ready", alive=[node])
    with contextlib.closing(http.connect(admin, 120)) as connection:
        connection.request("GET", "/v1/log-range?after=1000000&follow=1", headers={"authorization": f"Bearer {TOKEN}"})
        stream = connection.getresponse()
        assert stream.status == 200 and len(stream.read(24)) == 24, "three keep-alives arrive"
        path.write_text(TOKEN[::-1])
        assert len(stream.read(480)) < 480, "a stream outlives its token"
    assert node.stop() == 0


def wait_stopped(reader, words):
    status = wait_until(lambda: (now := reader.status())["state"] == "stopped" and now, 120, "the reader stops", alive=[reader.process])
    assert words in status["notReady"] and words in status["alarms"][0], status
    assert reader.request("/readyz").status == 503 and reader.metric("maroon_reader_serving") == 0
    assert reader.metric('maroon_alarm{alarm="reader_stopped"}') == 1 and reader.metric('maroon_alarm{alarm="certificate_expires"}') == 0
    answer = reader.request(DATA)
    assert answer.status == 503 and words in answer.json()["message"], answer


def check_fake_node(cluster, solo):
    """The node fails to send snapshots, and then moves to an unknown level."""
    status, asked = {"role": "leader", "level": c.LEVEL, "clusterId": "1", "resultHash": "00" * 32}, []

    def respond(request):
        if request.path.startswith("/v1/snapshot"):
            asked.append(time.monotonic())
        else:
            request.reply(200, status)
    with mock.Server(respond, keep_alive=False) as node:
        reader = Reader(cluster, solo, "too-old", {"admin": f"127.0.0.1:{node.server_port}"}, wait=False)
        wait_until(lambda: len(asked) >= 4, 120, "the reader asks again", alive=[reader.process])
        assert asked[3] - asked[2] >= 1.99, "the pauses between snapshots grow"
        status["level"] = 99
        wait_stopped(reader, "the cluster is at level 99")
        assert reader.process.stop() == 0


def check_divergence(solo, reader):
    """The node's bank computes another result than the reader's."""
    assert solo.call(c.BANK, "Deposit", {"account": "13", "amount": "1"}).json() == {"balance": "2"}
    wait_stopped(reader, "has diverged")
    own_id = (reader.data_dir / "reader-id").read_text()
    wait_until(lambda: [entry["retainsAfter"] for entry in http.request(solo.admin, "/v1/status").json()["readers"]
                        if entry["id"] == own_id] == [None], 120, "the node retains nothing for it")
    reader.restart()
    reader.wait_current()
    assert reader.metric("maroon_reader_snapshots_total") == 1, "it does not trust its own state again"


def port(cluster):
    solo = Solo(cluster, free_port(), "--applications", "bank,echo", node=c.DIVERGING, secure=False)
    reader = Reader(cluster, solo)
    check_configuration(cluster, reader)
    check_browsers(reader)
    check_requests(reader)
    check_token(cluster, solo)
    wait_stopped(Reader(cluster, solo, "other-applications", {"applications": "echo"}, wait=False), "set `applications` as on the nodes")
    check_fake_node(cluster, solo)
    check_node_token(cluster)
    check_divergence(solo, reader)


if __name__ == "__main__":
    scenario.main(port, programs=(c.NODE, c.DIVERGING, c.GATEWAY, READER), root=False)
