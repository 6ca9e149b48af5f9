"""Runs the scripts of tests/cluster/clients, which use other people's npm packages, from one cached installation."""
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
SCRIPTS = ROOT / "tests/cluster/clients"
SKIPPED = 77


def prepare(workdir):
    """Copies the scripts into a directory where they find their packages, and returns it. Skips the test if npm cannot install them."""
    cache = os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon"
    packages = pathlib.Path(cache) / "clients-npm"
    install = ["sh", ROOT / "tests/store/install.sh", packages, SCRIPTS]
    if subprocess.run(install, env={**os.environ, "STORE_INSTALL_S": "300"}, check=False).returncode != 0:
        sys.exit(SKIPPED)
    directory = pathlib.Path(workdir) / "clients"
    shutil.copytree(SCRIPTS, directory)
    (directory / "node_modules").symlink_to(packages / "node_modules")
    return directory
