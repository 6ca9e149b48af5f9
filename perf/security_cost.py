"""Profile `security`: what encrypted packets cost, compared with plaintext in the same round.

Three nodes and a gateway run on one thread, over rings and in memory, so that no kernel or disk time hides the cipher. Handshakes use
real certificates, and finish before the measurement starts."""
import argparse
import dataclasses
import functools
import os
import statistics
import subprocess
import tempfile
from typing import Any
from unittest import mock

import bench

PLAINTEXT = "plaintext"
LIBRARIES = ("intel-ipsec-mb", "libsodium")


@dataclasses.dataclass(frozen=True)
class Measure:
    title: str
    options: dict[str, Any]
    count: int
    path: str  # of the figure in the probe's result
    unit: str
    scale: float
    targets: tuple[float, float]  # in the order of LIBRARIES
    added: bool = False  # compare by difference instead of ratio
    higher_is_better: bool = False

    def compare(self, secured: float, plain: float) -> float:
        return (secured - plain) * self.scale if self.added else secured / plain

    def show(self, value: float) -> str:
        return f"{value:+.2f} {self.unit}" if self.added else f"{value:.2f}"


MEASURES = (
    Measure("CPU of three nodes per transfer, 256 in flight", {"flight": 256, "timed": 1}, 300000, "nodes_ns_per_tx", "ns", 1, (1.2, 1.4)),
    Measure("p50, one transfer in flight", {"flight": 1}, 40000, "latency.p50", "us", 1e-3, (1.5, 3), added=True),
    Measure("throughput at 1 KiB, 128 in flight", {"flight": 128, "app": "echo", "size": 1024}, 100000, "per_s", "k/s", 1e-3, (0.65, 0.45),
            higher_is_better=True),
)


def run(measure: Measure, library: str, identities: str, quick: bool) -> Any:
    secured = {} if library == PLAINTEXT else {"identities": identities}
    with mock.patch.dict(os.environ, {"MAROON_AES_LIBRARY": library}):
        return bench.probe(bench.NET, "inproc", count=measure.count // (20 if quick else 1), **measure.options, **secured)


def markdown(rows: bench.Rows) -> str:
    head = ["measure", "plaintext", "AES library", "secured", "compared", "range of the rounds", "target"]
    table = []
    for measure in MEASURES:
        figures = {library: [bench.value_at(result, measure.path) for result in rows.results[f"{measure.title}, {library}"]]
                   for library in (PLAINTEXT, *LIBRARIES)}
        shown = {library: f"{statistics.median(values) * measure.scale:,.1f} {measure.unit}" for library, values in figures.items()}
        for library, target in zip(LIBRARIES, measure.targets):
            if rows.results[f"{measure.title}, {library}"][0]["aes_library"] != library:
                table.append([measure.title, shown[PLAINTEXT], library, "not available", "", "", ""])
                continue
            rounds = [measure.compare(*pair) for pair in zip(figures[library], figures[PLAINTEXT])]
            median = statistics.median(rounds)
            met = median >= target if measure.higher_is_better else median <= target
            table.append([measure.title, shown[PLAINTEXT], library, shown[library], measure.show(median),
                          f"{measure.show(min(rounds))} to {measure.show(max(rounds))}",
                          f"{measure.show(target)}: {'met' if met else 'missed'}"])
    return str(bench.markdown(head, table))


def security(options: argparse.Namespace) -> None:
    rows = bench.Rows(options.repeat)
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as directory:
        identities = f"{directory}/certs"
        subprocess.run([bench.BUILD / "maroonctl", "cert", "init", identities, "--cluster", "main"], check=True, capture_output=True)
        for measure in MEASURES:
            for library in (PLAINTEXT, *LIBRARIES):
                rows.add(f"{measure.title}, {library}", functools.partial(run, measure, library, identities, options.quick))
        rows.measure()
    if any(len(rows.results.get(name, [])) < options.repeat for name in rows.plans):
        return  # bench.probe has reported why
    bench.report("security", f"{markdown(rows)}\nThree nodes and a gateway on one thread over rings, in memory; "
                             f"medians of {options.repeat} rounds.")
    bench.save("security", rows)
