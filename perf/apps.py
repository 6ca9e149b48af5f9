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
from lib.typescript import prepare

ORDERS_STATE_BYTES = 1 << 29  # orders that nobody wants stay in the book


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
    if (place / f"{place.name}.c").exists():
        (place / "Makefile").write_text(makefile(place.name))
    if (place / "src/index.ts").exists():
        for name in ("package.json", "tsconfig.json"):
            shutil.copy(bench.ROOT / "examples/typescript/counter" / name, place)
    return place


def build(source: str, directory: pathlib.Path, ending: str = ".so") -> pathlib.Path:
    """`source`: a folder below the project's. Returns the file in `directory` that nodes load."""
    place = copy(source, directory)
    if ending == ".so":
        drop_semantics(place)  # only the key `applications` loads shared objects
    places = {"APP_CFLAGS": f"-isystem '{bench.ROOT}/include'",
              "APP_PROTOC": f"-I'{bench.ROOT}/include' --plugin='{bench.BUILD}/protoc-gen-maroon'",
              "MAROONCTL": str(bench.BUILD / "maroonctl")}
    made = place / f"{place.name}{ending}"
    subprocess.run(["make", "-C", place, made.name], check=True, stdout=subprocess.DEVNULL, env={**os.environ, **places})
    return made


@functools.cache
def typescript(source: str) -> pathlib.Path:
    """Builds an application in TypeScript, and returns its module. It may need npm, so call it outside a cluster's network."""
    place = copy(source, scratch())
    prepare(bench.BUILD, place)
    subprocess.run([bench.BUILD / "maroonctl", "app", "build", place], check=True, stdout=subprocess.DEVNULL)
    return next(place.glob("*.wasm"))


def probe_options(source: str, directory: pathlib.Path, ending: str = ".wasm") -> dict[str, object]:
    """Builds an application in C or TypeScript, and returns the options with which the probe `inproc` serves it."""
    if ending == ".so":
        return {"key0": f"--applications={build(source, directory)}"}
    if not (bench.ROOT / source / "src/index.ts").exists():
        return {"deploy": build(source, directory, ending)}
    (directory / "code").mkdir(mode=0o700)
    for engine in (bench.BUILD / "typescript").glob("*.so"):  # compiling it again would take a minute
        shutil.copy(engine, directory / "code")
    return {"deploy": shutil.copy(typescript(source), directory)}
