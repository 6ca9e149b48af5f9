"""What depends on the machine: the kernel's limit on socket buffers, and the memory of a Mellanox card's driver."""
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from fabrics import ECHO, ROOT  # noqa: E402
from lib import cluster as c  # noqa: E402
from lib import local, scenario  # noqa: E402
from lib.process import Process, wait_until  # noqa: E402

OLD_KERNEL = {"LD_PRELOAD": str(ECHO.with_name("small-buffers.so"))}
UNPRIVILEGED = {**OLD_KERNEL, "WITHOUT_NET_ADMIN": "1"}


def socket_buffers(workdir):
    port = local.free_port()
    command = [c.absolute(c.NODE), *c.flags({"address": "127.0.0.1", "port": port, "admin": f"127.0.0.1:{port + 1}",
                                             "data-dir": workdir / "data", "state-bytes": 16 << 20, "hugepages": "off"})]

    def preflight(environment):
        return subprocess.run([*map(str, command), "--preflight"], env={**os.environ, **environment}, stdout=subprocess.PIPE, text=True,
                              timeout=120, check=True).stdout

    assert "rmem_max" not in preflight(OLD_KERNEL), "root is not limited"
    advice = re.search(r"^warn +buffers .* 208 KiB.* sysctl -w (.*)$", preflight(UNPRIVILEGED), re.M)[1]
    shipped = [line for line in (ROOT / "deploy/sysctl/30-maroon.conf").read_text().splitlines() if not line.startswith("#")]
    assert advice.split() == [line.replace(" ", "") for line in shipped], (advice, shipped)

    node = Process("node", command, workdir, environment={**UNPRIVILEGED, "XDG_RUNTIME_DIR": str(workdir)}).start()
    try:
        wait_until(lambda: " started " in node.log_path.read_text(), 120, "the node starts", alive=[node])
        assert re.search(" socket_buffers_small .*rmem_max", node.log_path.read_text()), node.tail()
    finally:
        node.kill()


def heap_mib(vendor):
    """Plans for a card on an imitated PCI bus."""
    card = "/sys/bus/pci/devices/0000:81:00.0"
    script = f'mount -t tmpfs none /sys/bus; mkdir -p {card}; echo {vendor} >{card}/vendor; "$0" "$@"'
    tool = c.absolute(c.BUILD) / "hugepages/maroon-hugepages"
    plan = subprocess.check_output(["unshare", "--mount", "sh", "-ec", script, tool, "plan", "--fabric=pci", "--interface=0000:81:00.0",
                                    "--address=10.0.0.1/24"], text=True, timeout=120)
    return float(re.search(r"^  heap +([0-9.]+) MiB", plan, re.M)[1])


def main():
    scenario.need_root()
    with tempfile.TemporaryDirectory(prefix=f"maroon-limits-{os.getpid()}-") as workdir:
        socket_buffers(pathlib.Path(workdir))
    assert heap_mib("0x15b3") >= heap_mib("0x8086") + 37.5, "the driver mlx5 takes that much when it probes a card"


if __name__ == "__main__":
    main()
