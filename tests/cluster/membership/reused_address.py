"""A gateway and a reader wait for their own cluster while an unrelated one has its address. They follow a cluster that was restored under
another name, and one that was created again. So does a client that pauses between its calls. maroonctl, new gateways and new
connections refuse a list of nodes from two clusters."""
import time

from lib import cluster as c
from lib import http, scenario
from lib.connection import LIBRARY, Connection
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.rolling import logged
from lib.solo import Solo
from lib.local import free_port


def url_of(solo: Solo) -> str:
    return solo.connect_flags[1]


def follows_despite_pauses(connection: Connection) -> None:
    def call_and_pause() -> bool:
        time.sleep(1.2)
        return not connection.failure(0.5)
    wait_until(call_and_pause, 120, "the client follows")


def refuses_two_clusters(cluster: c.Cluster, solo: Solo) -> None:
    port = free_port()
    admin = f"127.0.0.1:{port + 1}"
    other = Process("other", [c.absolute(c.NODE), "--port", port, "--admin", admin, "--data-dir", "other"], cluster.workdir)
    cluster.others.append(other.start())
    wait_until(lambda: http.request(admin, "/readyz").status == 200, 120, "the other node is ready", alive=[other])
    for words in (("upgrade",), ("leader", "--handover"), ("member", "add", 1)):
        done = solo.ctl("--admin", f"{admin},{solo.admin}", *words, check=False)
        assert done.returncode == 1 and "different clusters" in done.stderr, done

    # Both nodes must answer within the first half second, which a busy machine can prevent.
    urls = (f"/ip4/127.0.0.1/udp/{port}", url_of(solo))

    def connection_refuses() -> str | None:
        with Connection(*urls) as connection:
            message = connection.failure(2)
        return message if "two clusters" in message else None
    message = wait_until(connection_refuses, 60, "a connection refuses both")
    assert "before it was sent" in message and '"main"' in message and '"second"' in message, message

    http_port = free_port()
    gateway = Process("mixed", [c.absolute(c.GATEWAY), "--http-port", http_port, "--node-urls", ",".join(urls)], cluster.workdir)
    cluster.others.append(gateway)

    def gateway_refuses() -> bool:
        gateway.start()
        wait_until(lambda: logged(gateway, "seeds_refused") or logged(gateway, "node_refused"), 60, "the gateway hears both")
        answer = wait_until(lambda: http.request(f"127.0.0.1:{http_port}", "/readyz"), 60, "the gateway responds")
        gateway.kill()
        return answer.status == 503 and b"two clusters" in answer.body
    wait_until(gateway_refuses, 120, "a gateway refuses both")

    other.kill()
    with Connection(*urls) as connection:
        assert not connection.failure(60), "a silent seed only delays the first call"


def run(cluster: c.Cluster) -> None:
    solo = Solo(cluster, free_port(), "--applications", "bank", secure=False)
    reader, command = Reader(cluster, solo), solo.node.command

    def replace_node(name: str, directory: str) -> None:
        solo.node.kill()
        solo.node.command = [*command, "--cluster", name, "--data-dir", str(cluster.workdir / directory)]
        solo.node.start()

    def expect_balance(balance: int) -> None:
        def deposit() -> http.Answer | None:
            answer = solo.call(c.BANK, "Deposit", {"account": "1", "amount": "1"}, {"idempotency-key": str(balance)})
            return answer if answer.status == 200 else None
        assert wait_until(deposit, 120, "the gateway serves", alive=[solo.node]).json() == {"balance": str(balance)}
        reader.wait_current()

    expect_balance(1)
    connection = Connection(url_of(solo))
    assert not connection.failure(60)
    assert reader.process.stop() == 0
    replace_node("staging", "unrelated")
    reader.start(wait=False)
    for process in (solo.gateway, reader.process):
        wait_until(lambda: logged(process, "node_refused"), 60, f"the {process.name} refuses the node", alive=[solo.node])
    wait_until(lambda: 'another cluster answers, "staging"' in connection.failure(1), 60, "the client names that cluster")
    replace_node("main", "data")
    expect_balance(2)
    assert reader.metric("maroon_reader_snapshots_total") == 0

    solo.ctl("restore", "--from-node", solo.admin, "--cluster", "second", "--applications", "bank", "--yes", "restored")
    replace_node("second", "restored")
    expect_balance(3)
    follows_despite_pauses(connection)
    connection.close()
    replace_node("second", "empty")
    expect_balance(1)
    assert logged(solo.gateway, "node_refused") == logged(reader.process, "node_refused") == 1
    refuses_two_clusters(cluster, solo)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER, LIBRARY), root=False)
