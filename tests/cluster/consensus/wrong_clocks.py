"""One wrong wall clock moves nothing. A jump of a year waits for an operator, and a rewind takes it back: what that does to sleeps,
waits, schedules, expiring rows and idempotency keys, and to a restart, a reader, a dump and a restore afterwards."""
import json
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from lib import cluster as c
from lib import feed, http, local, maroonctl, samples, scenario, typescript, wall_clock
from lib.desk import Desk
from lib.process import Process, wait_until
from lib.reader import READER, Reader

SERVICE = "almanac.v1.Almanac"
SOURCE = c.ROOT / "tests/cluster/apps/almanac"
HOUR, DAY = 3600, 86400
YEAR = 365 * DAY
START = -int(time.time()) % DAY + HOUR  # the correct clocks start at 01:00, because Daily runs at midnight
NODE_WRONG, TIME_WRONG, JUMP_WAITS = "a node's wall clock is wrong", "the cluster's logical time is wrong", "a jump of logical time waits"
STALLED = "commits have stopped"
DAILY, HOUR_ROW, LONG_ROW, HOUR_SLEEP, LONG_SLEEP, HOUR_WAIT, KEYED, LATE_KEYED, LATE_SLEEP, LATE_WAIT, NEW_ROW, OTHER = range(12)
EARLY_ROW, TIE_ROW = 12, 13


class Almanac:
    def __init__(self, cluster, nodes, folder=None):
        self.cluster, self.calls = cluster, 0
        (cluster.workdir / "store").mkdir()
        self.keys = {**c.CALM, "idle-epoch-ms": 0, "dump-interval-s": 0, "store-url": f"dir:{cluster.workdir / 'store'}"}
        wall_clock.shift_clocks(cluster, apart=[f"n{index}" for index in range(nodes)])
        self.set_clocks(0)
        cluster.start(nodes=nodes, etcd=1, node_keys=self.keys)
        cluster.deploy(folder or cluster.copy_application(SOURCE))

    def set_clocks(self, seconds, *indexes):
        wall_clock.set_clocks(self.cluster, START + seconds, [f"n{index}" for index in indexes or range(3)])

    def call(self, method, note, seconds=0, key=None, status=200, until_date=False, **headers):
        self.calls += 1
        headers.update({"idempotency-key": key or f"call-{self.calls}", "maroon-read": "latest"})
        request = {"id": note, "seconds": seconds, "untilDate": until_date}
        return http.call_until(http.has_result, self.cluster.gateway_addresses[0], SERVICE, method, request, headers).expect(status).json()

    def begin(self, method, note, seconds, until_date=False):
        task = self.call(method, note, seconds, status=202, until_date=until_date, prefer="respond-async")["id"]
        wait_until(lambda: http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{task}").json().get("state") == "waiting",
                   60, "it waits")

    def expect(self, writes):
        """The time must be as expected before, so that what is absent had its chance."""
        def seen():
            return {note: self.call("Get", note).get("writes", 0) for note in writes}
        self.call("Put", OTHER)
        wait_until(lambda: seen() == writes, 60, f"the notes are {writes}")

    def keys_hold(self, *notes):
        assert [self.call("Put", note, key=f"key-{note}")["writes"] for note in notes] == [1] * len(notes)

    def expect_time(self, seconds):
        self.call("Put", OTHER)
        wall_clock.wait_ahead(self.cluster, START + seconds, f"logical time is {seconds} s ahead")

    def expect_alarms(self, *expected):
        """As (node or "leader", the start of its text)."""
        def raised():
            states = [self.cluster.status(index) for index in range(len(self.cluster.nodes))]
            return [(index if text == NODE_WRONG else state["role"], text) for index, state in enumerate(states)
                    for text in (NODE_WRONG, TIME_WRONG, JUMP_WAITS) if any(alarm.startswith(text) for alarm in state["alarms"])]
        wait_until(lambda: raised() == list(expected), 60, f"the alarms are {expected}")

    def restart_with(self, seconds):
        for node in self.cluster.nodes:
            node.kill()
        self.set_clocks(seconds)
        for node in self.cluster.nodes:
            node.start()
        for index in range(len(self.cluster.nodes)):
            self.cluster.wait_executed(index)

    def dump(self):
        seq, _ = self.cluster.wait_equal()
        index = self.cluster.leader()
        assert http.request(self.cluster.admin(index), "/v1/dump", method="POST").status == 202
        wait_until(lambda: int(self.cluster.status(index)["dumps"]["lastSeq"]) >= seq, 60, "the dump is written")


