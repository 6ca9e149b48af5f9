"""Shifts the wall clocks of a cluster's processes (helpers/wall_clock.c)."""
import os
import struct
import time

from . import cluster as c
from .process import wait_until

LIBRARY = c.BUILD / "tests/cluster/cluster-wall-clock.so"


def set_clocks(cluster, seconds):
    """So far ahead of this machine's are all clocks of the cluster."""
    with open(cluster.workdir / "clock", "r+b" if (cluster.workdir / "clock").exists() else "wb") as file:
        os.pwrite(file.fileno(), struct.pack("<q", seconds), 0)


def shift_clocks(cluster):
    plain = cluster._environment
    cluster._environment = lambda name: {**plain(name), "LD_PRELOAD": str(LIBRARY),
                                         "WALL_CLOCK_FILE": str(cluster.workdir / "clock")}
    set_clocks(cluster, 0)


def logical_ahead(cluster):
    """Seconds by which logical time is ahead of this machine's clock."""
    return int(cluster.status(0)["logicalTimeUs"]) / 1e6 - time.time()


def wait_ahead(cluster, seconds, what):
    wait_until(lambda: abs(logical_ahead(cluster) - seconds) < 600, 60, what)
