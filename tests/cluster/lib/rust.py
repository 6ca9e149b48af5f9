"""For scenarios with applications in Rust."""
import subprocess
import sys

from . import cluster


def need_toolchain():
    """Skips the scenario if there is none."""
    if subprocess.run(["sh", cluster.ROOT / "deploy/rust.sh", "--find"], stdout=subprocess.DEVNULL, check=False).returncode != 0:
        print("skipped: there is no Rust toolchain; `make rust` installs one")
        sys.exit(77)
