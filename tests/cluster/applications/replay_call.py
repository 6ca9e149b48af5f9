"""`maroonctl replay ID` from a node: what it shows of each kind of call, and the same with changed code.
With --dumps: from an S3 server, and each refusal. With --dev: under `app dev`, with an action, and changed code in TypeScript.
With --rust: changed code in Rust. With --relayed: from encrypted dumps, through a secured node."""
import base64
import json
import os
import re
import shutil
import subprocess
import sys
import time

from lib import apps, dumps, http, maroonctl, mock, payout, rust, scenario, secrets, store, typescript
from lib import cluster as c
from lib.local import free_port
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

STALL = "stall.v1.Stall"
ASYNC = {"prefer": "respond-async"}
SHORT_JOURNAL = ("--snapshot-bytes", "64K", "--segment-bytes", "64K")
QUICK = {"MAROON_COMPILERS": "tcc"}


def version(cluster, name, first_line=""):
    folder = shutil.copytree(apps.SOURCES / "stall", cluster.workdir / name / "stall")
    (folder / "Makefile").write_text(apps.makefile("stall"))
    (folder / "stall.c").write_text(first_line + (folder / "stall.c").read_text())
    return folder


def expect(text, *patterns):
    """Each pattern must start a line, in this order. `*` stands for any text, and runs of spaces count as one."""
    lines = iter(" ".join(line.split()) for line in text.splitlines())
    for pattern in patterns:
        wanted = ".*".join(map(re.escape, pattern.split("*")))
        assert any(re.match(wanted, line) for line in lines), f"{pattern!r} is missing from:\n{text}"


class Site:
    def __init__(self, cluster, *node_flags, folder=""):
        self.requests = []
        self.bank = mock.Server(self.pay)
        outside = cluster.workdir / f"outside{folder}.conf"
        outside.write_text(f"[stall.v1.Bank]\nurl = {self.bank.url}\n")
        self.solo = Solo(cluster, free_port(), *node_flags, folder=folder,
                         gateway_flags=("--outside-file", outside, "--auth-dev-tokens=on"))
        self.solo.deploy(apps.build(version(cluster, f"first{folder}")))
        self.call("Stock", sku="tea", stock=10)

    def pay(self, request):
        self.requests.append(request.path)
        cents = int(request.json()["cents"])
        if request.path.endswith("/Pay") and cents > 1000:
            return request.reply(400, {"code": "failed_precondition", "message": "card refused"})
        return request.reply(200, {"cents": cents + 1})

    def call(self, method, status=200, headers=None, **request):
        self.answer = self.solo.call(STALL, method, request, headers).expect(status)
        return self.answer.headers["maroon-tx-id"]

    def ship(self, sku, waits_for="Item"):
        """A 202 means only that the request was sent, so the next request could run before the call's first step."""
        call = self.call("Ship", 202, ASYNC, sku=sku)
        wait_until(lambda: waits_for in http.request(self.solo.address, f"/v1/tx/{call}").json()["waitsFor"], 60, "the call waits")
        return call

    def wait_ended(self, call):
        http.request(self.solo.address, f"/v1/tx/{call}", headers={"Prefer": "wait=60"}, timeout=90).expect(200)

    def replay(self, call, *flags, status=0):
        return maroonctl.output("replay", call, *flags, admin=self.solo.admin, status=status)


# ---- from a node ----

