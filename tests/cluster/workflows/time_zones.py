"""Schedules in time zones run when Python's zoneinfo says: for whole years in the sandbox, and across a skipped hour on nodes whose own
zones differ. A deployment replaces a zone's rules."""
import datetime
import json
import os
import re
import shutil
import subprocess
import time
import zoneinfo
from unittest import mock

from lib import cluster as c
from lib import apps, http, maroonctl, scenario, wall_clock
from lib.process import wait_until

ZONES = ("Europe/Berlin", "Australia/Lord_Howe", "Africa/Casablanca")
EVERY = {"30 2 * * *": lambda at: (at.hour, at.minute) == (2, 30),
         "15,45 1-2 * * sun": lambda at: at.weekday() == 6 and at.hour in (1, 2) and at.minute in (15, 45),
         "45 * * * *": lambda at: at.minute == 45,
         "@monthly": lambda at: (at.day, at.hour, at.minute) == (1, 0, 0)}
METHODS = [(zone, every) for zone in ZONES for every in EVERY]
QUARTER = datetime.timedelta(minutes=15)


def utc(*parts):
    return datetime.datetime(*parts, tzinfo=datetime.timezone.utc)


def runs(zone, every, start, end):
    """Yields the runs after `start` and up to `end`, which are whole quarters of an hour."""
    rules = zoneinfo.ZoneInfo(zone) if isinstance(zone, str) else zone
    shown = start.astimezone(rules).replace(tzinfo=None)
    for number in range(1, (end - start) // QUARTER + 1):
        at = start + number * QUARTER
        before, shown = shown, at.astimezone(rules).replace(tzinfo=None)
        skipped = [before + step * QUARTER for step in range(1, (shown - before) // QUARTER)]
        if any(map(EVERY[every], skipped)) or (EVERY[every](shown) and (not shown.fold or every.split()[1:2] == ["*"])):
            yield at


def build(cluster, methods):
    folder = cluster.workdir / "zones"
    folder.mkdir(exist_ok=True)
    rpcs = "".join(f'rpc Run{i}(None) returns (None) {{ option (maroon.every) = "{every}"; option (maroon.zone) = "{zone}"; }}\n'
                   for i, (zone, every) in enumerate(methods))
    (folder / "zones.proto").write_text('syntax = "proto3"; package zones.v1; import "maroon/options.proto";\n'
                                        "option (maroon.semantics) = 2; message None {}\n"
                                        f"service Zones {{ rpc Idle(None) returns (None);\n{rpcs}}}\n")
    (folder / "zones.c").write_text('#include "zones.h"\n' + "".join(
        f"enum mrn_code zones_{name}(const struct zones_none *request, struct zones_none *response) {{\n"
        '    mrn_log(MRN_LOG_INFO, "runs");\n    return MRN_CODE_OK;\n}\n' for name in ("idle", *(f"run{i}" for i in range(len(methods))))))
    (folder / "Makefile").write_text(apps.makefile("zones"))
    maroonctl.run("app", "build", folder)
    return folder / "zones.wasm"


def logged_runs(text):
    return [(int(number), datetime.datetime.fromisoformat(f"{minute}+00:00"))
            for minute, number in re.findall(r"(\d{4}-\d\d-\d\dT\d\d:\d\d):\S+ +info +zones\.v1\.Zones/Run(\d+)", text)]


def check_year(idle, module, year):
    start, end = utc(year, 1, 2), utc(year, 1, 2) + datetime.timedelta(days=360)
    commands = [{"op": "skip", "us": int((start - utc(2026, 1, 1)).total_seconds()) * 10**6}, {"op": "deploy", "version": str(module)},
                *[{"op": "skip", "us": 10 * 86400 * 10**6}, {"op": "log"}] * 36]
    replies = subprocess.run([c.absolute(c.CTL), "app", "sandbox", idle], input="".join(f"{json.dumps(one)}\n" for one in commands),
                             stdout=subprocess.PIPE, text=True, env={**os.environ, "TZ": "Pacific/Chatham"}, check=True).stdout
    seen = logged_runs(replies)
    for number, (zone, every) in enumerate(METHODS):
        rules = zone if year < 2100 else datetime.timezone(utc(2100, 1, 1).astimezone(zoneinfo.ZoneInfo(zone)).utcoffset())
        actual, expected = [at for method, at in seen if method == number], list(runs(rules, every, start, end))
        assert actual == expected and expected, (year, zone, every, sorted(set(actual) ^ set(expected))[:5])


def check_nodes(cluster, module):
    """Berlin's clocks skip from 02:00 to 03:00 at `gap`."""
    gap = utc(2041, 3, 31, 1)

    def set_time(at):
        wall_clock.set_clocks(cluster, int(at.timestamp() - time.time()))

    def expect_next_runs(after, zone_of):
        expected = {f"zones.v1.Zones/Run{i}": (zone, next(runs(zone_of(zone), every, after, gap + 40 * 96 * QUARTER)).timestamp())
                    for i, (zone, every) in enumerate(METHODS)}
        for index in range(3):
            wait_until(lambda at=cluster.admin(index): expected == {
                one["method"]: (one["zone"], int(one["nextUs"]) / 1e6) for one in http.request(at, "/v1/tasks/clock").json()["methods"]},
                60, f"n{index} has the next runs after {after}")

    wall_clock.shift_clocks(cluster)
    shifted = cluster._environment
    cluster._environment = lambda name: {**shifted(name), "TZ": {"n0": "Asia/Kathmandu", "n1": "America/Adak"}.get(name, "UTC")}
    set_time(gap - QUARTER * 2 / 3)
    cluster.compilers = dict.fromkeys(range(3), "tcc")
    cluster.start(nodes=3, etcd=1, node_keys={**c.CALM, "durability": "disk"})
    cluster.deploy(module)
    expect_next_runs(gap - QUARTER, str)
    assert "30 2 * * * in Europe/Berlin" in cluster.ctl("task", "list")
    for node in cluster.nodes:  # after an outage, logical time follows the clocks at once
        node.kill()
    set_time(gap + QUARTER / 15)
    for node in cluster.nodes:
        node.start()
    for index in range(3):
        cluster.wait_executed(index)
    expect_next_runs(gap, str)
    cluster.wait_equal()
    log = cluster.ctl("app", "logs")
    assert {number for number, _ in logged_runs(log)} == {i for i, method in enumerate(METHODS) if any(runs(*method, gap - QUARTER, gap))}

    # In another release of tzdata, Berlin has the rules of Casablanca.
    release = cluster.workdir / "zoneinfo"
    for zone in ZONES:
        (release / zone).parent.mkdir(parents=True)
        shutil.copy(f"/usr/share/zoneinfo/{zone.replace(ZONES[0], ZONES[2])}", release / zone)
    with mock.patch.dict(os.environ, TZDIR=str(release)):
        plan = cluster.deploy(build(cluster, METHODS))
    assert plan.count("other rules for the zone") == plan.count("other rules for the zone Europe/Berlin") == len(EVERY), plan
    expect_next_runs(gap, lambda zone: zone.replace(ZONES[0], ZONES[2]))
    assert "now in the zone Asia/Tokyo" in cluster.deploy(build(cluster, [("Asia/Tokyo", METHODS[0][1]), *METHODS[1:]]))


def time_zones(cluster):
    idle = shutil.copy(build(cluster, []), cluster.workdir / "idle.wasm")
    module = build(cluster, METHODS)
    for year in (2026, 2099, 2101):
        check_year(idle, module, year)
    check_nodes(cluster, module)


if __name__ == "__main__":
    scenario.main(time_zones, programs=(c.NODE, c.GATEWAY, c.CTL, wall_clock.LIBRARY))
