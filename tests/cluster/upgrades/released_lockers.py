"""What a cluster of 6cfbd354 stored opens and upgrades with every row, from its data directories and from its dumps, and a year later
without one member. Its waiting calls finish. Its module still deploys, and its source builds unchanged."""
from lib import cluster as c
from lib import lockers, samples, scenario
from lib.stored_lockers import EXPECTED, start_from_directories


def rows_and_calls(cluster, billing):
    assert {site: lockers.rows(cluster, site) for site in EXPECTED} == EXPECTED
    for number in range(1, 5):
        lockers.finish_hold(cluster, number)
    cluster.ctl("app", "deploy", cluster.copy_application(lockers.SAMPLE / "lockers"), "--yes")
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
    rows_and_calls(cluster, start_from_directories(cluster, kills=True))


def late_without_a_member(cluster):
    rows_and_calls(cluster, start_from_directories(cluster, lost=1, later_s=samples.YEAR_S))


def from_dumps(cluster):
    cluster.start_network()
    billing = lockers.Billing(cluster, samples.ANY_AGE)
    samples.restore(cluster, *samples.unpack_store(cluster, lockers.SAMPLE / "lockers-dumps.tar.xz"))
    samples.upgrade(cluster)
    cluster.add_gateway(keys={"outside-file": billing.file})
    cluster.ctl("task", "resume", "--all", "--reconciled", "--yes")
    rows_and_calls(cluster, billing)


if __name__ == "__main__":
    for source in (from_directories, late_without_a_member, from_dumps):
        scenario.main(source, programs=(c.NODE, c.GATEWAY, c.CTL))