def one_wrong_clock(a):
    cluster, wrong = a.cluster, a.cluster.leader()
    for seconds in (5 * HOUR, -3 * DAY):
        a.set_clocks(seconds, wrong)
        wait_until(lambda: abs(cluster.metric(wrong, "maroon_wall_clock_offset_seconds") - seconds) < 60, 60, "the gauge shows it")
        a.expect_alarms((wrong, NODE_WRONG))
        assert (cluster.status(wrong)["dumps"]["latestAgeS"] or 0) < HOUR  # null if the leader has changed since the dump
        for to in ((wrong + 1) % 3, wrong):
            wait_until(lambda: cluster.try_ctl("leader", "--handover", "--to", to).returncode == 0, 60, f"n{to} leads")
        a.expect_time(0)
    wait_until(lambda: f"wall clock of node {wrong}: 3 d behind" in cluster.try_ctl("clock", "show").stdout, 60, "maroonctl shows it")
    a.set_clocks(0)
    a.expect_alarms()


def jump(a):
    a.restart_with(YEAR)
    a.expect_alarms(("leader", JUMP_WAITS))
    assert JUMP_WAITS in a.cluster.try_ctl("status").stdout
    assert "nothing was changed" in a.cluster.ctl("clock", "rewind", "--yes")
    assert "needs confirmation" in a.cluster.try_ctl("clock", "confirm").stderr
    a.cluster.ctl("task", "pause", "--all", "--yes")
    a.cluster.ctl("task", "resume", "--all", "--yes")  # this is no restore
    wall_clock.wait_ahead(a.cluster, START, "logical time has not moved")
    with ThreadPoolExecutor() as pool:
        put = pool.submit(a.call, "Put", EARLY_ROW, HOUR)
        wait_until(lambda: put.done() or STALLED in a.cluster.try_ctl("status").stdout, 60, "the transaction waits")
        maroonctl.run("clock", "confirm", "--yes", admin=a.cluster.admin((a.cluster.leader() + 1) % 3))
        put.result()
    a.expect_time(YEAR)
    a.expect_alarms()
    a.expect({DAILY: 1, EARLY_ROW: 1, HOUR_ROW: 0, LONG_ROW: 1, HOUR_SLEEP: 1, LONG_SLEEP: 0, HOUR_WAIT: 0})
    a.keys_hold(KEYED, LATE_KEYED)
    a.begin("Sleep", LATE_SLEEP, HOUR)
    a.begin("Wait", LATE_WAIT, HOUR)


def rewind(a):
    a.set_clocks(0)
    a.expect_alarms(("leader", TIME_WRONG))
    assert abs(a.cluster.metric(a.cluster.leader(), "maroon_logical_time_offset_seconds") - YEAR) < 60
    a.cluster.ctl("clock", "rewind", "--yes")
    a.expect_time(0)
    a.expect_alarms()
    a.call("Put", NEW_ROW, HOUR)
    a.expect({DAILY: 1, NEW_ROW: 1, LATE_SLEEP: 0, HOUR_WAIT: 0, LATE_WAIT: 0})
    a.keys_hold(KEYED, LATE_KEYED)
    a.cluster.wait_equal()  # the lines come from the first node, which may lag
    notes = [int(line.split()[-1]) for line in a.cluster.ctl("app", "logs").splitlines() if "Almanac/Put" in line]
    assert notes.index(LATE_KEYED) < notes.index(NEW_ROW), notes


def next_day(a):
    """The first node's clock stops during the outage, and the last node returns late."""
    cluster = a.cluster
    for node in cluster.nodes:
        node.kill()
    a.set_clocks(DAY, 1, 2)
    for node in cluster.nodes[:2]:
        node.start()
    with ThreadPoolExecutor() as pool:
        put = pool.submit(a.call, "Put", TIE_ROW, HOUR)
        wait_until(lambda: put.done() or STALLED in cluster.try_ctl("status").stdout, 60, "the transaction waits")
        cluster.nodes[2].start()
        put.result()
    a.set_clocks(DAY)
    cluster.wait_executed(2)
    a.expect_time(DAY)
    a.expect({DAILY: 2, TIE_ROW: 1, NEW_ROW: 0, LONG_ROW: 1, LATE_SLEEP: 1, LONG_SLEEP: 0, HOUR_WAIT: 0, LATE_WAIT: 0})
    a.keys_hold(KEYED, LATE_KEYED)


