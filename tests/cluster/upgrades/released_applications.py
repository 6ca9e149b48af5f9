"""A cluster of 6cfbd354, the first release with the key `applications`, opens with the files that the key lists: a module, a shared
object with a schema, and one without. Shared objects depend on the machine, so the sample has their sources, with the headers and
generated code of that release."""
import subprocess

from lib import http, samples, scenario

ARCHIVE = samples.SAMPLES / "6cfbd354/applications.tar.xz"
KEY = {"applications": ",".join(f"files/sources/{name}" for name in ("tally.so", "counter.so", "score.wasm"))}
ROWS = range(1, 51)  # row N has the value N


def build(folder):
    for command in ("protoc-c --c_out=. --descriptor_set_out=counter.pb --include_imports counter.proto",
                    "cc -I. -fPIC -shared -o counter.so counter.c counter.pb-c.c -lprotobuf-c",
                    "cc -I. -fPIC -shared -o tally.so tally.c tally_main.c"):
        subprocess.run(command.split(), cwd=folder, check=True)


def add(cluster, service, row, key):
    """Adds the row's number to its value, and returns the sum."""
    message = {"number": row, "amount": row} if service == "counter.v1.Counter" else {"name": str(row), "value": row}
    answer = http.call_until(http.has_result, cluster.gateway_addresses[0], service, "Add", message, {"idempotency-key": key})
    return int(answer.expect(200).json()["value"])


def run(cluster):
    samples.unpack(ARCHIVE, cluster.workdir / "files")
    build(cluster.workdir / "files/sources")
    cluster.start_network()
    samples.start(cluster, ARCHIVE, KEY)
    samples.upgrade(cluster)
    cluster.add_gateway(keys=KEY)
    for times in (2, 3):
        for service in ("tally.v1.Tally", "counter.v1.Counter", "score.v1.Score"):
            for row in ROWS:
                assert add(cluster, service, row, f"{service}-{row}-{times}") == times * row
                assert add(cluster, service, row, f"{service}-{row}") == row, "a retry gets the stored result"
        cluster.wait_equal()
        cluster.restart()


if __name__ == "__main__":
    scenario.application(run)
