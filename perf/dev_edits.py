"""Measures the CPU time that `maroonctl app dev` spends on an edit to the TypeScript counter, in all its processes. Needs root."""
import collections
import os
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/cluster"))
from lib import cluster as c  # noqa: E402
from lib import maroonctl, scenario, typescript  # noqa: E402
from lib.process import Process, wait_until  # noqa: E402

EDITS = 5
SETTLE_S = 4  # the type check and the reader finish after the deployment


def cpu_s(group: int) -> dict[str, float]:
    """By program, including the children that have exited."""
    totals: dict[str, float] = collections.defaultdict(float)
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            head, _, tail = path.read_text().rpartition(") ")
        except OSError:
            continue
        fields = tail.split()
        if int(fields[2]) == group:
            totals[head.partition("(")[2]] += sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    return totals


def measure(cluster: c.Cluster, packages: pathlib.Path) -> None:
    assert cluster.workdir
    (cluster.workdir / "node_modules").symlink_to(packages)
    maroonctl.run("app", "new", "counter", "--lang", "ts", cwd=cluster.workdir)
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", "counter"], cluster.workdir).start()
    cluster.others.append(dev)
    source = cluster.workdir / "counter/src/index.ts"
    original = source.read_text()
    before: dict[str, float] = {}
    for edit in range(EDITS + 1):
        if edit > 0:
            source.write_text(original.replace("+= value", f"+= value * {edit}n"))
        wait_until(lambda: dev.tail(1000).count("is served after") > edit, 120, "the edit is served", alive=[dev])
        time.sleep(SETTLE_S)
        before = before or cpu_s(dev.pid)

    each = {name: (total - before.get(name, 0)) / EDITS for name, total in cpu_s(dev.pid).items()}
    print(f"{sum(each.values()):.2f} s of CPU for each edit:", ", ".join(f"{name} {seconds:.2f}" for name, seconds in each.items()))


if __name__ == "__main__":
    PACKAGES = typescript.download(c.absolute(c.BUILD))
    scenario.main(lambda cluster: measure(cluster, PACKAGES), root=False)