def read_changes(reader, follower):
    reader.wait_current()
    follower.wait_for(lambda replica: LATE_SLEEP in (replica.table("almanac.Note") or {}), "the feed has the last sleep")
    follower.stop()
    last = json.loads(reader.request(f"/v1/changes?follow=0&after={follower.replica.cursor}").body.splitlines()[-1])
    assert abs(int(last["timeUs"]) / 1e6 - time.time() - START - DAY) < 600, last


def restore(a, rewound_seq):
    cluster = a.cluster
    a.dump()
    query = f"select count(*) from almanac_note where id = {NEW_ROW}"
    assert cluster.ctl("sql", "--epoch", rewound_seq, "--store-url", a.keys["store-url"], "--format", "csv", query,
                       admin=False).split()[-1] == "1"
    for process in cluster.gateways + cluster.nodes:
        process.kill()
    directories = [cluster.workdir / f"n{index}.data" for index in range(3)]
    for directory in directories:
        shutil.rmtree(directory)
    cluster.ctl("restore", "--store-url", a.keys["store-url"], "--cluster", "second", "--etcd-endpoints", cluster.etcd.endpoints,
                *directories, admin=False)
    a.set_clocks(3 * YEAR)
    for index in range(3):
        cluster.nodes[index] = cluster._node(index, {**a.keys, "cluster": "second", "store-url": ""}).start()
    for index in range(3):
        cluster.wait_executed(index)
    cluster.gateways[0].start()
    a.expect_alarms(("leader", JUMP_WAITS))
    wall_clock.wait_ahead(cluster, START + DAY, "logical time has not moved")
    cluster.ctl("task", "resume", "--all", "--yes")
    a.expect_time(3 * YEAR)
    a.expect_alarms()
    a.expect({DAILY: 3, LONG_ROW: 0, LONG_SLEEP: 1, HOUR_WAIT: 0, LATE_WAIT: 0})
    a.keys_hold(KEYED, LATE_KEYED)
    cluster.wait_equal()


def three_nodes(cluster):
    a = Almanac(cluster, 3)
    reader = Reader(cluster)
    follower = feed.Follower([reader], lambda replica, records: None)
    a.call("Put", HOUR_ROW, HOUR)
    a.call("Put", LONG_ROW, 2 * YEAR)
    a.begin("Sleep", HOUR_SLEEP, HOUR)
    a.begin("Sleep", LONG_SLEEP, 2 * YEAR)
    a.begin("Wait", HOUR_WAIT, HOUR)
    a.keys_hold(KEYED)
    a.dump()
    one_wrong_clock(a)
    jump(a)
    rewind(a)
    rewound_seq, _ = cluster.wait_equal()
    next_day(a)
    read_changes(reader, follower)
    reader.process.stop()
    restore(a, rewound_seq)


def single_node(cluster):
    """It boots once with a hardware clock in local time."""
    a = Almanac(cluster, 1)
    a.restart_with(2 * HOUR)
    a.expect_time(2 * HOUR)
    a.begin("Sleep", LATE_SLEEP, HOUR, until_date=True)
    a.begin("Sleep", HOUR_SLEEP, HOUR)
    a.restart_with(0)
    a.expect_alarms(("leader", TIME_WRONG))
    cluster.ctl("clock", "rewind", "--yes")
    a.expect_time(0)
    a.expect_alarms()
    assert "/v1/clock/rewind" in (cluster.workdir / "n0.data/audit.log").read_text()
    a.restart_with(2 * HOUR)
    a.expect({HOUR_SLEEP: 1, LATE_SLEEP: 0})
    a.restart_with(4 * HOUR)
    a.expect({LATE_SLEEP: 1})


def write_in_doubt(cluster):
    """The service forgets its keys during an outage, which the node's clock misses."""
    wall_clock.shift_clocks(cluster, apart=["n0"])
    desk = Desk(cluster, {"durability": "disk"})
    desk.bank.answer = lambda method, message: desk.bank.echoes.wait() and {}
    desk.bank.echoes.clear()
    call = desk.begin("Pay", {"wish": "in doubt"})
    wait_until(lambda: desk.bank.requests, 60, "the charge arrives")
    for process in cluster.gateways + cluster.nodes:
        process.kill()
    desk.bank.echoes.set()
    wall_clock.set_clocks(cluster, 2 * DAY)
    for process in cluster.nodes + cluster.gateways:
        process.start()
    cluster.wait_executed(0)
    wait_until(lambda: "by the gateway's clock" in desk.ctl("task", "show", call) or len(desk.bank.requests) > 1, 240,
               "the charge waits or is sent")
    assert len(desk.bank.requests) == 1 and not desk.json("task", "held")
    wall_clock.set_clocks(cluster, 2 * DAY, ["n0"])
    wait_until(lambda: cluster.try_ctl("clock", "confirm", "--yes") and desk.json("task", "held"), 120, "the charge is held")
    assert len(desk.bank.requests) == 1


