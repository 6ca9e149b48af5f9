"""Builds the applications that the scenario deploys. It runs outside the namespaces, because it may need npm's registry.
projects.py MAROONCTL DIRECTORY"""
import json
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/cluster"))
from lib import typescript  # noqa: E402

maroonctl, directory = (pathlib.Path(word).resolve() for word in sys.argv[1:])
counter, vault = shutil.copytree(ROOT / "examples/counter", directory / "counter"), directory / "vault"
typescript.prepare(maroonctl.parent, directory)
subprocess.run([maroonctl, "app", "new", "vault", "--lang", "ts"], cwd=directory, stdout=subprocess.DEVNULL, check=True)
shutil.rmtree(vault / "test")
shutil.copytree(ROOT / "tests/kubernetes/vault", vault, dirs_exist_ok=True)
# The worker's image needs a lock file, and no package.
(vault / "package.json").write_text(json.dumps({"name": "vault", "private": True, "type": "module"}))
subprocess.run(["npm", "install", "--package-lock-only", "--offline", "--no-audit", "--silent"], cwd=vault, check=True)
for project in (counter, vault):
    subprocess.run([maroonctl, "app", "build", project], stdout=subprocess.DEVNULL, check=True)
(directory / "node_modules").unlink()
