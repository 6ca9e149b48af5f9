"""Applications that measurements give to nodes: made in a copy, so that no tree of sources changes."""
import atexit
import functools
import os
import pathlib
import shutil
import subprocess
import tempfile

import bench
from lib.apps import drop_semantics, makefile
from lib.paths import cache

ORDERS_STATE_BYTES = 1 << 29  # orders that nobody wants stay in the book
CONFIGURED = ("examples/bank", "examples/orderbook", "examples/tpcc")  # nodes load these by the key `applications`, before level 9


def scratch() -> pathlib.Path:
    """Returns a new directory that lasts until this process exits."""
    directory = tempfile.mkdtemp(prefix="maroon-perf-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return pathlib.Path(directory)


def copy(source: str, directory: pathlib.Path) -> pathlib.Path:
    """Copies an application into `directory`. An application in C or TypeScript gets the build files of `maroonctl app new`."""
    place = directory / pathlib.Path(source).name
    shutil.copytree(bench.ROOT / source, place,
                    ignore=shutil.ignore_patterns("*.so", "*.wasm", "*_main.c", "*.h", "target", "node_modules"))
    if source in CONFIGURED:
        drop_semantics(place)
    if (place / f"{place.name}.c").exists():
        (place / "Makefile").write_text(makefile(place.name))
    if (place / "src/index.ts").exists():
        for name in ("package.json", "tsconfig.json"):
            shutil.copy(bench.ROOT / "examples/typescript/counter" / name, place)
    return place


def build(source: str, directory: pathlib.Path, ending: str = ".so") -> pathlib.Path:
    """`source`: a folder below the project's. Returns the file in `directory` that nodes load."""
    place = copy(source, directory)
    places = {"APP_CFLAGS": f"-isystem '{bench.ROOT}/include'",
              "APP_PROTOC": f"-I'{bench.ROOT}/include' --plugin='{bench.BUILD}/protoc-gen-maroon'",
              "MAROONCTL": str(bench.BUILD / "maroonctl")}
    made = place / f"{place.name}{ending}"
    subprocess.run(["make", "-C", place, made.name], check=True, stdout=subprocess.DEVNULL, env={**os.environ, **places})
    return made


@functools.cache
def typescript(source: str) -> pathlib.Path:
    """Builds an application in TypeScript, and returns its module. It may need npm, so call it outside a cluster's network."""
    place, packages = copy(source, scratch()), cache() / "typescript-npm"
    subprocess.run(["sh", bench.ROOT / "tests/store/install.sh", packages, bench.ROOT / "tests/unit/typescript/npm"], check=True)
    (place / "node_modules").symlink_to(packages / "node_modules")
    subprocess.run([bench.BUILD / "maroonctl", "app", "build", place], check=True, stdout=subprocess.DEVNULL)
    return place / f"{place.name}.wasm"
