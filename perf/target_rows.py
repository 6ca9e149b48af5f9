"""The rows of the profile `targets`: their names, their short codes, and the known reasons why they miss their targets."""
import dataclasses
import textwrap


@dataclasses.dataclass(frozen=True)
class Entry:
    code: str  # an alias of the name
    what: str  # with the target
    reason: str = ""  # for a miss on two shared cores
    remedy: str = ""
    command: str = ""  # that measures the row, if this profile does not


RUNTIME = "in build/tests/unit/runtime: "
ROWS = {
    "ring-latency": Entry(
        "L1", "one process over rings, in memory: p50 3 us, p99.9 30 us",
        "a single transaction pays for a whole epoch, with its hashes and loop passes", "a lower fixed cost per epoch"),
    "local-latency": Entry("L2", "processes over memif and vhost, in memory: p50 3 x two round trips"),
    "network-latency": Entry(
        "L3", "namespaces over af_packet, in memory: p50 1.5 x and p99 4 x two round trips",
        "four polling processes share the cores", "dedicated cores"),
    "disk-latency": Entry(
        "L4", "namespaces over af_packet, on disk: p50 1.3 x two round trips and a sync",
        "three nodes share one device, where three concurrent syncs take twice as long as one", "a device per node"),
    "loaded-latency": Entry(
        "L5", "p99 at half load: 10 x the unloaded p50 over rings, 2 ms over af_packet",
        "a transaction waits for the rest of one epoch and for the next, and the load stays constant when the host slows down. Over "
        "af_packet, a poller that shares a core is sometimes descheduled for milliseconds, even when pinned",
        "a lower fixed cost per epoch; dedicated cores, or shared-cores.conf"),
    "stall-recovery": Entry(
        "L6", "after a stall of 100 ms at 80 % load, the median latency is at most twice its earlier value within 200 ms",
        "without shedding, which is off by default, only the spare fifth of the machine works off the backlog",
        "shed-after-ms, or more headroom"),
    "other-fabrics": Entry("L7", "af_xdp and emulated PCI cards work; the figures do not predict real cards"),
    "ring-throughput": Entry("B1", "three nodes and the client on one thread, in memory: 1 M/s"),
    "transaction-cpu": Entry(
        "B2", "CPU per transaction: 250 ns on one node, 80 ns of it in the replica, 500 ns on all three",
        "each node checks, hashes and executes every transfer", "dedicated cores; a cheaper result digest, at a new level"),
    "journal-throughput": Entry(
        "B3", "three journals on one device: 70 % of its bandwidth with 1 KiB, 300 k/s with 64 B",
        "journals sync every write and allocate new blocks, while the floor overwrites one file and syncs once", "a device per node"),
    "http-overhead": Entry("B4", "a gateway and one node: 80 % of the rate of libmicrohttpd alone, and 60 us more latency"),
    "failover": Entry("F1", "time without responses after the leader is killed: p50 30 ms, at most 150 ms"),
    "leader-transfer": Entry("F2", "time without responses in a leadership transfer: 10 ms"),
    "voter-change": Entry("F3", "pause of a change of voters, in memory: 10 ms", command="maroon-perf members"),
    "non-voter": Entry(
        "F4", "a non-voter 30 ms away lags by at most 1 s at 50 k/s, and adds at most 5 % to a commit",
        "a fourth node competes with the voters for the cores and the disk. When the machine saturates, it catches up in log ranges",
        "a machine for the non-voter", "maroon-perf members"),
    "flat-cost": Entry("G1", "cost per transaction with 10,000 key ranges, 64 gateways or a long history: +10 %"),
    "node-scaling": Entry("G2", "cost per node from three to five nodes: +25 %"),
    "idle-memory": Entry("M1", "an idle node: 200 MiB"),
    "idle-cpu": Entry(
        "M1", "an idle node: 1 % of a core alone, 4 % in a cluster of three",
        "the dataplane thread wakes about a thousand times per second in a cluster, and the cost of a wake-up depends on the host",
        "a longer heartbeat-interval-us"),
    "range-memory": Entry(
        "M2", "an idle open key range: 256 B; a retired one: 16 B",
        "each range has a position for all seven indexes, because the members can change", "allocating positions only for the members"),
    "snapshot-pause": Entry("S1", "longest pause during a snapshot of 64 MiB: 5 ms"),
    "migration-pause": Entry("S1", "longest step while a million rows gain a field and an index: 5 ms",
                             command=RUNTIME + "./bench_deployed"),
    "restore-rate": Entry("S2", "from an S3 server into a running node: 70 % of the rate of downloading, hashing and decompressing"),
    "growth-pause": Entry("S3", "longest pause while the state grows: 5 ms"),
    "order-book": Entry("A1", "examples/orderbook on three nodes: 300 k/s"),
    "row-access": Entry(
        "A2", "get: 100 ns; save: 200 ns, or 1.5 us with an index; scan of 50 rows: 5 us; two indexes of 10 million rows: 2 s",
        "a million rows do not fit in the CPU cache, so each pointer on the way to a row is a cache miss", "fewer indirections",
        RUNTIME + "./bench_rows, and ./bench_rows 10000000"),
    "wasm-cost": Entry(
        "A3", "a transfer as WebAssembly in a cluster: 1.15 x the built-in one",
        "the module's memory is reset before each call, and every access and import is checked",
        "a cheaper entry into a module; guard pages instead of bounds checks"),
    "wasm-call": Entry("A3", "a transfer as WebAssembly in the runtime alone: 2.5 x the built-in one",
                       command=RUNTIME + "./bench_module bank bank.wasm"),
    "durable-step": Entry("D1", "CPU of a step of a durable call: 1 us", command=RUNTIME + "./bench_waits trips.wasm 20000"),
    "sleeping-calls": Entry("D2", "a million sleeping calls: 1.2 GiB, a snapshot pause of 5 ms, a restart 25 % slower than plain rows",
                            command=RUNTIME + "./bench_tasks script.set 1000000"),
    "timer-burst": Entry("D3", "slowest ordinary call while 500,000 durable calls are due at once: 50 ms",
                         command="python3 perf/crowd.py 500000"),
}


def describe(name: str) -> str:
    entry = ROWS[name]
    details = {"target": entry.what, "known reason for a miss": entry.reason, "what would help": entry.remedy, "command": entry.command}
    return "\n".join([f"{name} ({entry.code})", *(textwrap.fill(f"{label}: {text}", 120, initial_indent="  ", subsequent_indent="    ")
                                                  for label, text in details.items() if text)])
