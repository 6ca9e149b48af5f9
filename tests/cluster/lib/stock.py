"""Deploys the application of tests/cluster/apps/stock, and prepares other people's clients for it."""
import subprocess

from . import cluster as c
from . import clients, http
from .process import Process, wait_until

SERVICE = "stock.v1.Stock"
SOURCE = c.ROOT / "tests/cluster/apps/stock"


def deploy(solo):
    solo.deploy(solo.cluster.build_application(SOURCE))
    assert solo.call(SERVICE, "Look", {}).status == 200


def generate(scripts):
    """Writes connect-es's code for the application and for the gateway's own services into scripts/gen."""
    (scripts / "gen").mkdir()
    subprocess.run(["protoc", f"--plugin={scripts}/node_modules/.bin/protoc-gen-es", f"--es_out={scripts}/gen",
                    "--es_opt=target=js,import_extension=js", f"-I{SOURCE}", f"-I{c.ROOT}/include", f"-I{c.ROOT}/gateway/grpc/proto",
                    "stock.proto", "common.proto", "maroon/options.proto", "google/api/annotations.proto", "google/api/http.proto",
                    "google/rpc/error_details.proto", "google/rpc/status.proto", "grpc/health/v1/health.proto",
                    "grpc/reflection/v1/reflection.proto", "grpc/reflection/v1alpha/reflection.proto"], check=True)
    (scripts / "gen/package.json").write_text('{"type": "module"}')


def add_gateway(cluster, solo, number, *flags):
    """Starts another gateway for the node, with the key range `number`. Returns it and its port."""
    first = int(solo.address.split(":")[1])
    gateway = Process(f"gateway{number}", [c.absolute(c.GATEWAY), "--key-range", number, "--http-port", first + number,
                                           *solo.connect_flags, *flags], cluster.workdir)
    cluster.others.append(gateway.start())
    return gateway, first + number


def wait_ready(gateway, port):
    wait_until(lambda: http.request(f"127.0.0.1:{port}", "/readyz").status == 200, 300, "the gateway is ready", alive=[gateway])


def find_grpcurl():
    return clients.find_in_conda_forge("grpcurl")
