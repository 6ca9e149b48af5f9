"""A gateway and a reader wait for their own cluster while an unrelated one has its address. They follow a cluster that was restored under
another name, and one that was created again. maroonctl refuses a list of nodes from two clusters."""
from lib import cluster as c
from lib import http, scenario
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.rolling import logged
from lib.solo import Solo
from lib.local import free_port


def refuses_two_clusters(cluster: c.Cluster, solo: Solo) -> None:
    port = free_port()
    admin = f"127.0.0.1:{port + 1}"
    other = Process("other", [c.absolute(c.NODE), "--port", port, "--admin", admin, "--data-dir", "other"], cluster.workdir)
    cluster.others.append(other.start())
    wait_until(lambda: http.request(admin, "/readyz").status == 200, 120, "the other node is ready", alive=[other])
    for words in (("upgrade",), ("leader", "--handover"), ("member", "add", 1)):
        done = solo.ctl("--admin", f"{admin},{solo.admin}", *words, check=False)
        assert done.returncode == 1 and "different clusters" in done.stderr, done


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
    assert reader.process.stop() == 0
    replace_node("staging", "unrelated")
    reader.start(wait=False)
    for process in (solo.gateway, reader.process):
        wait_until(lambda: logged(process, "node_refused"), 60, f"the {process.name} refuses the node", alive=[solo.node])
    replace_node("main", "data")
    expect_balance(2)
    assert reader.metric("maroon_reader_snapshots_total") == 0

    solo.ctl("restore", "--from-node", solo.admin, "--cluster", "second", "--applications", "bank", "--yes", "restored")
    replace_node("second", "restored")
    expect_balance(3)
    replace_node("second", "empty")
    expect_balance(1)
    assert logged(solo.gateway, "node_refused") == logged(reader.process, "node_refused") == 1
    refuses_two_clusters(cluster, solo)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
