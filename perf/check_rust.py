"""Compares the instructions of a transfer in Rust (accounts_rust/) and in C (accounts/).

    check_rust.py PROBE

It runs the workload `wasm` of check.py with each module. The result depends on rustc's version, so it has a ratio as its target and no
entry in budget.json."""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import apps
import check

RATIO_MAX = 1.5
NODES = 3
CALL = "runtime_module_call"  # decodes the request, runs the method with its row accesses, and encodes the response
SKIPPED = 77


def call_instructions(path: pathlib.Path) -> int:
    """Sums the cost of all calls of CALL in callgrind's file, including what they call."""
    text = path.read_text()
    number = re.search(rf"^c?fn=(\(\d+\)) {CALL}$", text, re.M)
    if not number:
        sys.exit(f"callgrind did not see {CALL}")
    return sum(int(cost) for cost in re.findall(rf"^cfn={re.escape(number[1])}.*\ncalls=.*\n\S+ (\d+)", text, re.M))


def measure(probe: str, module: pathlib.Path) -> tuple[float, float]:
    """Returns the instructions of one call on one node, and those of a transaction in the whole cluster."""
    transactions, options = check.WORKLOADS["wasm"]
    output = module.with_suffix(".callgrind")
    options = {**options, "count": transactions, "warm-up": check.WARM_UP, "deploy": module}
    functions = check.callgrind(probe, "inproc", check.MEASURED, options, output)
    return call_instructions(output) / transactions / NODES, sum(functions.values()) / transactions


def build(maroonctl: pathlib.Path, source: str, directory: str) -> pathlib.Path:
    project = apps.copy(f"perf/{source}", pathlib.Path(directory))
    subprocess.run([maroonctl, "app", "build", project], check=True, stdout=subprocess.DEVNULL)
    return project / "accounts.wasm"


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        sys.exit(__doc__)
    if not shutil.which("valgrind"):
        print("skipped: valgrind is not installed")
        return SKIPPED
    if subprocess.run(["sh", check.ROOT / "deploy/rust.sh", "--find"], stdout=subprocess.DEVNULL, check=False).returncode != 0:
        print("skipped: there is no Rust toolchain; `make rust` installs one")
        return SKIPPED
    probe = arguments[0]
    maroonctl = pathlib.Path(probe).resolve().parent.parent / "maroonctl"
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as directory:
        c, rust = (measure(probe, build(maroonctl, source, directory)) for source in ("accounts", "accounts_rust"))
    for what, in_c, in_rust in zip(("a call on one node", "a transaction in the cluster"), c, rust):
        print(f"{what:30} C {in_c:6.0f}, Rust {in_rust:6.0f} instructions: {in_rust / in_c:.2f} times")
    if rust[0] > RATIO_MAX * c[0]:
        print(f"a call in Rust may take at most {RATIO_MAX} times the instructions of C")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
