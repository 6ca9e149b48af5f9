"""The CPU time of the methods of perf/jobs in maroon, and in a native build of the same QuickJS.

Both run as a process that executes one job for each line of input, and both must return the same checksum. A time is that of the
fastest batch, less that of a job that does nothing."""
import collections
import json
import pathlib
import shutil
import subprocess
import tempfile

import apps
import bench
from lib.paths import cache
from site_setup import Failed, cpu_ns

JOBS = {"loop": "5,000 turns of a loop", "sort": "building and sorting 1,000 objects", "parse": "`JSON.parse` of 100 objects",
        "slugs": "50 titles to slugs"}
EMPTY = "nothing"
CALLS = 100  # in a batch. The CPU clock of another process may lag by one call.
TARGET = 1.7  # for the geometric mean of the ratios

Runner = subprocess.Popen[str]


def qjs() -> pathlib.Path:
    """Returns QuickJS's interpreter. The first call builds it with its own Makefile, into the cache."""
    place: pathlib.Path = cache() / "quickjs"
    place.mkdir(parents=True, exist_ok=True)
    source = pathlib.Path(subprocess.check_output(["sh", bench.ROOT / "sdk/typescript/fetch-sources.sh", place], text=True).strip())
    program = place / f"qjs-{(source / 'VERSION').read_text().strip()}"
    if not program.exists():
        print("  compiling native QuickJS, which takes about a minute", flush=True)
        with tempfile.TemporaryDirectory(dir=place) as work:
            shutil.copytree(source, work, dirs_exist_ok=True)
            subprocess.run(["make", "-s", "-C", work, "qjs"], check=True)
            pathlib.Path(work, "qjs").rename(program)
    return program


def start(*command: str | pathlib.Path) -> Runner:
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)


def exchange(runner: Runner, text: str) -> str:
    """Sends the text, and returns the next line of output."""
    assert runner.stdin and runner.stdout
    runner.stdin.write(text)
    if not (line := runner.stdout.readline()):
        raise Failed(f"{runner.args!r} exited with status {runner.wait()}")
    return line


def call_sandbox(runner: Runner, job: str) -> int:
    reply = json.loads(exchange(runner, json.dumps({"op": "call", "method": f"jobs_{job}", "request": ""}) + "\n"))
    if reply.get("code") != 0:
        raise Failed(f"the job {job} failed in maroon: {reply}")
    return int.from_bytes(bytes.fromhex(reply["response"])[:4], "little")


def call_native(runner: Runner, job: str) -> int:
    return int(exchange(runner, f"{job}\n"))


def measure(batches: int) -> dict[str, tuple[float, float]]:
    """Returns the nanoseconds in maroon and in native QuickJS, by the job's title."""
    module = apps.typescript("perf/jobs")
    script = module.with_name("bundle.mjs")
    subprocess.run([module.with_name("node_modules") / ".bin/esbuild", module.with_name("native.mjs"), "--bundle", "--format=esm",
                    "--external:std", "--log-level=warning", f"--outfile={script}"], check=True)
    took_ns: dict[tuple[Runner, str], list[float]] = collections.defaultdict(list)
    with start(qjs(), script) as native, start(bench.BUILD / "maroonctl", "app", "sandbox", module) as sandbox:
        if "error" in (greeting := json.loads(exchange(sandbox, ""))):
            raise Failed(greeting["error"])
        for job in [EMPTY, *JOBS] * batches:
            checksums = set()
            for runner, call in ((sandbox, call_sandbox), (native, call_native)):
                before_ns = cpu_ns(runner.pid)
                checksums |= {call(runner, job) for _ in range(CALLS)}
                took_ns[runner, job].append((cpu_ns(runner.pid) - before_ns) / CALLS)
            if len(checksums) > 1:
                raise Failed(f"the job {job} returned different checksums: {sorted(checksums)}")

    def net_ns(runner: Runner, job: str) -> float:
        return min(took_ns[runner, job]) - min(took_ns[runner, EMPTY])

    return {title: (net_ns(sandbox, job), net_ns(native, job)) for job, title in JOBS.items()}