def transactions(site, changed):
    bought = site.call("Buy", sku="tea", count=2, headers={"authorization": "Bearer dev:alice:clerk", "idempotency-key": "k"})
    serial = site.answer.json()["serial"]
    expect(site.replay(bought), "step 1 2*UTC, epoch", f"method {STALL}/Buy, version 1 (", "caller dev:alice, roles: clerk",
           'request {"id":"0","sku":"tea","count":2,', 'read stall.Item sku tea: {"sku":"tea","stock":10}', r"log info: selling\x1b[2J",
           "write stall.Item sku tea: stock 10 -> 8", "count stall.Order: 0 rows", f'write stall.Order id 1: {{"id":"1",*"{serial}"',
           f'end ok {{"id":"1",*"{serial}"')
    expect(site.replay(bought, "--with", changed.parent), "method *, changed code", "log info: the stock is 10", f'end ok *"{serial}"')
    again = site.call("Buy", sku="tea", count=2, headers={"authorization": "Bearer dev:alice:clerk", "idempotency-key": "k"})
    expect(site.replay(again), "method *, not run on arrival", "caller dev:alice", 'request {*"tea"', f'end ok *"{serial}"')

    expect(site.replay(site.call("Buy", 404, sku="mate")), "caller anonymous", "read stall.Item sku mate: no such row",
           "end not_found: no such item")
    failed = site.call("Buy", 409, sku="tea", count=9)
    expect(site.replay(failed), "write stall.Item sku tea: stock 8 -> -1", "write stall.Order id 2", "rollback", "end aborted: sold out")
    expect(site.replay(failed, "--with", changed), "write stall.Item sku tea: stock 8 -> -1", "end ok", "recorded aborted: sold out")

    private = site.call("Buy", sku="tea", count=1, password="sesame")
    assert (text := site.replay(private)).count('"password":"(hidden)"') == 3 and "sesame" not in text, text
    assert site.replay(private, "--all").count("sesame") == 3
    garbling = version(site.solo.cluster, "garbling")
    save = "stall_order_insert(response);"
    (garbling / "stall.c").write_text((garbling / "stall.c").read_text().replace(save, f"response->password[0] &= ~32; {save}"))
    text = maroonctl.output("app", "replay", garbling, admin=site.solo.admin, status=1)
    assert f"first {private}: (hidden) -> (hidden)" in text, text
    expect(site.replay(site.call("Audit", sku="tea", id=7)), 'scan stall.Order by_sku, sku "tea", from id 7, descending', '{*(hidden)',
           '{"id":"1"', "no more rows", 'scan stall.Order by_sku, sku "tea"', "counts or skips 2 rows", 'end ok {"id":"2",*"count":3')
    expect(site.replay(site.call("Audit", sku="mate")), "scan", "no rows")
    flood = site.call("Flood", id=1000, count=150)
    assert (text := site.replay(flood)).count(" write ") == 100 and "0 reads and 50 writes" in text, text
    assert site.replay(flood, "--all").count(" write ") == 150
    expect(site.replay(site.call("Flood", 409, id=1149, count=1)), "read stall.Order id 1149: {", "end already_exists")


def durable_calls(site, changed):
    paid = site.call("Checkout", sku="tea", count=2)
    text = site.replay(paid)
    print(text)
    expect(text, "step 1", "write stall.Item sku tea: stock 7 -> 5", f"register {STALL}/Release {{", "wait until", "step 2 *, after",
           f'child * {STALL}/Pack {{*"count":2', f"child * {STALL}/Pack -> ok", 'ok {*"count":2', "step 3",
           'register stall.v1.Bank/Refund {"cents":"900"}', 'call stall.v1.Bank/Pay {"cents":"900"}',
           'response stall.v1.Bank/Pay -> ok {"cents":"901"}', "step 4", f"method {STALL}/Finish", 'request {"cents":"901"}',
           'end ok {"cents":"901"}')
    child = re.search(r"child +(\d+)", text)[1]
    expect(site.replay(child), f"created *, by call {paid}", "step 1", f"method {STALL}/Pack", "log info: packing", "step 2", "end ok")

    refused = site.call("Checkout", 500, sku="tea", count=3)
    print(text := site.replay(refused))
    expect(text, "response stall.v1.Bank/Pay -> failed_precondition: card refused", "fail failed_precondition: card refused", "compensate",
           'call stall.v1.Bank/Refund {"cents":"1350"}', "response stall.v1.Bank/Refund -> ok", "compensate", f"method {STALL}/Release",
           "delete stall.Order id", "end failed_precondition: card refused")

    sent = len(site.requests)
    expect(site.replay(paid, "--with", changed), "log info: the stock is 7", f"start * {STALL}/Ship", f"child {child} ",
           'call stall.v1.Bank/Pay {"cents":"1000"}', 'response stall.v1.Bank/Pay -> ok {"cents":"901"}', "end ok", "recorded ok")
    expect(site.replay(child, "--with", changed), "method *, changed code", "log info: packing with care", "end ok")
    expect(site.replay(refused, "--with", changed), "response stall.v1.Bank/Refund -> ok", "write stall.Item sku extra", "end failed_")
    assert len(site.requests) == sent


