"""Shifts the wall clocks of a cluster's processes (helpers/wall_clock.c)."""
import os
import struct
import time

from . import cluster as c
from .process import wait_until

LIBRARY = c.BUILD / "tests/cluster/cluster-wall-clock.so"


def set_clocks(cluster, seconds, names=("",)):
    """So far ahead of this machine's are the clocks of these processes, or of all that have none of their own."""
    for path in (cluster.workdir / f"{name}.clock" for name in names):
        with open(path, "r+b" if path.exists() else "wb") as file:
            os.pwrite(file.fileno(), struct.pack("<q", seconds), 0)


def shift_clocks(cluster, apart=()):
    """The processes named in `apart` get a clock of their own."""
    plain = cluster._environment
    cluster._environment = lambda name: {**plain(name), "LD_PRELOAD": str(LIBRARY),
                                         "WALL_CLOCK_FILE": str(cluster.workdir / f"{name if name in apart else ''}.clock")}
    set_clocks(cluster, 0, ("", *apart))


def logical_ahead(cluster):
    """Seconds by which logical time is ahead of this machine's clock."""
    return int(cluster.status(0)["logicalTimeUs"]) / 1e6 - time.time()


def wait_ahead(cluster, seconds, what):
    wait_until(lambda: abs(logical_ahead(cluster) - seconds) < 600, 60, what)