def app_dev(cluster):
    """The laptop sleeps for a month."""
    port = local.free_port()
    wall_clock.shift_clocks(cluster)
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", cluster.copy_application(SOURCE)], cluster.workdir, environment={
        **cluster._environment("dev"), "PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(cluster.workdir)}).start()
    cluster.others.append(dev)
    wait_until(lambda: "is served after" in dev.log_path.read_text(), 120, "it serves", alive=[dev])
    wall_clock.set_clocks(cluster, 30 * DAY)
    wait_until(lambda: int(http.request(f"127.0.0.1:{port + 1}", "/v1/status").json()["logicalTimeUs"]) / 1e6 > time.time() + 29 * DAY, 60,
               "time has jumped", alive=[dev])
    dev.stop()


def released_level(cluster):
    """Only the leader has samples, which it renews."""
    def alarms():
        return " ".join(cluster.status(leader)["alarms"])
    wall_clock.shift_clocks(cluster, apart=["n0", "n1", "n2"])
    cluster.start_network()
    samples.start(cluster, samples.SAMPLES / "6cfbd354/lockers-cluster.tar.xz")
    leader, _ = samples.settle(cluster.nodes, cluster.admin_addresses())
    wall_clock.wait_ahead(cluster, 0, "time has jumped from that of the release, without confirmation")
    wall_clock.set_clocks(cluster, HOUR, [f"n{(leader + 1) % 3}"])
    wait_until(lambda: f"{NODE_WRONG}: that of node {(leader + 1) % 3} " in alarms(), 60, "the leader names the follower")
    wall_clock.set_clocks(cluster, -HOUR, ["n0", "n1", "n2"])
    wait_until(lambda: TIME_WRONG in alarms() and NODE_WRONG not in alarms(), 60, "the leader reports the time")
    assert "maroonctl upgrade" in cluster.try_ctl("clock", "rewind", "--yes").stderr
    samples.upgrade(cluster, kills=False)
    cluster.ctl("clock", "rewind", "--yes")
    wall_clock.wait_ahead(cluster, -HOUR, "time has moved back")
    cluster.restart()
    cluster.wait_equal()


def typescript_timers(cluster):
    """The engine keeps the deadlines of pending timers in the call's memory."""
    folder = cluster.workdir / "almanac"
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    maroonctl.run("app", "new", "almanac", "--lang", "ts", cwd=cluster.workdir)
    shutil.rmtree(folder / "test")
    shutil.copy(SOURCE / "almanac.proto", folder)
    shutil.copytree(SOURCE.with_name("almanac_ts"), folder, dirs_exist_ok=True)
    a = Almanac(cluster, 1, folder)
    a.restart_with(2 * DAY)
    a.call("Put", LATE_SLEEP)
    for _ in range(2):
        a.call("Put", HOUR_SLEEP)
    a.begin("Sleep", HOUR_SLEEP, HOUR, until_date=True)
    a.begin("Sleep", LATE_SLEEP, HOUR)
    a.set_clocks(0)
    a.expect_alarms(("leader", TIME_WRONG))
    cluster.ctl("clock", "rewind", "--yes")
    a.call("Put", LATE_SLEEP)
    a.expect({LATE_SLEEP: 2})
    a.restart_with(2 * HOUR)
    a.expect({LATE_SLEEP: 3, HOUR_SLEEP: 2})
    a.restart_with(2 * DAY + 2 * HOUR)
    a.expect({HOUR_SLEEP: 3})


if __name__ == "__main__":
    scenario.need_programs(wall_clock.LIBRARY)
    if "--typescript" in sys.argv:
        typescript.download(c.absolute(c.BUILD))
        scenario.application(typescript_timers)
    elif "--small" in sys.argv:
        scenario.application(single_node)
        scenario.application(write_in_doubt)
        scenario.main(app_dev, root=False)
    elif "--released" in sys.argv:
        scenario.main(released_level)
    else:
        scenario.application(three_nodes, programs=[READER], secure=False)
