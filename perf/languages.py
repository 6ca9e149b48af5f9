"""Profile `languages`: what an application costs in C, Rust and TypeScript.

Its parts, which --parts selects:
  instructions  of a transfer on one node, counted by callgrind
  throughput    transfers per second on three nodes, from a C client (needs root)
  quickjs       the CPU time of TypeScript, beside a native build of its interpreter
  waiting       the size of a waiting TypeScript checkout, and a restart with 100,000 of them
  edit          the time from saving a file until `app dev` serves the change

It needs `make typescript` and, for most parts, `make rust`."""
import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any, Callable

import bench
import check_rust
import machine
import native_quickjs
from cluster import Bench
from lib import cluster as c
from lib import http
from lib.process import Process, wait_until
from lib.local import free_port
from site_setup import Failed

CTL = bench.BUILD / "maroonctl"
ACCOUNTS = {"C": "accounts", "Rust": "accounts_rust", "TypeScript": "accounts_ts"}
SHOP = "shop.v1.Shop"
CLIENTS = 64  # connections that start checkouts
FLIGHTS = (256, 1024)  # transfers in flight. With the first, nodes still wait for each other and for the disk.
# The language, its source file, a line of the template, and code to put before that line. MARK stands for a new
# number, so that no cache has the code.
EDITS = (("c", "{}.c", "    if (__builtin_add_overflow", 'if (request->value < MARK) return mrn_fail(MRN_CODE_ABORTED, "MARK");\n'),
         ("rust", "src/lib.rs", "        number.save();", 'if request.value < MARK { return Err(Status::aborted("MARK")); }\n'),
         ("ts", "src/index.ts", "  tally.value +=", 'if (value < MARK) throw new Failure(Code.Aborted, "MARK");\n'))

Row = list[str]


def ctl(*words: object, directory: pathlib.Path | None = None) -> str:
    return subprocess.run([str(CTL), *map(str, words)], cwd=directory, check=True, stdout=subprocess.PIPE, text=True).stdout


def optimize(module: pathlib.Path) -> pathlib.Path:
    """Puts gcc's code for the module into the user's cache, and returns that directory."""
    subprocess.run([CTL, "app", "sandbox", module], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)
    return pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "maroon/code"


def seed_cache(cache: pathlib.Path, data_directory: pathlib.Path) -> None:
    """A node then starts with the code that it would otherwise compile in the background."""
    (data_directory / "code").mkdir(parents=True)
    for compiled in cache.glob("*-gcc.so"):
        shutil.copy(compiled, data_directory / "code")


@functools.cache
def build_accounts(directory: pathlib.Path) -> dict[str, pathlib.Path]:
    return {language: check_rust.build(CTL, source, str(directory)) for language, source in ACCOUNTS.items()}


def instructions(options: argparse.Namespace, directory: pathlib.Path) -> list[Row]:
    counts = []
    for module in build_accounts(directory).values():
        optimize(module)
        counts.append(check_rust.measure(str(bench.PROBE), module)[0])
    return [["instructions per transfer, on one node", *(f"{count:,.0f}" for count in counts)],
            ["the same, as a ratio to C", *(f"{count / counts[0]:.2f}" for count in counts)]]


def transfers_per_second(module: pathlib.Path, flight: int, seconds: int) -> dict[str, Any] | None:
    cache = optimize(module)
    with Bench(etcd_members=1) as cluster:
        cluster.compilers = dict.fromkeys(range(3), "gcc")
        for index in range(3):
            seed_cache(cache, cluster.workdir / f"n{index}.data")
        cluster.start(nodes=3, gateways=0, etcd=1, node_keys={"durability": "disk"})
        cluster.ctl("app", "deploy", module, "--yes")
        result: dict[str, Any] | None = cluster.client(cluster.host(), app="accounts", flight=flight, seconds=seconds)
        cluster.wait_equal(120)
    if result and result["refused"]:
        bench.not_measured("languages", f"{result['refused']} transfers of {module} failed")
    return result


