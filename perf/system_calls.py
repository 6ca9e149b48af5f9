"""Counts the system calls of the thread that runs ingress, gossip and fetch, on one node with `poll = busy` over memif.

Execution has another thread. The node is on disk and under load, and strace slows every call that it counts. Needs root and strace."""
import concurrent.futures
import pathlib
import subprocess
import sys
import time

import bench
import cluster

SECONDS = 5


def count(thread: int) -> dict[str, int]:
    summary = subprocess.run(["timeout", "-s", "INT", str(SECONDS), "strace", "-c", "-U", "name,calls", "-p", str(thread)],
                             capture_output=True, text=True, check=False).stderr
    rows = [line.split() for line in summary.splitlines()]
    return {row[0]: int(row[1]) for row in rows if len(row) == 2 and row[1].isdigit() and row[0] != "total"}


def main() -> None:
    with cluster.Bench(fabric="memif", etcd_members=1) as running, concurrent.futures.ThreadPoolExecutor() as pool:
        running.start_network()
        host = running.host()
        running.start_rest(nodes=1, gateways=0, etcd=1, node_keys={"durability": "disk", "poll": "busy", "lcore-execute": 1})
        running.leader()
        threads = pathlib.Path(f"/proc/{running.nodes[0].pid}/task").iterdir()
        thread = min(int(path.name) for path in threads if (path / "comm").read_text().startswith("stage"))
        load = pool.submit(running.client, host, flight=256, seconds=3 * SECONDS, count=10 ** 9)
        time.sleep(SECONDS)
        first = int(running.status(0)["commitSeq"])
        calls = count(thread)
        epochs = int(running.status(0)["commitSeq"]) - first
        if not load.result() or not epochs:
            sys.exit("the node has committed nothing")
    print(bench.markdown(["system call", f"in {epochs:,} epochs"], [[name, f"{number:,}"] for name, number in calls.items()]))


if __name__ == "__main__":
    main()
