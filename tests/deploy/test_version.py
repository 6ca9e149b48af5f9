"""--version of each program names the release, the commit and the cluster levels. Arguments: the release, then the programs."""
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
release, *programs = sys.argv[1:]
newest = re.search(r"#define LEVEL_NEWEST (\d+)", (ROOT / "proto/levels.h").read_text()).group(1)
head = subprocess.run(["git", "-c", "safe.directory=*", "-C", ROOT, "rev-parse", "HEAD"], capture_output=True, text=True).stdout
for program in programs:
    shown = subprocess.check_output([program, "--version"], text=True)
    found = re.fullmatch(rf"{pathlib.Path(program).name} {release} \(commit (\w+)(-dirty)?, levels 3 to {newest}\)\n", shown)
    assert found and (head.startswith(found.group(1)) or not (ROOT / ".git").exists()), shown
assert (ROOT / "debian/changelog").read_text().startswith(f"maroon ({release})")
assert f'\nversion: {release}\nappVersion: "{release}"\n' in (ROOT / "deploy/helm/maroon/Chart.yaml").read_text()
