"""An application with access rules is never served without them: not by a released node, not through the key `applications`, and not
as an ABI 1 module of an old plug-in. Plans warn when a deployment or a rollback admits more callers.
--followers: three released nodes, and a gateway that cannot reach their leader."""
import itertools
import re
import subprocess
import sys
import types

from lib import cluster as c
from lib import http, local, released, scenario
from lib.process import wait_until
from lib.solo import Solo

SOURCE = """enum mrn_code vault_open(const struct vault_note *request, struct vault_note *response) {
    response->number = request->number + %s;
    return MRN_CODE_OK;
}
"""
NONCES = itertools.count(1)


def write(solo, rule, addend="1"):
    option = f'option (maroon.allow) = "{rule}";' if rule else ""
    option += " option idempotency_level = NO_SIDE_EFFECTS;" if "--followers" in sys.argv else ""
    proto = f"message Note {{ uint32 number = 1; }}\nservice Vault {{ rpc Open(Note) returns (Note) {{ {option} }} }}\n"
    return solo.write("vault", proto, SOURCE % addend)


def build(solo, name, rule):
    module = solo.workdir / f"{name}.wasm"
    solo.ctl("app", "build", write(solo, rule))
    module.write_bytes((solo.workdir / "vault/vault.wasm").read_bytes())
    return module


def rebuild(solo, name, edit):
    """Builds the latest version again, after a change to its generated source."""
    folder, module = solo.workdir / "vault", solo.workdir / f"{name}.wasm"
    (folder / "edited.c").write_text(edit((folder / "vault_main.c").read_text()))
    solo.ctl("app", "wasm", module, folder / "vault.c", folder / "edited.c")
    return module


def as_abi_1(source):
    """Returns what a plug-in writes that passes unknown options on."""
    source, marks = re.subn("".join(rf",[\s\\]*{byte}" for byte in (232, 224, 24, 2)) + "\n", "\n", source)
    assert marks == 1, "SCHEMA_ABI_2_MARK ends the schema"
    return source.replace("_v2", "")


def with_small_memory(source):
    """A released node refuses the usual 64 MiB before it looks at the ABI. `app wasm` chooses the size by this name."""
    return source.replace("mrn_call_method_v2", "mrn_call_method")


def listing(solo):
    return http.request(solo.admin, "/v1/applications").json()


def upload(solo, module):
    """Uses the admin API, which has none of maroonctl's checks. Returns the module's hash, or the node's error."""
    def outcome():
        listed = listing(solo)
        ready = [version["code"] for version in listed["applications"] if version["status"] == "stored"]
        return ready[0] if ready else not listed.get("uploads") and listed.get("uploadError")
    answer = http.request(solo.admin, "/v1/applications/upload", "POST", module.read_bytes())
    assert answer.status == 202, answer
    return wait_until(outcome, 300, "the upload ends", alive=[solo.node])


def activate(solo, code, replaces=""):
    """Returns the outcome of the admin command."""
    nonce = next(NONCES)
    http.request(solo.admin, f"/v1/applications/prepare?code={code}&nonce={nonce}", "POST")
    wait_until(lambda: any(version["code"] == code and version["ready"] for version in listing(solo)["applications"]), 300, "it is ready")
    nonce = next(NONCES)
    answer = http.request(solo.admin, f"/v1/applications/activate?code={code}&nonce={nonce}{replaces and '&replaces=' + replaces}", "POST")
    assert answer.status == 202, answer
    return wait_until(lambda: next((order for order in listing(solo)["orders"] if int(order["nonce"]) == nonce), None), 300, "activated")


def active(solo):
    return next(version["code"] for version in listing(solo)["applications"] if version["status"] == "active")


def wait_for_status(solo, status):
    """The gateway may still know the previous version's rules for a moment."""
    wait_until(lambda: http.call(solo.address, "vault.v1.Vault", "Open", {"number": 1}, 300).status == status, 300, f"status {status}")


def refused_by_key(node, application, text):
    done = subprocess.run([c.absolute(node), "--applications", application, "--port", str(local.free_port())], capture_output=True,
                          text=True, stdin=subprocess.DEVNULL, cwd=application.parent, timeout=120, check=False)
    assert done.returncode != 0 and text in done.stderr, done


