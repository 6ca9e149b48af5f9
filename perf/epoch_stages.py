"""Epoch latency by stage against load: the built-in bank on three nodes in memory, over af_packet, in an open loop.

The stages come from the build with marks, which follows one transaction at a time (hops.h). A stall therefore counts once in a stage,
but in the total it counts for every transaction that was due meanwhile."""
import math
from collections.abc import Iterator

import bench
import cluster
from peers_report import TEXT_COLOR, svg_document, svg_text
from site_setup import Failed, Result, checked

RATES = (3000, 10000, 30000, 100000, 300000)  # about evenly spaced on a logarithmic axis
SAMPLES_MIN = 1000  # of a stage, for p99.9
TOTAL_SAMPLES_MIN = 100000
LOAD = "open loop"
TOTAL = "Total"
STAGES = ("Receive", "Propose", "Acknowledge", "Commit", "Execute", "Respond")  # each ends at the next mark of marks.h
COLORS = dict(zip((*STAGES, TOTAL), ("#4a8fd1", "#d98a1f", "#3fa06a", "#c9485b", "#9a72d0", "#22a7b3", TEXT_COLOR)))
PERCENTILES = {"p50": "p50", "p99": "p99", "p999": "p99.9"}
WIDTH, LEFT, TOP, BOTTOM, PANEL_WIDTH, PANEL_GAP = 920, 66, 96, 386, 256, 36


def measure(seconds: float, secure: bool, quick: bool) -> Iterator[tuple[str, Result]]:
    build = bench.marks_build("maroon-node", "perf/maroon-perf-net")
    with cluster.Bench(build=build, etcd_members=1) as running:
        running.start(nodes=3, gateways=0, etcd=1)
        running.leader()
        host = running.host()
        for rate in RATES:
            duration_s = seconds if quick else max(seconds, math.ceil(TOTAL_SAMPLES_MIN / rate))
            result = checked(running.client(host, flight=4096, rate=rate, warm_up=rate // 2, seconds=duration_s))
            if len(result["hops"]) != len(STAGES):
                raise Failed(f"at {rate} per second, the client saw {len(result['hops'])} stages instead of {len(STAGES)}")
            if not quick and (samples := result["hops"][0]["count"]) < SAMPLES_MIN:
                raise Failed(f"at {rate} per second, only {samples} transactions passed all marks")
            yield LOAD, result


def microseconds(result: Result, stage: str, percentile: str) -> float:
    return float(result["latency"][percentile] if stage == TOTAL else result["hops"][STAGES.index(stage)][f"{percentile}_ns"]) / 1000


def rate_text(result: Result) -> str:
    """The rate that was achieved, which is below the offered one if the cluster is saturated."""
    return f"{result['per_s'] / 1000:.0f}k"


def table(results: list[Result]) -> str:
    """Shows the lowest, the middle and the highest load."""
    shown = results[::2]

    def cell(result: Result, stage: str) -> str:
        values = (microseconds(result, stage, percentile) for percentile in PERCENTILES)
        return "; ".join(f"{value:,.{0 if value >= 10 else 1}f}" for value in values)

    return str(bench.markdown([f"µs: {'; '.join(PERCENTILES.values())}", *(f"{rate_text(result)}/s" for result in shown)],
                              [*([stage, *(cell(result, stage) for result in shown)] for stage in COLORS),
                               ["Longest stall of the client", *(f"{result['stalls']['longest_ns'] / 1000:,.0f}" for result in shown)]]))


def chart(results: list[Result]) -> str:
    """An SVG with a panel for each percentile, and in it a line for each stage."""
    powers = [math.log10(microseconds(result, stage, percentile)) for result in results for stage in COLORS for percentile in PERCENTILES]
    low, high = math.floor(min(powers)), math.floor(max(powers)) + 1

    def y_of(value_us: float) -> float:
        return BOTTOM - (BOTTOM - TOP) * (math.log10(value_us) - low) / (high - low)

    def line(points: list[tuple[float, float]], color: str, style: str) -> str:
        return f'<polyline points="{" ".join(f"{x:.1f},{y:.1f}" for x, y in points)}" fill="none" stroke="{color}" {style}/>'

    styles = {stage: 'stroke-width="2.5" stroke-dasharray="6 3"' if stage == TOTAL else 'stroke-width="2"' for stage in COLORS}
    ticks = [10.0 ** power for power in range(low, high + 1)]
    parts = [svg_text(8, 22, "Epoch latency by stage", 17, weight=600),
             svg_text(WIDTH / 2, BOTTOM + 40, "Transactions per second. Three nodes in memory, over af_packet.", anchor="middle")]
    parts += [svg_text(LEFT - 8, round(y_of(tick)) + 4, f"{tick:g} µs" if tick < 1000 else f"{tick / 1000:g} ms", anchor="end")
              for tick in ticks]
    for index, (stage, color) in enumerate(COLORS.items()):
        x = LEFT + 125 * index
        parts += [line([(x, 46), (x + 24, 46)], color, styles[stage]), svg_text(x + 30, 50, stage)]
    for index, (percentile, title) in enumerate(PERCENTILES.items()):
        left = LEFT + (PANEL_WIDTH + PANEL_GAP) * index
        xs = [left + PANEL_WIDTH * number / (len(results) - 1) for number in range(len(results))]
        parts.append(svg_text(left + PANEL_WIDTH / 2, TOP - 12, title, 14, "middle", 600))
        parts += [line([(xs[0], y_of(tick)), (xs[-1], y_of(tick))], TEXT_COLOR, 'opacity="0.25"') for tick in ticks]
        parts += [svg_text(x, BOTTOM + 18, rate_text(result), anchor="middle") for x, result in zip(xs, results)]
        parts += [line([(x, y_of(microseconds(result, stage, percentile))) for x, result in zip(xs, results)], color, styles[stage])
                  for stage, color in COLORS.items()]
    return svg_document(WIDTH, BOTTOM + 52, parts)