def paused_calls(site, changed):
    call = site.ship("ale")
    site.call("Stock", sku="ale", stock=13)
    wait_until(lambda: "paused" in site.solo.ctl("task", "show", call).stdout, 60, "the bug pauses the call")
    print(text := site.replay(call))
    expect(text, "arrival", "step 1", "step 2", 'read stall.Item sku ale: {"sku":"ale","stock":13}', "trap", "paused", "open")
    expect(site.replay(call, "--with", changed), 'end ok {"sku":"ale","stock":13}')
    site.solo.ctl("task", "cancel", call, "--yes")
    site.wait_ended(call)


def queues_and_deployments(site, changed):
    first, second = site.ship("rum"), site.ship("tea", waits_for="queue")
    expect(site.replay(second), "method *, not run on arrival", 'request {"sku":"tea"', "wait", "open the call has not ended")
    site.solo.deploy(changed)
    site.call("Stock", sku="rum", stock=1)
    site.wait_ended(second)
    expect(site.replay(first), "method *, version 1 (", "read stall.Item sku rum: no such row", "wait Item sku rum",
           'read stall.Item sku rum: {"sku":"rum","stock":1}', "end ok")
    expect(site.replay(second), "wait", "method *, version 2 (", "read stall.Item sku tea", "end ok")
    third = version(site.solo.cluster, "third", "#define CHANGED 1\n")
    (third / "stall.c").write_text((third / "stall.c").read_text().replace("with care", "in haste"))
    expect(site.replay(first, "--with", third), "method *, changed code", "wait Item sku rum", "end ok")
    canceled = site.ship("gin")
    site.solo.ctl("task", "cancel", canceled, "--yes")
    site.wait_ended(canceled)
    expect(site.replay(canceled), "operator task cancel", "fail canceled", "end canceled")


def bad_input(site, changed):
    call = site.call("Stock", sku="tea", stock=5)
    assert "is not a call ID" in site.replay("x", status=2)
    assert "is not a time" in site.replay(call, "--since", "soon", status=2)
    assert "either" in site.replay(call, "--since", "1h", "--epoch", "3", status=2)
    assert "there is no epoch" in site.replay(call, "--epoch", "99999999", status=1)
    for unknown in (12345, 2 ** 64 - 5):
        assert "check the id" in site.replay(unknown, status=1)
    expect(site.replay(call, "--since", "3d"), "end ok")
    site.solo.ctl("app", "new", "counter")
    assert "counter was not deployed" in site.replay(call, "--with", site.solo.workdir / "counter", status=1)
    rekeyed = version(site.solo.cluster, "rekeyed")
    (rekeyed / "stall.proto").write_text((rekeyed / "stall.proto").read_text().replace("uint32 count = 3", "float count = 3"))
    assert "would refuse the new version" in site.replay(call, "--with", rekeyed, status=1)
    (rekeyed / "stall.c").write_text("broken")
    assert "step 1" not in site.replay(call, "--with", rekeyed, status=1)


def from_node(cluster):
    site = Site(cluster)
    changed = apps.build(version(cluster, "changed", "#define CHANGED 1\n"))
    os.environ["TMPDIR"] = str(temporary := cluster.workdir / "temporary")
    temporary.mkdir()
    outputs, replay = [], site.replay
    site.replay = lambda *words, **options: outputs.append(replay(*words, **options)) or outputs[-1]
    for check in (transactions, durable_calls, paused_calls, queues_and_deployments, bad_input):
        check(site, changed)
    keys = secrets.in_journal(cluster.workdir / "data")
    assert keys and not any(form in text for key in keys for form in (key.hex(), base64.b64encode(key)[:40].decode()) for text in outputs)
    assert not any("is ignored" in text for text in outputs)
    assert not list(temporary.glob("maroonctl-*")), "copies of the data are removed"


