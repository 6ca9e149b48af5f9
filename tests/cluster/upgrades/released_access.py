"""A node of 6cfbd354 knew no callers. After the upgrade, it enforces the access rule of a module of ABI 1 that it had accepted, and a
caller's retry finds the key that was stored without a caller."""
import hashlib
import re

from lib import cluster as c
from lib import http, local, samples, scenario, vault
from lib.solo import Solo

TOKENS = {name: "mrn_" + name * 14 for name in ("ann", "bob")}


def bearer(name):
    return {"Authorization": f"Bearer {TOKENS[name]}"}


def keys(guarded):
    def deposit(name, key):
        answer = http.call_until(http.has_result, guarded, c.BANK, "Deposit", {"account": 1, "amount": 1},
                                 {**bearer(name), "Idempotency-Key": key})
        return int(answer.expect(200).json()["balance"])

    assert [deposit(name, "after") for name in ("ann", "bob", "ann")] == [2, 3, 2]
    assert deposit("ann", "before") == 1


def rules(solo, guarded):
    """The rule of vault.v1.Vault/Open admits the role `staff`."""
    vault.wait_for_status(solo, 401)
    for name, status in (("ann", 403), ("bob", 200)):
        http.call_until(http.has_result, guarded, "vault.v1.Vault", "Open", {"number": 1}, bearer(name)).expect(status)

    stored = vault.active(solo)
    done = solo.ctl("app", "deploy", vault.build(solo, "unprotected", None), "--yes")
    assert re.search(r"! Vault.Open +allow staff -> \(no rule\) +WIDER ACCESS", done.stdout) and "admits callers" in done.stderr, done
    vault.wait_for_status(solo, 200)

    unprotected = vault.active(solo)
    refused = solo.ctl("app", "activate", "vault", stored, "--yes", check=False)
    assert refused.returncode == 1 and re.search(r"rules in ABI 1 .*\[refused\]", refused.stdout), refused
    assert "has access rules but uses ABI 1" in vault.activate(solo, stored, unprotected)["message"]
    assert vault.active(solo) == unprotected


def run(cluster):
    solo = Solo(cluster, local.free_port(), "--applications", "bank,echo", sample=samples.SAMPLES / "6cfbd354/access.tar.xz")
    ann, bob = (hashlib.sha256(token.encode()).hexdigest() for token in TOKENS.values())
    (cluster.workdir / "auth.conf").write_text(f"[key ann]\nsha256 = {ann}\n[key bob]\nsha256 = {bob}\nroles = staff\n")
    guarded = solo.add_gateway("guarded", "--auth-file", "auth.conf")
    keys(guarded)
    rules(solo, guarded)


if __name__ == "__main__":
    scenario.application(run, root=False)
