"""Runs seeded programs in `maroonctl app test` and through a real gateway, and compares results, committed steps and external requests.

The test in each language reads the file $PLANS, which has one program per line, as operations "KIND,A,B". It writes these lines to
$REPORT: "result PROGRAM CODE MESSAGE", "event PROGRAM OP PHASE VALUE", and "METHOD PROGRAM OP" for each external request."""
import argparse
import collections
import concurrent.futures
import os
import random
import re

import programs
from live import SOURCES, Live
from programs import Kind, Op
from world import PHASES

from lib import cluster as c
from lib import rust, scenario, typescript
from lib.process import wait_until

CODES = ("ok canceled unknown invalid_argument deadline_exceeded not_found already_exists permission_denied resource_exhausted "
         "failed_precondition aborted out_of_range unimplemented internal unavailable").split()
MISROUTE = Op(Kind.PAY, 2)

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("language", choices=SOURCES)
parser.add_argument("--programs", type=int, default=60)
parser.add_argument("--first", type=int, default=1, help="the seed of the first program")
OPTIONS = parser.parse_args()


def generate(seed):
    """Replaces each trap by an error, and catches the fault of a request that cannot be sent. Both would pause the call."""
    program = programs.generate(random.Random(seed), programs.steady)
    for at, op in enumerate(program.ops):
        if op.kind == Kind.FAIL:
            program.ops[at] = op._replace(a=0)
        elif op.kind == Kind.JOIN and program.ops[op.a] == MISROUTE:
            program.ops[at] = op._replace(b=0)
    return program


PROGRAMS = [generate(OPTIONS.first + number) for number in range(OPTIONS.programs)]


def in_app_test(live):
    plans, report = live.workdir / "plans.txt", live.workdir / "report.txt"
    plans.write_text("".join(" ".join(f"{op.kind:d},{op.a},{op.b}" for op in program.ops) + "\n" for program in PROGRAMS))
    os.environ.update(PLANS=str(plans), REPORT=str(report))
    live.ctl("app", "test", "plays")
    # A gateway reports the unhandled error of an external service as `internal`.
    return [re.sub(r"^(result \d+) \d+ declined", r"\1 13 declined", line.strip()) for line in report.read_text().splitlines()]


def in_cluster(live, request_count):
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        results = [response.json() for response in pool.map(live.run, range(len(PROGRAMS)), PROGRAMS)]
    report = [f"result {number} {CODES.index(result.get('code', 'ok'))} {result.get('message', '')}".splitlines()[0].strip()
              for number, result in enumerate(results)]
    wait_until(live.is_idle, 300, "all calls have ended")
    wait_until(lambda: len(live.requests()) >= request_count, 120, "the requests that nobody awaits have arrived")
    events = []
    while page := live.play("Trace", {"number": len(events)}, {"Maroon-Read": "latest"}).json().get("events"):
        events += [collections.defaultdict(int, {"phase": "PHASE_STARTED", **event}) for event in page]
    report += [f"event {e['program']} {e['op']} {PHASES.index(e['phase'][len('PHASE_'):].lower())} {e['value']}" for e in events]
    return report + live.requests()


def agreement(cluster):
    if OPTIONS.language == "ts":
        typescript.prepare(c.BUILD, cluster.workdir)
    live = Live(cluster, OPTIONS.language)
    tested = collections.Counter(in_app_test(live))
    kinds = collections.Counter(line.split()[0] for line in tested.elements())
    real = collections.Counter(in_cluster(live, kinds["pay"] + kinds["decline"] + kinds["refund"]))
    for line in (tested - real) + (real - tested):
        number = int(line.split()[1])
        raise AssertionError(f"seed {OPTIONS.first + number}:\n{PROGRAMS[number]}\nonly in app test: {list(tested - real)[:20]}\n"
                             f"only in the cluster: {list(real - tested)[:20]}")
    assert kinds["result"] == len(PROGRAMS) and kinds["event"], kinds
    print(dict(kinds))


if __name__ == "__main__":
    if OPTIONS.language == "ts":
        typescript.download(c.BUILD)
    if OPTIONS.language == "rust":
        rust.need_toolchain()
    scenario.main(agreement, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