# ---- from dumps ----

def start_s3(cluster):
    root, port, credentials = cluster.workdir / "store", free_port(), cluster.workdir / "credentials"
    (root / "dumps").mkdir(parents=True)
    server = Process("s3rver", store.s3_server(c.absolute(c.BUILD / "s3rver"), root, "127.0.0.1", port), cluster.workdir).start()
    cluster.others.append(server)
    wait_until(lambda: "listening" in server.tail(), 60, "s3rver listens", alive=[server])
    credentials.write_text(f"[default]\naws_access_key_id = {store.ACCESS}\naws_secret_access_key = {store.SECRET}\n")
    return root / "dumps/main", ["--store-url", "s3://dumps/main", "--store-endpoint", f"http://127.0.0.1:{port}",
                                 "--store-credentials-file", credentials]


def s3_files(root):
    return {name.removesuffix("._S3rver_object"): path for name, path in dumps.files_in(root).items()}


def with_little_memory(cluster, *words):
    """Runs maroonctl with its own /proc/meminfo, or returns None where that is not permitted."""
    (meminfo := cluster.workdir / "meminfo").write_text("MemAvailable: 102400 kB\n")
    prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /proc/meminfo && exec "$@"', meminfo]
    if subprocess.run([*prefix, "true"], check=False).returncode != 0:
        return None
    return subprocess.run([*prefix, c.absolute(c.CTL), *words], capture_output=True, text=True, check=False)


def from_dumps(cluster):
    root, flags = start_s3(cluster)
    site = Site(cluster, *flags, "--dump-interval-s", "0", *SHORT_JOURNAL)
    reader = Reader(cluster, site.solo, environment=QUICK)
    calls, waiting = [], site.ship("rum")
    for number in range(5):
        site.call("Stock", sku="tea", stock=100 + number)
        calls.append(site.call("Checkout", sku="tea", count=1))
        if number == 1:  # only one dump has ids of this gateway
            other = site.solo.add_gateway("other")
            rare = http.call_until(http.was_sent, other, STALL, "Stock", {"sku": "rare"}).expect(200).headers["maroon-tx-id"]
        if number in (1, 3):
            dumps.age_bases(s3_files(root))
        site.solo.ctl("dump", "now")
        time.sleep(1.1)  # --since has a resolution of one second
    newest = site.call("Stock", sku="rum", stock=1)
    site.wait_ended(waiting)

    def alone(call, *more, status=0):
        return maroonctl.output("replay", call, *flags, *more, admin=f"127.0.0.1:{free_port()}", status=status)
    for number, call in enumerate(calls):
        expect(alone(call), f"write stall.Item sku tea: stock {100 + number} -> {99 + number}", "response", "end ok")
    expect(alone(rare), "write stall.Item sku rare")
    child = re.search(r"child +(\d+)", alone(calls[2]))[1]
    changed = apps.build(version(cluster, "changed", "#define CHANGED 1\n"))
    expect(alone(child, "--since", "1h", "--with", changed), "log info: packing with care")
    reader.wait_current()
    expect(alone(child, "--reader", reader.address), "log info: packing")
    assert "the reader has no events" in alone(12345, "--reader", reader.address, status=1)
    assert "is not in the history of the dumps" in alone(newest, status=1)
    assert "the dumps end at" in alone(newest, "--since", "0s", status=1)
    expect(site.replay(newest, *flags), "write stall.Item sku rum")
    expect(site.replay(waiting, *flags), "step 1", "wait Item sku rum", "step 2", "end ok")

    for words in (["--admin", site.solo.admin], ["--admin", site.solo.admin, *flags, "--with", changed]):
        if done := with_little_memory(cluster, "replay", newest, *words):
            assert done.returncode == 1 and f"not enough memory: {1 + ('--with' in words)} cop" in done.stderr, done
            assert "100 MiB are available" in done.stderr, done

    manifests = dumps.listed(s3_files(root))
    assert [index for index, dump in enumerate(manifests) if dump.base] == [0, 2, 5], manifests
    start = ["--since", "1h"]
    for removed, advice in ((manifests[:2], "dump-keep"), (manifests[3:4], "a gap after epoch")):
        for path in [path for dump in removed for path in root.glob(dump.path + ".*")]:
            path.unlink()
        text = alone(calls[4], *start, status=1)
        usable = re.search(r'oldest usable start in the dumps is --since "(.*)" \(UTC\) or --epoch (\d+)', text)
        assert usable and advice in text, text
        expect(alone(calls[4], "--since", usable[1]), "end ok")
        start = ["--epoch", usable[2]]
        expect(alone(calls[4], *start), "end ok")
    truncated_journal(cluster)
    memory_durability(cluster)


