"""The quick form of the profile `watches` runs on a real cluster and reports both figures. Asserts no pace."""
import pathlib
import subprocess
import sys
import tempfile

import bench
from lib import scenario


def main() -> None:
    scenario.need_root()
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as out:
        subprocess.run([sys.executable, str(bench.HERE / "bench.py"), "watches", "--quick", f"--out={out}"], check=True)
        table = pathlib.Path(out, "watches.md").read_text()
    assert "write to watcher" in table and "unaffected watches" in table, table


if __name__ == "__main__":
    main()
