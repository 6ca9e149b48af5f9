"""Data that released builds stored, in tests/released."""
import hashlib
import json
import tarfile

from . import cluster as c
from . import http

SAMPLES = c.ROOT / "tests/released"


def check(address, expected):
    def bank(method, message, **options):
        return http.call(address, c.BANK, method, message, **options).expect(200).json()

    found = {account: bank("Balance", {"account": account})["balance"] for account in expected["balances"]}
    assert found == expected["balances"], {account: (found[account], balance) for account, balance in expected["balances"].items()
                                           if found[account] != balance}
    repeat = expected["repeat"]
    assert bank("Deposit", repeat["request"], headers={"idempotency-key": repeat["key"]}) == repeat["answer"]
    assert bank("Total", {})["total"] == expected["total"], "the repeat changed nothing"


def digest(value):
    """As the files expected.json record long results."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


def unpack(sample, to):
    with tarfile.open(sample) as archive:
        archive.extractall(to)
