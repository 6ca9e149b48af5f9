"""Follows docs/how-to/generate-a-client.md: runs its commands and compares their output. With --types, tsc also checks its clients."""
import json
import os
import re
import subprocess
import sys
import tempfile

import local
from lib import cluster as c
from lib import clients, scenario, stock, tutorial
from lib.solo import Solo

OPENAPI = c.ROOT / "tests/cluster/openapi_client"


def follow(cluster, project, grpcurl):
    solo = Solo(cluster, local.free_port())
    solo.ctl("app", "new", "counter")
    solo.ctl("app", "build", "counter")
    solo.ctl("app", "deploy", "counter/counter.wasm", "--yes")
    (project / "counter").symlink_to(solo.workdir / "counter")
    manifests = [json.loads((folder / "package.json").read_text()) for folder in (clients.SCRIPTS, OPENAPI)]
    pinned = {name for manifest in manifests for name in manifest["devDependencies"]}

    def run(command):
        command = command.replace("npx ", "node_modules/.bin/").replace("grpcurl ", f"{grpcurl} ")
        done = subprocess.run(["sh", "-ec", command], cwd=project, stdout=subprocess.PIPE, text=True, timeout=300, check=False)
        assert done.returncode == 0, done
        return done.stdout.strip()

    sources = []
    for before, language, text in tutorial.blocks("../how-to/generate-a-client.md"):
        text = text.replace("localhost:5000", solo.address).replace("/usr/include", str(c.ROOT / "include"))
        if language == "ts":
            sources.append(re.search(r"`(\S+)`:$", before)[1])
            (project / sources[-1]).write_text(text)
        elif language == "console":
            for command, expected in tutorial.commands(text):
                assert (output := run(command)) == expected, (command, output)
        elif installs := re.match(r"npm install (.*)\n", text):
            assert set(installs[1].split()) <= pinned, installs[1]
            run(text[installs.end():])
        elif grpcurl:  # the client then uses the code from reflection
            run(f"test -s gen/counter_pb.ts; rm -r gen/*\n{text}")
    assert sources == ["connect.ts", "grpc.ts", "openapi.ts"], sources
    if "--types" in sys.argv:
        run(f"npx tsc --strict --noEmit --skipLibCheck --target es2022 --module preserve {' '.join(sources)}")


def prepare(parent):
    """Returns a directory whose node_modules has the packages of both installations."""
    project = clients.prepare(parent) / "project"
    for packages in (clients.install("openapi-npm", OPENAPI), project.parent / "node_modules"):
        for package in [*packages.glob("[!.]*"), *packages.glob(".bin/*")]:
            link = project / "node_modules" / package.relative_to(packages)
            link.parent.mkdir(parents=True, exist_ok=True)
            if not os.path.lexists(link):
                link.symlink_to(package)
    return project


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        tools = prepare(directory), stock.find_grpcurl()
        scenario.main(lambda cluster: follow(cluster, *tools), programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
