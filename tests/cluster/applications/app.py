"""An application outside the tree: made by `maroonctl app new`, served by `app dev`, changed, and loaded by a node and a gateway of
its own, from what `meson install` installs."""
import os
import re
import shutil
import signal
import subprocess
import threading

from lib import cluster as c
from lib import apps, http, local, scenario
from lib.process import Process, wait_until

SERVICE = "tally.v1.Tally"


def add(address, name, value):
    """What it is then."""
    answer = http.call(address, SERVICE, "Add", {"name": name, "value": value}).json()
    assert answer["name"] == name, answer
    return int(answer["value"])


def developed(cluster, ctl, port):
    """The author's loop: a change is served; what does not build is told with file and line, and changes nothing."""
    work = cluster.workdir / "work"
    work.mkdir()
    subprocess.run([ctl, "app", "new", "tally"], cwd=work, check=True, stdout=subprocess.DEVNULL)
    assert subprocess.run([ctl, "app", "new", "tally"], cwd=work, stderr=subprocess.DEVNULL).returncode == 1, "nothing is written over"
    dev = Process("dev", [ctl, "app", "dev", "tally"], work, environment={
        "PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(cluster.workdir), "HOME": str(work),
        "MAROON_IDENTITY_FILE": str(work / "missing.pem"), "MAROON_SECURITY": "required",
        "MAROON_ETCD_ENDPOINTS": "http://127.0.0.1:9", "MAROON_INDEX": "1"}).start()  # a cluster that lives is not meant
    cluster.others.append(dev)
    source = work / "tally" / "tally.c"

    def served(times):
        wait_until(lambda: dev.tail(1000).count("is served after") == times, 120, f"it is served ({times})", alive=[dev])
    address = f"127.0.0.1:{port}"
    served(1)
    subprocess.run([ctl, "app", "new", "other"], cwd=work, check=True, stdout=subprocess.DEVNULL)
    other = subprocess.run([ctl, "app", "dev", "other"], cwd=work, env={**os.environ, **dev.environment}, stderr=subprocess.PIPE,
                           text=True, timeout=120, check=False)
    assert other.returncode == 1 and f"another program is listening at 127.0.0.1:{port + 1}" in other.stderr, other
    assert "to use other ports" in other.stderr, other
    console = re.search(r"^console: http://(127.0.0.1:\d+)/$", dev.tail(1000), re.M)[1]
    assert http.request(console, "/v1/status").json()["following"] == f"127.0.0.1:{port + 1}"
    assert add(address, "a", 2) == 2 and add(address, "a", 3) == 5
    first = source.read_text()
    source.write_text(first.replace(", request->value,", ", 10 * request->value,"))
    served(2)
    assert add(address, "a", 2) == 25, "the changed method, with the rows from before"
    shown = subprocess.run([ctl, "--admin", f"127.0.0.1:{port + 1}", "app", "rows"], check=True, stdout=subprocess.PIPE, text=True).stdout
    assert shown == 'tally/Number {"name":"a","value":"25"}\n', shown
    source.write_text(first.replace("number_save(", "number_keep("))
    wait_until(lambda: "the build failed" in dev.tail(1000), 60, "the error is told", alive=[dev])
    assert "tally.c:" in dev.tail(1000) and "number_keep" in dev.tail(1000), dev.tail(40)
    assert add(address, "a", 2) == 45, "the version before goes on"
    schema = work / "tally" / "tally.proto"
    proto = schema.read_text()
    schema.write_text(proto.replace('{key: "name"}', '{key: "nome"}'))
    wait_until(lambda: re.search(r"tally.proto:\d+:\d+: .*nome", dev.tail(1000)), 60,
               "a mistake in the schema is told", alive=[dev])
    assert add(address, "a", 2) == 65
    source.write_text(first.replace("get(request->name,", "get(request->value,"))
    schema.write_text(proto.replace('{key: "name"}', '{key: "value"}'))
    wait_until(lambda: "To start with empty tables" in dev.tail(1000), 60, "rows that contradict a change are told", alive=[dev])
    assert "Number has another key than before" in dev.tail(1000), dev.tail(40)
    assert add(address, "a", 2) == 85
    dev.signal(signal.SIGINT)
    assert dev.popen.wait(60) == 0
    schema.write_text(proto)
    source.write_text(first)
    return work / "tally"


