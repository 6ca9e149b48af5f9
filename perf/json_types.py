"""Counts the instructions that convert a message from JSON to protobuf and back, for three fields of each scalar type.

json_types.py PROBE [CASE...]; cases that exceed the target are marked."""
import json
import pathlib
import subprocess
import sys
import tempfile

import check

TARGET_INSTRUCTIONS = 4000
ROUNDS = 200

# A case's first word names its message in json_types.proto.
SCALARS: dict[str, tuple[object, ...]] = {
    "String": ("user-0000017@example.com", "3f2b8c1e-7a54-4d09-b6e1-92c0d5a7f413", "Invoice 2041, second reminder"),
    "String with escapes and UTF-8": ("Zoë Müller", 'the "blue" one\nplease', "東京都千代田区"),
    "Bytes": ("PyuMHnpUTQm24ZLA1af0Ew==", "n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg=", "AAECAwQFBgc="),
    "Bool": (True, False, True),
    "Enum": ("STATUS_PENDING", "STATUS_DELIVERED", "STATUS_CANCELLED"),
    **{name: (25, -914203, 1700000000) for name in ("Int32", "Sint32", "Sfixed32")},
    **{name: (25, 914203, 4000000000) for name in ("Uint32", "Fixed32")},
    **{name: ("-2500", "1700000000123", "7204958310472958113") for name in ("Int64", "Sint64", "Sfixed64")},
    **{name: ("2500", "1700000000123", "17204958310472958113") for name in ("Uint64", "Fixed64")},
    "Float": (19.99, -0.075, 3.1415927),
    "Double": (1249.99, -122.419416, 0.30000000000000004),
    "Double with 17 digits": (0.30000000000000004, 1.4142135623730951, 123456.78901234567),
}
CASES = {name: dict(zip(("first", "secondField", "thirdField"), values)) for name, values in SCALARS.items()}
CASES["NewOrder with 10 lines"] = {
    "warehouseId": 3, "districtId": 7, "customerId": 1842,
    "lines": [{"itemId": 9173 * line, "supplyWarehouseId": 3, "quantity": line} for line in range(1, 11)]}


def probe_options(name: str, rounds: int, workdir: pathlib.Path) -> dict[str, object]:
    descriptors = workdir / "types.set"
    subprocess.run(["protoc", f"-I{check.ROOT}/perf", f"-o{descriptors}", "json_types.proto"], check=True)
    return {"count": rounds, "descriptors": descriptors, "type": name.split()[0],
            "json": json.dumps(CASES[name], separators=(",", ":"), ensure_ascii=False)}


def count(probe: str, name: str) -> int:
    with tempfile.TemporaryDirectory() as workdir:
        options = probe_options(name, ROUNDS, pathlib.Path(workdir))
        functions = check.callgrind(probe, "json", "perf_json_measured", options, pathlib.Path(workdir) / "callgrind")
    return int(sum(functions.values())) // ROUNDS


def main(probe: str, names: list[str]) -> None:
    for name in names or CASES:
        instructions = count(probe, name)
        over = name in SCALARS and instructions > TARGET_INSTRUCTIONS
        print(f"{name:32}{instructions:8,}{'  over the target' * over}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2:])
