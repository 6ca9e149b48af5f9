"""Runs the scripts of tests/cluster/clients, which use other people's npm packages, from one cached installation."""
import os
import pathlib
import shutil
import subprocess
import sys

from .paths import ROOT, cache

SCRIPTS = ROOT / "tests/cluster/clients"
SKIPPED = 77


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


def find_in_conda_forge(name):
    """Returns the path of a program that Debian does not have, or None. May download it, so call it before scenario.main."""
    prefix = cache() / name
    found = shutil.which(name) or shutil.which(prefix / "bin" / name)
    if not found and shutil.which("micromamba"):
        prefix.parent.mkdir(parents=True, exist_ok=True)
        create = '[ -x "$0/bin/$1" ] || timeout 300 micromamba create -q -y -p "$0" -c conda-forge "$1"'
        subprocess.run(["flock", f"{prefix}.lock", "sh", "-c", create, prefix, name], check=False)
        found = shutil.which(prefix / "bin" / name)
    if not found:
        print(f"skipping the checks with {name}: it is not on PATH, and micromamba could not install it")
    return found
