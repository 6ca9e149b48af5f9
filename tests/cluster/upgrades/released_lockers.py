"""What a cluster of 6cfbd354 stored opens with every row, from its data directories and from its dumps. Its waiting calls finish, some
before the step to the newest level and some after. Its module still deploys, and its source builds unchanged."""
from lib import cluster as c
from lib import lockers, scenario
from lib.process import wait_until
from lib.samples import unpack
from lib.stored_lockers import BILLING, EXPECTED, KEYS, start_from_directories


def rows_and_calls(cluster, billing):
    # A ready node may still be executing its journal. After this read, the gateway's reads see all of it.
    assert lockers.call(cluster, "List", {"site": next(iter(EXPECTED))}, **{"maroon-read": "latest"}).status == 200
    cluster.wait_level(0, 7, 60)  # the release's level
    assert {site: lockers.rows(cluster, site) for site in EXPECTED} == EXPECTED
    for number in range(1, 5):
        lockers.finish_hold(cluster, number)
    cluster.ctl("app", "deploy", cluster.copy_application(lockers.SAMPLE / "lockers"), "--yes")
    wait_until(lambda: not any(cluster.status(index)["notUpgradable"] for index in range(3)), 60, "the nodes know each other's programs")
    cluster.ctl("upgrade")
    wait_until(lambda: all(cluster.status(index)["level"] == c.LEVEL for index in range(3)), 60, "every node has executed the step")
    for number in range(5, 9):
        lockers.finish_hold(cluster, number)
    cluster.ctl("app", "deploy", lockers.SAMPLE / "lockers.wasm", "--yes")
    for number in range(9, 11):
        lockers.finish_hold(cluster, number)
    billing.open.set()
    assert lockers.bill(cluster, 5).json() == {"id": "5", "proof": lockers.PROOF}
    assert len(billing.keys) == 1, billing.keys
    for site, rows in EXPECTED.items():
        assert [row for row in lockers.rows(cluster, site) if int(row["id"]) > 10] == [row for row in rows if int(row["id"]) > 10]
    cluster.wait_equal()


def from_directories(cluster):
    rows_and_calls(cluster, start_from_directories(cluster))


def from_dumps(cluster):
    def restore():
        cluster.ctl("restore", "--store-url", f"dir:{cluster.workdir}/dumps", "--cluster", "main", "--segment-bytes", 1 << 20,
                    "--etcd-endpoints", cluster.etcd.endpoints, *(cluster.workdir / f"n{index}.data" for index in range(3)), admin=False)

    unpack(lockers.SAMPLE / "lockers-dumps.tar.xz", cluster.workdir)
    cluster.start_network()
    billing = lockers.Billing(cluster, BILLING)
    cluster.start_rest(etcd=1, node_keys=KEYS, gateway_keys={"outside-file": billing.file}, before_nodes=restore)
    cluster.ctl("task", "resume", "--all", "--yes")
    rows_and_calls(cluster, billing)


if __name__ == "__main__":
    for source in (from_directories, from_dumps):
        scenario.main(source, programs=(c.NODE, c.GATEWAY, c.CTL))