def truncated_journal(cluster):
    site = Site(cluster, *SHORT_JOURNAL, folder="truncated")
    old = site.call("Checkout", sku="tea", count=1)
    waiting = site.ship("gin")

    def is_truncated():
        for _ in range(100):
            site.call("Stock", sku="tea", stock=1)
        return "history is missing" in site.replay(waiting, "--since", "1h", status=None) and \
            "step 1" not in site.replay(waiting, status=None)
    wait_until(is_truncated, 120, "the node truncates its journal")
    assert "`snapshot-bytes`" in site.replay(old, "--since", "1h", status=1)
    assert "set `store-url` on the nodes" in site.replay(old, status=1)
    command = site.solo.node.command  # another truncation must not take the second step
    command[command.index("--snapshot-bytes") + 1] = "64M"
    site.solo.restart()
    site.call("Stock", sku="gin", stock=1)
    site.wait_ended(waiting)
    expect(site.replay(waiting), "earlier * had 1 steps", "step 2", "read stall.Item sku gin", "end ok")


def memory_durability(cluster):
    """Such a node has a history only in its dumps."""
    (directory := cluster.workdir / "states").mkdir()
    site = Site(cluster, "--store-url", f"dir:{directory}", "--durability", "memory", "--dump-interval-s", 0, folder="memory")
    assert "`durability = memory`" in site.replay(site.call("Stock", sku="tea", stock=1), status=1)
    site.solo.ctl("dump", "now")
    call = site.call("Stock", sku="tea", stock=2)
    site.solo.ctl("dump", "now")
    for flags in ((), ("--store-url", f"dir:{directory}")):
        expect(site.replay(call, *flags), "write stall.Item sku tea: stock 1 -> 2", "end ok")


