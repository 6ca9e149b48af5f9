"""Programs of the previous release, built from this repository's history once and kept in $MAROON_CACHE (default: maroon/ in the
user's cache, as deploy/clean-root.sh has it). Tests of older releases open the data in tests/released instead."""
import fcntl
import hashlib
import pathlib
import shutil
import subprocess
import tempfile

from . import paths, scenario
from .cluster import ROOT

NAMES = ("maroon-node", "maroon-gateway")
RELEASE = "321910fe"
LEVEL = 11  # its newest


def cache():
    return paths.cache() / "released"


def git(*words, **options):
    # The checkout may be another user's than root's.
    return subprocess.run(["git", "-c", "safe.directory=*", "-C", ROOT, *words], stdin=subprocess.DEVNULL, **options)


def build(place, options, targets, change=None):
    """These targets of the release, into the directory `place`, which exists only when it is whole. change(source): before the build."""
    with tempfile.TemporaryDirectory(dir=place.parent) as work:
        source, output, log = (pathlib.Path(work, name) for name in ("source", "build", "log"))
        source.mkdir()
        git("archive", "--output", f"{work}/source.tar", RELEASE, check=True)
        subprocess.run(["tar", "-C", source, "-xf", f"{work}/source.tar"], check=True)
        if change:
            change(source)
        with open(log, "wb") as lines:
            for command in (["meson", "setup", "-Dwerror=false", "-Ddebug=false", "-Doptimization=1", *options, output, source],
                            ["ninja", "-C", output, *targets]):
                if subprocess.run(command, stdin=subprocess.DEVNULL, stdout=lines, stderr=lines).returncode:
                    raise RuntimeError(f"{RELEASE} does not build here: {log.read_text(errors='replace')[-4000:]}")
        made = pathlib.Path(work, "programs")
        made.mkdir()
        for target in targets:
            shutil.copy(output / target, made)
        made.rename(place)


def built(name, *how):
    """The directory `name` of the cache, with what build() makes; the scenario is skipped where the commit is not at hand."""
    try:
        known = git("cat-file", "-e", f"{RELEASE}^{{commit}}", capture_output=True).returncode == 0
    except FileNotFoundError:
        known = False
    place = cache() / name
    if not known and not place.exists():
        scenario.skip(f"git does not know commit {RELEASE} here (a clone without its history?)")
    place.parent.mkdir(parents=True, exist_ok=True)
    with open(place.parent / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not place.exists():
            print(f"building {name}, once", flush=True)
            build(place, *how)
    return place


def programs():
    """(node, gateway) of the release."""
    place = built(RELEASE, ["-Dtests=false"], NAMES)
    return tuple(place / name for name in NAMES)


def epochs():
    """The release's runtime, in a program that executes random epochs: tests/unit/runtime/test_released.c of today."""
    test = ROOT / "tests/unit/runtime/test_released.c"

    def add(source):
        shutil.copy(test, source / "tests/unit/runtime")

    version = hashlib.blake2b(test.read_bytes(), digest_size=4).hexdigest()
    place = built(f"{RELEASE}-epochs-{version}", [], ["tests/unit/runtime/test_runtime_released"], add)
    return place / "test_runtime_released"
