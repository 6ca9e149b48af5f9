"""Programs of a released commit, built from this repository's history once and kept in $MAROON_CACHE (default: maroon/ in the
user's cache, as deploy/clean-root.sh has it)."""
import fcntl
import hashlib
import pathlib
import shutil
import subprocess
import tempfile

from . import paths, scenario
from .cluster import ROOT, SECURE

NAMES = ("maroon-node", "maroon-gateway")
LEVELS = {"0744753": 3, "6cfbd354": 7, "ec82abc2": 8, "4dc02d02": 9, "408f406c": 10, "321910fe": 11}  # the newest of each release

AS_RELEASED = "-Dc_args=-fzero-init-padding-bits=unions"  # the releases were built by GCC 12, whose {0} clears a whole union


def cache():
    return paths.cache() / "released"


def git(*words, **options):
    # The checkout may be another user's than root's.
    return subprocess.run(["git", "-c", "safe.directory=*", "-C", ROOT, *words], stdin=subprocess.DEVNULL, **options)


def build(commit, place, options, targets, change=None):
    """These targets of that commit, into the directory `place`, which exists only when it is whole. change(source): before the build."""
    with tempfile.TemporaryDirectory(dir=place.parent) as work:
        source, output, log = (pathlib.Path(work, name) for name in ("source", "build", "log"))
        source.mkdir()
        git("archive", "--output", f"{work}/source.tar", commit, check=True)
        subprocess.run(["tar", "-C", source, "-xf", f"{work}/source.tar"], check=True)
        # Releases up to 6cfbd354 predate DPDK 23.11, which has its logging in a library of its own.
        net = source / "dataplane/net/meson.build"
        net.write_text(net.read_text().replace("net_dpdk_link = []", "net_dpdk_link = [cc.find_library('rte_log', required: false)]"))
        if change:
            change(source)
        with open(log, "wb") as lines:
            for command in (["meson", "setup", AS_RELEASED, "-Dwerror=false", "-Ddebug=false", "-Doptimization=1", *options,
                             output, source],
                            ["ninja", "-C", output, *targets]):
                if subprocess.run(command, stdin=subprocess.DEVNULL, stdout=lines, stderr=lines).returncode:
                    raise RuntimeError(f"{commit} does not build here: {log.read_text(errors='replace')[-4000:]}")
        made = pathlib.Path(work, "programs")
        made.mkdir()
        for target in targets:
            shutil.copy(output / target, made)
        made.rename(place)


def built(commit, name, *how):
    """The directory `name` of the cache, with what build() makes; the scenario is skipped where the commit is not at hand."""
    try:
        known = git("cat-file", "-e", f"{commit}^{{commit}}", capture_output=True).returncode == 0
    except FileNotFoundError:
        known = False
    place = cache() / name
    if not known and not place.exists():
        scenario.skip(f"git does not know commit {commit} here (a clone without its history?)")
    place.parent.mkdir(parents=True, exist_ok=True)
    with open(place.parent / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not place.exists():
            print(f"building {name}, once", flush=True)
            build(commit, place, *how)
    return place


def programs(commit):
    """(node, gateway) of that commit."""
    if SECURE and LEVELS[commit] < 8:
        scenario.skip(f"SECURE=1: the programs of {commit} cannot use identities")
    place = built(commit, commit, ["-Dtests=false"], NAMES)
    return tuple(place / name for name in NAMES)


def epochs(commit):
    """That commit's runtime, in a program that executes random epochs: tests/unit/runtime/test_released.c of today."""
    test = ROOT / "tests/unit/runtime/test_released.c"

    def add(source):
        shutil.copy(test, source / "tests/unit/runtime")
        lines = source / "tests/unit/runtime/meson.build"
        if commit == "0744753":  # later releases have the target
            lines.write_text(lines.read_text().replace("foreach name : [", "foreach name : ['released', ", 1))

    version = hashlib.blake2b(test.read_bytes(), digest_size=4).hexdigest()
    place = built(commit, f"{commit}-epochs-{version}", [], ["tests/unit/runtime/test_runtime_released"], add)
    return place / "test_runtime_released"
