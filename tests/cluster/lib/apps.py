"""Builds test applications in C. Scenarios share modules and machine code through the cache."""
import fcntl
import hashlib
import re
import shutil
import time

from . import maroonctl
from .paths import CTL, ROOT, absolute, cache

SOURCES = ROOT / "tests/cluster/apps"
KEPT_S = 86400


def makefile(name):
    """Returns the Makefile that `maroonctl app new` writes."""
    return (ROOT / "examples/counter/Makefile").read_text().replace("counter", name)


def _key(folder):
    """Covers the sources, the headers, and the programs that generate and build the code."""
    programs = (absolute(CTL), absolute(CTL).with_name("protoc-gen-maroon"))
    digest = hashlib.sha256(repr([(path, path.stat().st_mtime_ns) for path in programs]).encode())
    for top in (folder, ROOT / "include"):
        for path in sorted(path for path in top.rglob("*") if path.is_file()):
            digest.update(f"{path.relative_to(top)}\0".encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def drop_access_rules(folder):
    """For a scenario whose gateways authenticate nobody. Returns the folder."""
    for schema in folder.glob("*.proto"):
        schema.write_text(re.sub(r'option \(maroon\.allow\) = "[^"]*";', "", schema.read_text()))
    return folder


def build(folder):
    """Returns NAME.wasm in the folder NAME, which must contain all of its sources. Equal sources are built only once."""
    module, cached = folder / f"{folder.name}.wasm", cache() / "test-modules" / _key(folder)
    cached.parent.mkdir(parents=True, exist_ok=True)
    with open(cache() / "test-modules.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for path in cached.parent.iterdir():
            if path.stat().st_mtime < time.time() - KEPT_S:
                path.unlink()
        if cached.exists():
            return shutil.copy(cached, module)
        maroonctl.run("app", "build", folder)
        shutil.copy(module, cached.with_suffix(".new")).rename(cached)
    return module


def share_code(data_dir):
    """Links a node's directory of machine code to the cache, as `maroonctl app dev` does. Nodes remove old code themselves."""
    shared = cache() / "test-code"
    for directory in (shared, data_dir):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not (data_dir / "code").exists():
        (data_dir / "code").symlink_to(shared.resolve())


def drop_semantics(folder, abi=1):
    """Makes a copy of an application in C build as earlier releases did, with semantics 1. That is for the key `applications`, and for
    tests of stored modules. Returns the folder."""
    rules = folder / "Makefile"
    rules.write_text(re.sub(r"--maroon_out=\S*", f"--maroon_out=lang=c-legacy-{abi}:.", rules.read_text()))
    for schema in folder.glob("*.proto"):
        schema.write_text(schema.read_text().replace("option (maroon.semantics) = 2;", "").replace(" check: true", ""))
    for source in folder.glob("*.c"):  # attaching a compensation and naming a write need semantics 2
        text = re.sub(r"mrn_name\(task, (.*), \w+\);", r"\1;", source.read_text())
        source.write_text(re.sub(r"mrn_on_failure_of\(task, \w+, \w+, (\w+), ([&\w]+).*", r"\1_on_failure(task, \2);", text))
    return folder