def relayed(cluster):
    """maroonctl is given neither the store nor its key."""
    (directory := cluster.workdir / "store").mkdir()
    (key := cluster.workdir / "dump-key").write_text(os.urandom(32).hex())
    site = Site(cluster, "--store-url", f"dir:{directory}", "--dump-key-file", key, "--dump-interval-s", 0, *SHORT_JOURNAL)
    site.solo.ctl("dump", "now")
    old = site.call("Stock", sku="tea", stock=77)

    def is_truncated():
        for _ in range(50):
            site.call("Stock", sku="rum", stock=1)
        site.solo.ctl("dump", "now")
        return f"give --since, or add --store-url dir:{directory}" in site.replay(old, status=None)
    wait_until(is_truncated, 240, "the node truncates its journal")
    newest = site.call("Stock", sku="tea", stock=78)
    expect(site.replay(old, "--since", "1h"), "write stall.Item sku tea: stock 10 -> 77", "end ok")
    expect(site.replay(newest, "--since", "1h"), "write stall.Item sku tea: stock 77 -> 78", "end ok")
    module = cluster.workdir / "first/stall/stall.wasm"
    report = json.loads(site.solo.ctl("app", "replay", module, "--since", "1h", "--json").stdout)
    assert report["calls"] > 50 and report["differing"] == 0, report

    viewer = cluster.identities.issue("viewer", "read,operate,deploy")
    for words in (("replay", old), ("app", "replay", module)):
        refused = site.solo.ctl(*words, "--since", "1h", "--identity-file", viewer, check=False)
        assert refused.returncode != 0 and re.search("role `?data", refused.stderr), refused

    def ask(query, identity="admin"):
        return http.request(site.solo.admin, f"/v1/archive?{query}", tls=cluster.identities.client(identity))
    files = dumps.files_in(directory)
    name = dumps.listed(files)[-1].path
    assert files[name].read_bytes()[8] == 1 and ask(f"name={name}").expect(200).body[8] == 0, "the node decrypts it"
    assert ask("prefix=dumps/").expect(200).body.decode().split()[1::2] == [dump.path for dump in dumps.listed(files)]
    for query in (f"name={name}", "prefix=dumps/"):
        ask(query, "viewer").expect(403)
    for query, status in (("", 400), ("name=latest", 400), (f"name=../store/{name}", 400), (f"name=log/{'0' * 64}", 404)):
        ask(query).expect(status)
    dumps.flip(files[name])
    ask(f"name={name}").expect(422)


# ---- other languages ----

def under_dev(cluster):
    """It uses the default ports, which are free in the scenario's own network."""
    if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
        scenario.skip("needs a network namespace of its own")
    folder, provider = payout.create(cluster.workdir), payout.Provider()
    (folder / ".env").write_text(f"PROVIDER_URL={provider.url}\n")
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], cluster.workdir, environment={"TMPDIR": str(cluster.workdir)}).start()
    cluster.others.append(dev)
    wait_until(lambda: "is served after" in dev.tail(1000), 300, "it is served", alive=[dev])
    client = payout.Client("127.0.0.1:5000", "127.0.0.1:3001", provider)
    client.begin("ada", "once")
    assert client.outcomes(["ada"]) == {"ada": "ok"}
    lines = ('call payout.v1.Actions/Once {"name":"ada"', "response payout.v1.Actions/Once -> ok {", "end ok")
    expect(maroonctl.output("replay", client.ids["ada"]), *lines)
    changed = shutil.copytree(folder, cluster.workdir / "changed")
    source, count = re.subn(r"(export async function pay\(.*\n)", r'\1  console.log("again");\n', (changed / "src/index.ts").read_text())
    assert count == 1
    (changed / "src/index.ts").write_text(source)
    expect(maroonctl.output("replay", client.ids["ada"], "--with", changed), "log info: again", *lines)
    assert len(provider.requests["ada"]) == 1


def in_rust(cluster):
    solo = Solo(cluster, free_port())
    solo.ctl("app", "new", "counter", "--lang", "rust")
    solo.deploy(folder := cluster.workdir / "counter")
    call = solo.call("counter.v1.Counter", "Add", {"name": "a", "value": 2}).expect(200).headers["maroon-tx-id"]
    source = folder / "src/lib.rs"
    source.write_text(source.read_text().replace("checked_add(request.value)", "checked_add(request.value * 7)"))
    expect(solo.ctl("replay", call, "--with", folder).stdout, 'end ok {"name":"a","value":"14"}', 'recorded ok {"name":"a","value":"2"}')


if __name__ == "__main__":
    os.environ.update(QUICK)
    if "--dev" in sys.argv:
        typescript.download(c.absolute(c.BUILD))
    elif "--rust" in sys.argv:
        rust.need_toolchain()
    elif "--dumps" in sys.argv and not store.Store().s3:
        scenario.skip("needs s3rver")
    CHOSEN = {"--dev": under_dev, "--rust": in_rust, "--dumps": from_dumps, "--relayed": relayed}.get(sys.argv[-1], from_node)
    scenario.application(CHOSEN, programs=(READER,), root=False, secure=CHOSEN in (from_node, relayed))