def throughput(options: argparse.Namespace, directory: pathlib.Path) -> list[Row]:
    if not options.cluster:
        bench.not_measured("languages", "throughput needs root")
        return []
    rows = bench.Rows(options.repeat)
    for language, module in build_accounts(directory).items():
        for flight in FLIGHTS:
            rows.add(f"{language} {flight}", functools.partial(transfers_per_second, module, flight, options.seconds or 3))
    rows.measure()
    return [[f"transfers per second on three nodes, {flight:,} in flight",
             *(f"{rows.median(f'{language} {flight}', 'per_s') or 0:,.0f}" for language in ACCOUNTS)] for flight in FLIGHTS]


def quickjs(options: argparse.Namespace, directory: pathlib.Path) -> list[Row]:
    try:
        took_ns = native_quickjs.measure(options.repeat * (1 if options.quick else 5))
    except Failed as error:
        bench.not_measured("languages", str(error))
        return []
    mean = statistics.geometric_mean(ours / native for ours, native in took_ns.values())
    return [[f"CPU time / native QuickJS: {title}", "", "", f"{ours / 1000:,.0f} / {native / 1000:,.0f} µs = {ours / native:.2f}"]
            for title, (ours, native) in took_ns.items()] + [
        [f"geometric mean of these ratios; the target is {native_quickjs.TARGET}", "", "", f"{mean:.2f}"]]


def start_checkouts(address: str, request: dict[str, object], count: int) -> None:
    connection = http.connect(address, 120)
    headers = {"content-type": "application/json", "prefer": "respond-async"}
    for _ in range(count):
        connection.request("POST", f"/{SHOP}/Checkout", json.dumps(request), headers)
        response = connection.getresponse()
        body = response.read()
        if response.status != 202:
            raise RuntimeError(f"a checkout did not start: {response.status} {body!r}")
    connection.close()


