"""Recognizes a deadlock that is AddressSanitizer's own.

Unlike glibc's allocator, the runtime of GCC 12 does not take its locks around fork. A child can therefore inherit a lock that
another thread of the parent held, and wait for it forever."""
import contextlib
import os
import pathlib
import platform
import signal
import time

LOCK_WAITS = {"x86_64": ("24", "202"), "aarch64": ("124", "98")}  # the system calls sched_yield and futex


def waits_for_lock(pid):
    """Whether the process, which must have only one thread, is waiting for a lock inside libasan."""
    process = pathlib.Path(f"/proc/{pid}")
    with contextlib.suppress(OSError):
        mappings = [[int(end, 16) for end in line.split()[0].split("-")]
                    for line in (process / "maps").read_text().splitlines() if "/libasan." in line]
        if mappings:
            os.kill(pid, signal.SIGSTOP)  # the kernel shows the registers only of a process that is not running
            while (call := (process / "syscall").read_text().split()) == ["running"]:
                time.sleep(0.01)
            os.kill(pid, signal.SIGCONT)
            return call[0] in LOCK_WAITS[platform.machine()] and any(start <= int(call[-1], 16) < end for start, end in mappings)
    return False
