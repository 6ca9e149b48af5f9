"""Runs the scripts of tests/cluster/clients, which use other people's npm packages, from one cached installation."""
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
SCRIPTS = ROOT / "tests/cluster/clients"
SKIPPED = 77


def cache():
    return pathlib.Path(os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon")


def install(name, source):
    """Installs the packages of source/package.json in the cache, and returns their node_modules. Skips the test if npm cannot."""
    command = ["sh", ROOT / "tests/store/install.sh", cache() / name, source]
    if subprocess.run(command, env={**os.environ, "STORE_INSTALL_S": "300"}, check=False).returncode != 0:
        sys.exit(SKIPPED)
    return cache() / name / "node_modules"


def download():
    """Call it before scenario.main, whose private network has no access to npm."""
    return install("clients-npm", SCRIPTS)


def prepare(workdir):
    """Copies the scripts into a directory where they find their packages, and returns it."""
    packages = download()
    directory = pathlib.Path(workdir) / "clients"
    shutil.copytree(SCRIPTS, directory)
    (directory / "node_modules").symlink_to(packages)
    return directory
