"""What tests of TypeScript applications share: the engine, and one cached installation of their npm packages."""
import hashlib
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
SKIPPED = 77


def download(build, source=ROOT / "tests/unit/typescript/npm"):
    """Returns node_modules, or skips the test if the engine or the packages are missing. Call it before scenario.main, whose private
    network has no access to npm."""
    engine = pathlib.Path(os.environ.get("APP_SUPPORT_DIR") or build) / "typescript"
    if not (engine / "engine.wasm").exists():
        print("skipped: the TypeScript engine is missing; run `make typescript`")
        sys.exit(SKIPPED)
    cache = os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon"
    # Checkouts and releases with other packages share the cache.
    packages = pathlib.Path(cache) / "typescript-npm" / hashlib.sha256((source / "package-lock.json").read_bytes()).hexdigest()[:16]
    install = ["sh", ROOT / "tests/store/install.sh", packages, source]
    if subprocess.run(install, env={**os.environ, "STORE_INSTALL_S": "300"}).returncode != 0:
        sys.exit(SKIPPED)
    return packages / "node_modules"


def prepare(build, directory):
    """Lets projects below `directory` find their packages."""
    (pathlib.Path(directory) / "node_modules").symlink_to(download(build))
