"""Compares the instructions of a transfer as WebAssembly and as native code.

    wasm_cost.py [--show]

Both sides are built with -O2 from perf/accounts (1,000 accounts with string keys): once as a module, which the nodes compile with
gcc, and once as a shared object. Callgrind counts everything between submission and result in one process: the C client and three nodes
that replicate and execute each transfer, with 256 in flight. HTTP, the kernel and the journal are not included.
--show lists the functions that differ most."""
import os
import pathlib
import re
import shutil
import sys
import tempfile

import apps
import bench
import check


def copy_source(directory: pathlib.Path) -> pathlib.Path:
    """Copies perf/accounts without its durable method, which a shared object may not have."""
    source = pathlib.Path(shutil.copytree(bench.ROOT / "perf/accounts", directory / "source/accounts"))
    for name, pattern in (("accounts.proto", r"  rpc Pay\(.*?\n"), ("accounts.c", r"enum mrn_code accounts_pay\(.*?\n}\n")):
        (source / name).write_text(re.sub(pattern, "", (source / name).read_text(), flags=re.DOTALL))
    return source


def instructions_by_function(suffix: str) -> dict[str, float]:
    """Instructions per transfer, with the application built as `.wasm` or as `.so`."""
    transfers, options = check.WORKLOADS["wasm"]
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as name:
        directory = pathlib.Path(name)
        application = apps.probe_options(os.fspath(copy_source(directory)), directory, suffix)
        options = {**options, "count": transfers, "warm-up": check.WARM_UP, **application}
        counts = check.callgrind(os.fspath(bench.BUILD / "perf/maroon-perf-probe"), "inproc", check.MEASURED, options,
                                 directory / "callgrind.out")
    if not counts:
        raise RuntimeError(f"callgrind collected nothing for accounts{suffix}")
    return {function: count / transfers for function, count in counts.items()}


def wasm_and_native() -> tuple[float, float]:
    """Instructions per transfer as WebAssembly and as native code."""
    return sum(instructions_by_function(".wasm").values()), sum(instructions_by_function(".so").values())


def main(arguments: list[str]) -> None:
    if arguments not in ([], ["--show"]):
        sys.exit(__doc__)
    wasm, native = instructions_by_function(".wasm"), instructions_by_function(".so")
    wasm_total, native_total = sum(wasm.values()), sum(native.values())
    print(f"instructions per transfer: {wasm_total:.0f} as WebAssembly, {native_total:.0f} native, ratio {wasm_total / native_total:.2f}")
    if arguments:
        extra = {function: wasm.get(function, 0) - native.get(function, 0) for function in wasm | native}
        for function in sorted(extra, key=lambda function: -abs(extra[function]))[:20]:
            print(f"{extra[function]:+8.0f} {function}")


if __name__ == "__main__":
    main(sys.argv[1:])