def run(cluster):
    old_node, _ = released.programs("6cfbd354")
    solo = Solo(cluster, local.free_port(), node=old_node)
    failed = solo.ctl("app", "build", write(solo, None, 'mrn_caller_has("staff")'), check=False)
    assert failed.returncode != 0 and "add `option (maroon.abi) = 2;`" in failed.stderr, failed
    unprotected, protected = build(solo, "unprotected", None), build(solo, "protected", "staff")
    legacy, small = rebuild(solo, "legacy", as_abi_1), rebuild(solo, "small", with_small_memory)
    shared_object = solo.workdir / "vault.so"
    subprocess.run(["cc", "-fPIC", "-shared", f"-I{c.ROOT}/include", "-o", shared_object, "vault.c", "vault_main.c"],
                   cwd=solo.workdir / "vault", check=True)

    refused_by_key(old_node, small, "it has no function call(")
    refused_by_key(old_node, shared_object, "another version")
    for application in (protected, legacy, shared_object):
        refused_by_key(c.NODE, application, "vault has access rules")

    assert "(maroon.allow)" in solo.ctl("app", "deploy", protected, "--yes", check=False).stderr
    assert "has access rules but uses ABI 1" in solo.ctl("app", "deploy", legacy, "--yes", check=False).stderr
    assert "its memory" in upload(solo, protected)
    assert "it has no function call(" in upload(solo, small) and listing(solo)["applications"] == []
    legacy_code = upload(solo, legacy)
    activate(solo, legacy_code)
    assert active(solo) == legacy_code, "level 7 accepts the module, as it always has"
    wait_for_status(solo, 401)
    answer = http.call(solo.address, "vault.v1.Vault", "Open", {"number": 1}, 300)
    assert answer.status == 401 and "maroon-tx-id" not in answer.headers, "the node would ignore the rule, so the gateway refuses"

    solo.node.command[0] = str(c.absolute(c.NODE))
    solo.restart()
    solo.ctl("upgrade")
    wait_for_status(solo, 401)

    done = solo.ctl("app", "deploy", unprotected, "--yes")
    assert re.search(r"! Vault.Open +allow staff -> \(no rule\) +WIDER ACCESS", done.stdout) and "admits callers" in done.stderr, done
    wait_for_status(solo, 200)
    unprotected_code = active(solo)

    refused = solo.ctl("app", "activate", "vault", legacy_code, "--yes", check=False)
    assert refused.returncode == 1 and re.search(r"rules in ABI 1 .*\[refused\]", refused.stdout), refused
    assert "has access rules but uses ABI 1" in activate(solo, legacy_code, unprotected_code)["message"]
    assert active(solo) == unprotected_code

    done = solo.ctl("app", "deploy", protected, "--yes")
    assert re.search(r"! Vault.Open +allow \(no rule\) -> staff +no longer admits", done.stdout) and "admits callers" not in done.stderr
    wait_for_status(solo, 401)
    done = solo.ctl("app", "activate", "vault", unprotected_code, "--yes")
    assert "WIDER for 1 method" in done.stdout and "admits callers" in done.stderr, done


def run_followers(cluster):
    """Followers tell a gateway the services and serve its reads, but only a leader tells it that the level is below 8."""
    old_node, _ = released.programs("6cfbd354")
    cluster.node_programs = dict.fromkeys(range(3), old_node)
    cluster.start(gateways=0, etcd=1, node_keys=c.CALM)
    builder = Solo(cluster, local.free_port())
    build(builder, "protected", "staff")
    leader = cluster.leader()
    nodes = types.SimpleNamespace(admin=cluster.admin(leader), node=cluster.nodes[leader])
    activate(nodes, upload(nodes, rebuild(builder, "legacy", as_abi_1)))
    urls = ",".join(f"/ip4/{address}/udp/{c.PORT + (index == leader)}" for index, address in enumerate(cluster.node_addresses))
    address = cluster.add_gateway(keys={"node-urls": urls}, wait=False)
    wait_until(lambda: b"vault.v1.Vault" in http.request(address, "/v1/services").body, 300, "the gateway knows the service")
    answer = http.call(address, "vault.v1.Vault", "Open", {"number": 1}, 300)
    assert answer.status == 401, answer


if __name__ == "__main__":
    followers = "--followers" in sys.argv
    scenario.main(run_followers if followers else run, programs=(c.NODE, c.GATEWAY, c.CTL), root=followers)
