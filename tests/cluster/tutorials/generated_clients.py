"""Follows docs/how-to/generate-a-client.md: runs its commands and compares their output. With --types, tsc also checks its clients."""
import json
import os
import re
import ssl
import subprocess
import sys
import tempfile
import urllib.request

from lib import cluster as c
from lib import clients, local, scenario, stock, tutorial
from lib.process import wait_until
from lib.solo import Solo

OPENAPI = c.ROOT / "tests/cluster/openapi_client"
ROUTE_FILES = "google/api/annotations.proto google/api/http.proto"
# The changes that "Add credentials and TLS" describes.
SECURING = (("http://", "https://"), ('{ "idempotency-key"', '{ authorization: "Bearer " + process.env.TOKEN, "idempotency-key"'))


def add_secure_gateway(cluster, solo, project):
    """Returns the address of a gateway with TLS and an auth-file, and an API key."""
    certificate, private_key, auth = project / "ca.pem", project / "key.pem", project / "auth.conf"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=gateway",
                    "-addext", "subjectAltName=DNS:localhost", "-out", certificate, "-keyout", private_key],
                   capture_output=True, check=True)
    key = json.loads(solo.ctl("--json", "key", "new", "client").stdout)
    auth.write_text(f"[key client]\nsha256 = {key['sha256']}\n")
    gateway, port = stock.add_gateway(cluster, solo, 2, "--http-certificate-file", certificate, "--http-key-file", private_key,
                                      "--auth-file", auth)
    trust = ssl.create_default_context(cafile=certificate)
    wait_until(lambda: urllib.request.urlopen(f"https://localhost:{port}/readyz", context=trust).status == 200, 300, "it is ready",
               alive=[gateway])
    return f"localhost:{port}", key["key"]


def follow(cluster, project, grpcurl):
    solo = Solo(cluster, local.free_port())
    solo.ctl("app", "new", "counter")
    proto = solo.workdir / "counter/counter.proto"  # gets the import of an application with REST routes
    proto.write_text(proto.read_text().replace('import "', 'import "google/api/annotations.proto";\nimport "', 1))
    solo.ctl("app", "build", "counter")
    solo.deploy("counter/counter.wasm")
    (project / "counter").symlink_to(solo.workdir / "counter")
    manifests = [json.loads((folder / "package.json").read_text()) for folder in (clients.SCRIPTS, OPENAPI)]
    pinned = {name for manifest in manifests for name in manifest["devDependencies"]}

    secure, token = add_secure_gateway(cluster, solo, project)
    environment = {**os.environ, "TOKEN": token, "NODE_EXTRA_CA_CERTS": "ca.pem"}

    def run(command):
        command = command.replace("npx ", "node_modules/.bin/").replace("grpcurl ", f"{grpcurl} ")
        done = subprocess.run(["sh", "-ec", command], cwd=project, env=environment, stdout=subprocess.PIPE, text=True, timeout=300,
                              check=False)
        assert done.returncode == 0, done
        return done.stdout.strip()

    sources = []
    for before, language, text in tutorial.blocks("../how-to/generate-a-client.md"):
        text = text.replace("localhost:5000", solo.address)
        text = text.replace("/usr/include", str(c.ROOT / "include"))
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
            run(f"test -s gen/counter_pb.ts -a -s gen/google/api/http_pb.ts; rm -r gen/*\n{text.strip()} {ROUTE_FILES}")
    assert sources == ["connect.ts", "openapi.ts"], sources
    for source, expected in zip(sources, ("connect is 4", "openapi is 8")):
        text = (project / source).read_text().replace(solo.address, secure)
        for old, new in SECURING:
            text = text.replace(old, new)
        (project / "secure.ts").write_text(text)
        output = run("npx esbuild secure.ts --bundle --packages=external --format=esm | node --input-type=module")
        assert output == expected, (source, output)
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