def waiting(options: argparse.Namespace, directory: pathlib.Path) -> list[Row]:
    """No gateway knows the payment service before the restart, so every checkout waits for it."""
    count = CLIENTS * -(-(1000 if options.quick else 100000) // CLIENTS)
    ctl("app", "example", "shop", "--lang", "ts", directory=directory)
    module = pathlib.Path(ctl("app", "build", directory / "shop").strip())
    port = free_port()
    address, admin = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"

    def metric(name: str) -> float:
        return float(http.metric_sum(http.metrics(admin), name))

    def call(method: str, message: dict[str, object]) -> dict[str, Any]:
        answer = wait_until(lambda: (a := http.call(address, SHOP, method, message)).status == 200 and a, 120, f"{method} succeeds")
        return dict(answer.json())

    with c.Cluster() as cluster:
        def start(name: str, *command: object) -> Process:
            process = Process(name, list(command), cluster.workdir, environment={"MAROON_COMPILERS": "gcc"}).start()
            cluster.others.append(process)
            return process

        seed_cache(optimize(module), cluster.workdir / "data")
        gateway_command = [c.absolute(c.GATEWAY), "--key-range", 1, "--http-port", port, "--node-urls", f"/ip4/127.0.0.1/udp/{port}"]
        node = start("node", c.absolute(c.NODE), "--port", port, "--admin", admin, "--durability", "disk", "--data-dir",
                     cluster.workdir / "data", "--state-bytes", 2 << 30)
        gateway = start("gateway", *gateway_command)
        wait_until(lambda: http.request(admin, "/readyz").status == 200, 120, "the node is ready", alive=[node])
        ctl("--admin", admin, "app", "deploy", module, "--yes")
        call("Stock", {"sku": "tea", "stock": count, "cents": 100})
        request = {"customer": call("Register", {"email": "ann@example.org"})["id"], "sku": "tea", "count": 1}
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda _: start_checkouts(address, request, count // CLIENTS), range(CLIENTS)))
        wait_until(lambda: metric("maroon_durable_calls") == count, 120, "all checkouts wait", alive=[node])
        last = http.request(admin, "/v1/tasks").json()["tasks"][-1]["id"]
        saved_bytes = int(http.request(admin, f"/v1/tasks/show?id={last}").json()["savedBytes"])

        gateway.kill()
        node.kill()
        killed = time.monotonic()
        node.start()
        wait_until(lambda: http.request(admin, "/readyz").status == 200, 900, "the node is ready again", alive=[node])
        restart_s = time.monotonic() - killed
        start("payments", bench.PROBE, "http-floor", f"--port={port + 3}", "--seconds=3600")
        services = cluster.workdir / "outside.conf"
        services.write_text(f"[shop.v1.Payments]\nurl = http://127.0.0.1:{port + 3}\nat-once = 100\n")
        start("second gateway", *gateway_command, "--outside-file", services)
        wait_until(lambda: metric("maroon_durable_calls") == 0, 1800, "all checkouts finish", alive=[node])
        paid = ctl("--admin", admin, "app", "rows", "shop", "Order").count("STAGE_PAID")
    if paid != count:
        bench.not_measured("languages", f"{paid} of {count} checkouts were paid after the restart")
        return []
    return [["saved memory of a waiting checkout", "", "", f"{saved_bytes:,} B"],
            [f"restart after `kill -9` with {count:,} waiting checkouts", "", "", f"{restart_s:.1f} s"]]


def edit_seconds(directory: pathlib.Path, language: str, source: str, line: str, code: str, repeat: int) -> float:
    name = f"edit{language}"
    ctl("app", "new", name, "--lang", language, directory=directory)
    path, port, took = directory / name / source.format(name), free_port(), []
    text = path.read_text()
    assert line in text, f"{path} has no {line!r}"

    def served(mark: str) -> bool:
        return mark.encode() in http.call(f"127.0.0.1:{port}", f"{name}.v1.{name.capitalize()}", "Add", {"name": "a", "value": 1}).body

    with c.Cluster() as cluster:
        dev = Process("dev", [CTL, "app", "dev", directory / name], cluster.workdir,
                      environment={"PORT": str(port), "GATEWAY_PORT": str(port)})
        cluster.others.append(dev.start())
        wait_until(lambda: served("value"), 300, "app dev serves", alive=[dev])
        for _ in range(repeat):
            time.sleep(1)
            mark = str(time.time_ns())
            saved = time.monotonic()
            path.write_text(text.replace(line, code.replace("MARK", mark) + line, 1))
            while not served(mark):
                if time.monotonic() - saved > 120:
                    raise RuntimeError(f"app dev did not serve the change of {path}")
                time.sleep(0.02)
            took.append(time.monotonic() - saved)
    return statistics.median(took)


def edit(options: argparse.Namespace, directory: pathlib.Path) -> list[Row]:
    took = [edit_seconds(directory, *change, options.repeat) for change in EDITS]
    return [["from saving a file to serving it", *(f"{seconds:.1f} s" for seconds in took)]]


def languages(options: argparse.Namespace) -> None:
    parts: dict[str, Callable[[argparse.Namespace, pathlib.Path], list[Row]]] = {
        "instructions": instructions, "throughput": throughput, "quickjs": quickjs, "waiting": waiting, "edit": edit}
    chosen = options.parts.split(",") if options.parts else list(parts)
    if not set(chosen) <= set(parts):
        sys.exit(f"--parts {options.parts}: the profile `languages` has {', '.join(parts)}")
    os.environ["MAROON_COMPILERS"] = "gcc"  # `app dev` runs without it, as it does for users
    text = f"| | {' | '.join(ACCOUNTS)} |\n|---|---|---|---|\n"
    print(f"\n{text}", end="", flush=True)
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as directory:
        for name in chosen:
            lines = "".join(f"| {' | '.join(row)} |\n" for row in parts[name](options, pathlib.Path(directory)))
            print(lines, end="", flush=True)
            text += lines
    host = machine.describe()
    bench.OUT.mkdir(parents=True, exist_ok=True)
    text += f"\n{bench.BUILD.name} at commit {host['commit']}; {host['cores']} cores of {host['cpu']}.\n"
    (bench.OUT / "languages.md").write_text(text)