def asks(cluster, ctl, port):
    """A durable method under `app dev`: the service that it asks is found once outside.conf names it. Here it is the application itself.
    A node refuses the shared object."""
    work = cluster.workdir / "asks"
    work.mkdir()
    subprocess.run([ctl, "app", "example", "transfer"], cwd=work, check=True, stdout=subprocess.DEVNULL)
    environment = {"PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(cluster.workdir), "HOME": str(work)}
    services = work / "transfer/outside.conf"
    services.write_text("[transfer.v1.Partner]\nheader = X-Key: ${file:key}\n")
    failed = subprocess.run([ctl, "app", "dev", "transfer"], cwd=work, env={**os.environ, **environment}, stderr=subprocess.PIPE,
                            text=True, timeout=120, check=False)
    assert failed.returncode == 1 and ":2: transfer/key: No such file" in failed.stderr and "other ports" not in failed.stderr, failed
    services.unlink()
    dev = Process("asks", [ctl, "app", "dev", "transfer"], work, environment=environment).start()
    cluster.others.append(dev)
    wait_until(lambda: "is served after" in dev.tail(1000), 120, "it is served", alive=[dev])
    bank, address = "transfer.v1.Transfer", f"127.0.0.1:{port}"
    staff = {"Authorization": "Bearer dev:sam:staff"}
    for name in ("ann", "bob"):
        assert http.call(address, bank, "Open", {"name": name}, headers=staff).status == 200
    assert http.call(address, bank, "Deposit", {"account": "ann", "amount": 100}, headers=staff).status == 200
    send = {"from": "ann", "to": "bob", "amount": 30}
    answers = []
    waits = threading.Thread(target=lambda: answers.append(http.call(address, bank, "Send", send, timeout=120, headers=staff)))
    waits.start()
    wait_until(lambda: "add [transfer.v1.Partner] with its url" in dev.tail(1000), 60, "the author is told for what it waits", alive=[dev])
    services.write_text("[transfer.v1.Partner]\nuri = wrong\n")
    wait_until(lambda: f"{services.resolve()}:2: unknown key" in dev.tail(1000), 60, "the author's file is named", alive=[dev])
    (work / "transfer/key").write_text("in the project")
    (work / "token").write_text("in the working directory")
    services.write_text(f"[transfer.v1.Partner]\nurl = http://{address}\nservice = {bank}\n"
                        "header = Authorization: Bearer dev:bank:partition\n"
                        "header = X-Key: ${file:key}\nheader = X-Token: ${file:token}\n")
    waits.join()
    assert answers[0].status == 200, answers
    assert http.call(address, bank, "Balance", {"name": "bob"}, headers=staff).json()["balance"] == "30"
    dev.signal(signal.SIGINT)
    assert dev.popen.wait(60) == 0
    subprocess.run([ctl, "app", "example", "shop"], cwd=work, check=True, stdout=subprocess.DEVNULL)
    subprocess.run([ctl, "app", "build", apps.drop_semantics(work / "shop")], check=True, stdout=subprocess.DEVNULL)
    words = ["--applications", "shop.so", "--port", str(port), "--admin", "off"]
    native = subprocess.run([ctl.parent / "maroon-node", *words], cwd=work / "shop", stderr=subprocess.PIPE, text=True, timeout=60,
                            check=False)
    assert native.returncode and "a node takes its shop.wasm, not its shared object" in native.stderr, native


def without_schema(cluster, root):
    """As applications were before there were schemas: by maroon/application.h and protobuf-c."""
    work = cluster.workdir / "native"
    shutil.copytree(c.ROOT / "tests/cluster/apps/native", work)
    (include,) = root.glob("**/include/maroon")
    subprocess.run(["protoc-c", "--c_out=.", "--descriptor_set_out=counter.pb", "--include_imports", "counter.proto"], cwd=work, check=True)
    subprocess.run(["cc", "-Wall", "-Wextra", "-Werror", "-isystem", include.parent, "-fPIC", "-shared", "-o", "counter.so", "counter.c",
                    "counter.pb-c.c", "-lprotobuf-c"], cwd=work, check=True)
    return work / "counter.so"


def loaded(cluster, root, ctl, work, port):
    """By the key `applications`, instead of what is built in."""
    subprocess.run([ctl, "app", "build", apps.drop_semantics(work)], check=True, stdout=subprocess.DEVNULL)
    programs = {name: next(root.glob(f"**/bin/{name}")) for name in ("maroon-node", "maroon-gateway")}
    settings = ["--applications", f"{work / 'tally.so'},{without_schema(cluster, root)}"]
    node = Process("node", [programs["maroon-node"], *settings, "--port", port, "--admin", f"127.0.0.1:{port + 1}"], cluster.workdir)
    gateway = Process("gateway", [programs["maroon-gateway"], *settings, "--node-urls", f"/ip4/127.0.0.1/udp/{port}", "--key-range", "1",
                                  "--http-port", port], cluster.workdir)
    cluster.others += [node.start(), gateway.start()]
    address = f"127.0.0.1:{port}"
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, "the gateway is ready", alive=[node, gateway])
    assert add(address, "b", 1) == 1
    native = http.call(address, "counter.v1.Counter", "Add", {"number": 7, "amount": 3})
    assert native.json() == {"value": "3"}, "one without a schema beside it"
    assert http.call(address, "bank.v1.Bank", "Balance", {}).status == 404
    assert [service["name"] for service in http.request(address, "/v1/services").json()["services"]] == [SERVICE, "counter.v1.Counter"]
    assert gateway.stop() == 0 and node.stop() == 0
    (cluster.workdir / "text.so").write_text("no object" * 100)
    for words, why in (("nonsense", "no built-in application"), ("./missing.so", "No such file"), ("text.so", "invalid ELF header"),
                       ("bank,bank", "there is one of this name before it")):
        refused = subprocess.run([programs["maroon-node"], "--applications", words], cwd=cluster.workdir, stderr=subprocess.PIPE, text=True)
        assert refused.returncode == 2 and why in refused.stderr, (words, refused)


def app(cluster):
    root = cluster.workdir / "root"
    subprocess.run(["meson", "install", "-C", c.absolute(c.BUILD), "--no-rebuild", "--quiet", "--destdir", root], check=True,
                   stdout=subprocess.DEVNULL)
    (ctl,) = root.glob("**/bin/maroonctl")
    os.environ.pop("APP_CFLAGS", None)
    port = local.free_port()
    work = developed(cluster, ctl, port)
    loaded(cluster, root, ctl, work, port)
    asks(cluster, ctl, port)


if __name__ == "__main__":
    scenario.main(app, programs=(c.NODE, c.GATEWAY), root=False)
