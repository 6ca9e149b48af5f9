"""Runs one scenario by its file name: python3 tests/cluster NAME [ARGUMENT...]
tests/cluster/meson.build has the file and the arguments of each test."""
import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
SCENARIOS = {path.stem: path for path in sorted(HERE.glob("*/*.py")) if path.parent.name not in ("lib", "helpers")}

if len(sys.argv) < 2 or sys.argv[1] not in SCENARIOS:
    sys.exit(f"{__doc__}\nNAME is one of: {' '.join(sorted(SCENARIOS))}")
# Some scenarios execute themselves again, so the path to lib/ must be in the environment.
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (str(HERE), os.environ.get("PYTHONPATH"))))
os.execv(sys.executable, [sys.executable, "-B", str(SCENARIOS[sys.argv[1]]), *sys.argv[2:]])
