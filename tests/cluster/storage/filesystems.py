"""A data directory on other file systems than usual: each works, also when opened again, or is refused with the path and the
system's own words. In a mount namespace of this process: nothing stays mounted, however it ends."""
import ctypes
import os
import shutil
import subprocess
import sys

from lib import cluster as c
from lib import http, network, scenario
from lib.process import Process, wait_until
from lib.local import free_port

CLONE_NEWNS = 0x20000
WORK = {  # name: (what makes it, options of mount)
    "ext3": (["mkfs.ext3", "-q", "-F"], "loop"),  # no fallocate
    "vfat": (["mkfs.vfat"], "loop"),
    "ext4, data=journal": (["mkfs.ext4", "-q", "-F"], "loop,data=journal"),  # takes O_DIRECT and does not do it
    "xfs": (["mkfs.xfs", "-q", "-f"], "loop"),
    "tmpfs": (None, "size=100m"),
}


def run(*words):
    subprocess.run([str(word) for word in words], check=True, stdout=subprocess.DEVNULL)


def mount(cluster, name, maker, options, size="320M"):
    """Returns where it is mounted."""
    at = cluster.workdir / f"on {name}"
    at.mkdir()
    if maker is None:
        run("mount", "-t", "tmpfs", "-o", options, "none", at)
        return at
    image = cluster.workdir / f"{name}.image"
    run("truncate", "-s", size, image)
    run(*maker, image)
    run("mount", "-o", options, image, at)
    return at


def node(cluster, name, data):
    port = free_port()
    process = Process(name.replace(" ", "-"), [c.absolute(c.NODE), "--nodes", f"/ip4/127.0.0.1/udp/{port}", "--admin",
                                               f"127.0.0.1:{port + 1}", "--durability", "disk", "--segment-bytes", 1 << 20,
                                               "--data-dir", data], cluster.workdir,
                      environment={"XDG_RUNTIME_DIR": str(cluster.workdir)})
    cluster.others.append(process.start())
    return process, f"127.0.0.1:{port + 1}"


def works(cluster, name, at):
    for _ in range(2):
        process, admin = node(cluster, name, at / "data")
        wait_until(lambda: http.request(admin, "/readyz", timeout=2).status == 200, 60, f"ready on {name}", alive=[process])
        assert process.stop() == 0, process.tail()
    storage = next(line for line in process.tail(100).splitlines() if " info storage " in line)
    print(f"{name}: {storage[storage.index('writer='):storage.index(' segments=')]}", flush=True)


def refuses(cluster, name, at, words):
    process, _ = node(cluster, name, at / "data")
    wait_until(lambda: not process.alive(), 60, f"the node refuses {name}")
    said = [line for line in process.tail(100).splitlines() if " error " in line]
    assert process.popen.returncode == 1 and any(words in line and str(at) in line for line in said), process.tail()
    print(f"{name}: {next(line for line in said if words in line)[28:]}", flush=True)


def filesystems(cluster):
    network.enter_own()
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNS):
        scenario.skip(f"no mount namespace: {os.strerror(ctypes.get_errno())}")
    run("mount", "--make-rprivate", "/")
    for name, (maker, options) in WORK.items():
        if maker and not shutil.which(maker[0]):
            print(f"{name}: not tried, no {maker[0]} here", flush=True)
            continue
        try:
            at = mount(cluster, name, maker, options)
        except subprocess.CalledProcessError as error:
            print(f"{name}: not tried, {error}", flush=True)
            continue
        works(cluster, name, at)
        run("umount", at)
    at = mount(cluster, "little", None, "size=512k")
    refuses(cluster, "no room", at, "disk full")
    run("umount", at)
    at = mount(cluster, "full", None, "size=64k")
    (at / "data").mkdir()
    with open(at / "much", "wb", buffering=0) as much:
        try:
            while much.write(bytes(4096)):
                pass
        except OSError:
            pass
    refuses(cluster, "full", at, "No space left on device")
    run("mount", "-o", "remount,ro", at)
    refuses(cluster, "read-only", at, "Read-only file system")
    run("umount", at)


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    sys.exit(scenario.main(filesystems, programs=(c.NODE,)))
