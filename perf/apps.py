"""Applications that measurements give to nodes: made in a copy, so that no tree of sources changes."""
import os
import pathlib
import shutil
import subprocess

import bench

ORDERS_STATE_BYTES = 1 << 29  # orders that nobody wants stay in the book


def copy(source: str, directory: pathlib.Path) -> pathlib.Path:
    """Copies an application into `directory`. An application in C gets the Makefile of `maroonctl app new`."""
    place = directory / pathlib.Path(source).name
    shutil.copytree(bench.ROOT / source, place, ignore=shutil.ignore_patterns("*.so", "*.wasm", "*_main.c", "*.h", "target"))
    if (place / f"{place.name}.c").exists():
        (place / "Makefile").write_text((bench.ROOT / "examples/counter/Makefile").read_text().replace("counter", place.name))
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
