"""Profile `import`: the time that `maroonctl import` takes for a million small rows, from its start to its exit.

Three nodes on disk and a gateway run in network namespaces. The table is `Customer` of examples/shop, which has a unique index.
Needs root."""
import argparse
import resource
import sys
import time

import apps
import bench
import machine

sys.path.insert(0, str(bench.ROOT / "tests/cluster"))
from lib import cluster as c  # noqa: E402

TARGET_ROWS, TARGET_S = 1000000, 20


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def bulk_load(options: argparse.Namespace) -> None:
    if not options.cluster:
        bench.not_measured("import", "this profile needs root, and cannot run with --no-cluster")
        return
    count = TARGET_ROWS // (50 if options.quick else 1)
    lines = ["| measure | time | CPU of maroonctl | target |", "| --- | --- | --- | --- |"]
    with c.Cluster() as cluster:
        module = apps.build("examples/shop", cluster.workdir, ".wasm")
        path = cluster.workdir / "customers.csv"
        with path.open("w") as file:
            file.write("id,email\n")
            file.writelines(f"{number},user-{number * 7919 % count}@example.com\n" for number in range(1, count + 1))
        cluster.start(node_keys={"durability": "disk", "state-bytes": "512M"}, gateway_keys={"http-import": "on"})
        cluster.ctl("app", "deploy", module, "--yes")
        for outcome in ("inserted", "unchanged"):
            began, cpu_s = time.monotonic(), children_cpu_s()
            output = cluster.ctl("import", "shop.Customer", path, "--gateway", cluster.gateway_addresses[0], admin=False)
            seconds, cpu_s = time.monotonic() - began, children_cpu_s() - cpu_s
            if f" {count} {outcome}" not in output:
                bench.not_measured("import", f"expected {count} rows {outcome}: {output}")
                return
            target = f"{TARGET_S} s: {'met' if seconds <= TARGET_S else 'missed'}" if count == TARGET_ROWS and outcome == "inserted" else ""
            lines.append(f"| {count:,} rows {outcome} | {seconds:.1f} s | {cpu_s:.1f} s | {target} |")
        cluster.wait_equal(120)
    host = machine.describe()
    text = "\n".join(lines) + (f"\n\nThree nodes on disk; {bench.BUILD.name} at commit {host['commit']}; {host['cores']} cores of "
                               f"{host['cpu']}; Linux {host['kernel']}.\n")
    print(f"\n{text}", end="")
    bench.OUT.mkdir(parents=True, exist_ok=True)
    (bench.OUT / "import.md").write_text(text)
