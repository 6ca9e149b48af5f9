"""Profile `import`: the time that `maroonctl import` takes for a million small rows, from its start to its exit.

Three nodes on disk and a gateway run in network namespaces. The table is `Customer` of examples/shop, which has a unique index.
Needs root."""
import argparse
import resource
import time

import apps
import bench
from site_setup import Site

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
    with Site() as site:
        module = apps.build("examples/shop", site.workdir, ".wasm")
        path = site.workdir / "customers.csv"
        with path.open("w") as file:
            file.write("id,email\n")
            file.writelines(f"{number},user-{number * 7919 % count}@example.com\n" for number in range(1, count + 1))
        site.start_maroon({"state-bytes": "512M"}, {"http-import": "on"})
        site.deploy_optimized(module, "shop.v1.Shop")
        for outcome in ("inserted", "unchanged"):
            began, cpu_s = time.monotonic(), children_cpu_s()
            output = site.ctl("import", "shop.Customer", path, "--gateway", site.gateway, admin=False)
            seconds, cpu_s = time.monotonic() - began, children_cpu_s() - cpu_s
            if f" {count} {outcome}" not in output:
                bench.not_measured("import", f"expected {count} rows {outcome}: {output}")
                return
            target = f"{TARGET_S} s: {'met' if seconds <= TARGET_S else 'missed'}" if count == TARGET_ROWS and outcome == "inserted" else ""
            lines.append(f"| {count:,} rows {outcome} | {seconds:.1f} s | {cpu_s:.1f} s | {target} |")
        site.wait_equal(120)
    bench.report("import", "\n".join(lines) + "\n\nThree nodes on disk.")
