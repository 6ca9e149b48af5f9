"""An application with one method and an optional access rule, and ways to load it without maroonctl's checks."""
import itertools
import shutil
import subprocess

from . import cluster as c
from . import apps, http, local
from .process import wait_until

SOURCE = """enum mrn_code vault_open(const struct vault_note *request, struct vault_note *response) {
    response->number = request->number + 1;
    return MRN_CODE_OK;
}
"""
NONCES = itertools.count(1)


def write(solo, rule, read_only=False):
    option = f'option (maroon.allow) = "{rule}";' if rule else ""
    option += " option idempotency_level = NO_SIDE_EFFECTS;" if read_only else ""
    proto = f"message Note {{ uint32 number = 1; }}\nservice Vault {{ rpc Open(Note) returns (Note) {{ {option} }} }}\n"
    return solo.write("vault", proto, SOURCE)


def build(solo, name, rule, read_only=False):
    module = solo.workdir / f"{name}.wasm"
    solo.ctl("app", "build", write(solo, rule, read_only=read_only))
    module.write_bytes((solo.workdir / "vault/vault.wasm").read_bytes())
    return module


def build_legacy(solo, rule):
    """Returns a module of ABI 1, as from a plug-in that passed unknown options on."""
    folder = apps.drop_semantics(shutil.copytree(write(solo, rule), solo.workdir / "legacy"))
    assert "has access rules but uses ABI 1" in solo.ctl("app", "build", folder, check=False).stderr  # the file remains
    return folder / "vault.wasm"


def build_native(solo):
    """Builds the latest version as a shared object."""
    shared_object = solo.workdir / "vault.so"
    subprocess.run(["cc", "-fPIC", "-shared", f"-I{c.ROOT}/include", "-o", shared_object, "vault.c", "vault_main.c"],
                   cwd=solo.workdir / "vault", check=True)
    return shared_object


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
