"""Size sweeps of the limits of ABI 1, up to and just past each: call depth, local variables and saved calls across a restart; and of
the file. Each node has another compiler and another stack limit, and all must stay alive and agree.

    module_sizes.py [--all]"""
import argparse
import os
import random
import re
import shutil

from lib import cluster as c
from lib import apps, http, maroonctl, scenario
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--all", action="store_true", help="deploy files around every power of two")
arguments = parser.parse_args()

SIZES = "sizes.v1.Sizes"
NODES = (("gcc", "$(ulimit -H -s)"), ("clang", "256"), ("tcc", "64"))  # compiler, and `ulimit -s`, soft and hard
FILE_BYTES = 4 << 20  # large_modules.py tests the limit
SAVED_MAX_BYTES = 16384
LOCALS_MAX_BYTES = 1 << 20
PIECE_BYTES = 899  # of an upload: controlplane/deploy/upload.c
AHEAD_PIECES = 12
PADDING_AT = 3 << 20  # in the module's memory


def around_powers(limit):
    return sorted({(1 << bits) + step for bits in range(limit.bit_length()) for step in (-1, 0, 1) if (1 << bits) + step <= limit})


def limited(cluster, name, program, stack_limit, compiler=None):
    """A script that runs the program with this stack limit, and with this as its only compiler."""
    directory = cluster.workdir / f"{name}.bin"
    directory.mkdir()
    for tool in (compiler if shutil.which(compiler) else "gcc", "as", "ld") if compiler else ():
        (directory / tool).symlink_to(shutil.which(tool))
    script = directory / name
    script.write_text(f'#!/bin/sh\nulimit -s {stack_limit}\nPATH="{directory}" exec "{c.absolute(program)}" "$@"\n')
    script.chmod(0o755)
    return script


def ctl(cluster, *words, status=0):
    return maroonctl.output(*words, admin=cluster.admin_addresses(), status=status, program=cluster.workdir / "ctl.bin/ctl")


def deploy(cluster, path):
    """Returns once all nodes serve the file. maroonctl does not wait for a node that is slow to answer."""
    code = re.search(r"\(([0-9a-f]{12})\) is served by", ctl(cluster, "app", "deploy", path, "--yes"))[1]

    def serves(index):
        versions = http.request(cluster.admin(index), "/v1/applications").json()["applications"]
        return any(version["status"] == "active" and version["code"].startswith(code) and version["ready"] for version in versions)
    wait_until(lambda: all(serves(index) for index in range(3)), 300, f"all nodes serve {code}", alive=cluster.nodes)


def call(cluster, method, value, headers=None):
    return http.call(cluster.gateway_addresses[0], SIZES, method, {"value": str(value)}, 120, headers)


def result(cluster, method, value):
    """The number, or the error message."""
    answer = call(cluster, method, value)
    return int(answer.json().get("value", 0)) if answer.status == 200 else answer.json()["message"]


def largest(works, low, high):
    """Bisects between a size that works and one that does not."""
    assert works(low) and not works(high), (low, high)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if works(middle) else (low, middle)
    return low


def depth(cluster):
    """Returns the limit."""
    for method in ("DescendRead", "Descend"):
        limit = largest(lambda value, method=method: result(cluster, method, value) == value, 1000, 10**6)
        for value in [*around_powers(limit), limit]:
            assert result(cluster, method, value) == value, (method, value)
        for value in (limit + 1, 2**63):
            assert re.search(r"too deep.*\(stopped in descend\)", result(cluster, method, value)), (method, value)
    print(f"calls nest {limit} deep", flush=True)
    return limit


def local_variables(cluster):
    limit = largest(lambda value: result(cluster, "Locals", value) == value, LOCALS_MAX_BYTES - 256, LOCALS_MAX_BYTES + 1)
    for value in [*around_powers(limit), limit]:
        assert result(cluster, "Locals", value) == value, value
    for value in (limit + 1, LOCALS_MAX_BYTES + 1, 8 << 20, 2**31, 2**32 - 2**20):
        assert "memory that it does not have, in use_locals" in str(result(cluster, "Locals", value)), value
    print(f"local variables take {limit} bytes", flush=True)


def status(cluster, call_id, wait=False):
    answer = http.request(cluster.gateway_addresses[0], f"/v1/tx/{call_id}", headers={"Prefer": "wait=60"} if wait else {}, timeout=90)
    return answer.json() if answer.status == 200 else {"state": "unknown"}


def wait_state(cluster, call_id, states, seconds, wait=False):
    """Returns the status that matched: asking again may get a 503."""
    return wait_until(lambda: (shown := status(cluster, call_id, wait))["state"] in states and shown, seconds,
                      f"call {call_id} is {' or '.join(states)}")


class Waiting:
    """Durable calls that wait for the gate."""

    def __init__(self, cluster):
        self.cluster, self.calls, self.refusals = cluster, [], {}

    def begin(self, method, value):
        """Returns whether the call waits."""
        answer = call(self.cluster, method, value, {"prefer": "respond-async"})
        shown = answer.json()
        if answer.status == 202:
            call_id = shown["id"]
            shown = wait_state(self.cluster, call_id, ("waiting", "executed"), 120)
            if shown["state"] == "waiting":
                self.calls.append((method, value, call_id))
                return True
        self.refusals[method, value] = str(shown)
        return False

    def saved_bytes(self, method, value):
        return int(re.search(r"has (\d+) bytes in variables and memory while it waits", self.refusals[method, value]).group(1))


def saved_calls(cluster, depth_limit):
    waiting = Waiting(cluster)
    limit = largest(lambda value: waiting.begin("Hold", value), 0, SAVED_MAX_BYTES + 1)
    assert SAVED_MAX_BYTES < waiting.saved_bytes("Hold", limit + 1) <= SAVED_MAX_BYTES + 2, waiting.refusals
    for value in (*around_powers(limit), *range(limit - 9, limit), *range(700, limit, 700)):
        assert waiting.begin("Hold", value), (value, waiting.refusals)
    for value in (*range(limit + 1, limit + 10), 65536):
        assert not waiting.begin("Hold", value) and waiting.saved_bytes("Hold", value) > SAVED_MAX_BYTES, value
    deepest = largest(lambda value: waiting.begin("DescendWait", value), 1000, 10**6)
    for value in around_powers(deepest):
        assert waiting.begin("DescendWait", value), (value, waiting.refusals)
    print(f"{len(waiting.calls)} calls wait, with up to {limit} bytes, and up to {deepest} deep", flush=True)

    for node in cluster.nodes:  # they replay every trap so far
        node.kill()
    for node in cluster.nodes:
        node.start()
    for index in range(3):
        cluster.wait_executed(index, 300)
    wait_until(lambda: http.request(cluster.gateway_addresses[0], "/readyz").status == 200, 120, "the gateway hears a leader")
    assert result(cluster, "Open", 0) == 0
    for method, value, call_id in waiting.calls:
        shown = wait_state(cluster, call_id, ("executed",), 300, wait=True)
        expected = value if method == "Hold" else 2 * value
        if method == "DescendWait" and expected > depth_limit + 8:
            assert "too deep" in str(shown), (method, value, shown)
        elif method == "Hold" or expected < depth_limit - 8:
            assert int(shown["result"].get("value", 0)) == expected, (method, value, shown)


def leb128(number, width=5):
    """In a fixed width, so that sizes can be computed in advance."""
    return bytes(number >> 7 * i & 127 | 128 * (i < width - 1) for i in range(width))


def read_leb128(data, at):
    end = next(i for i in range(at, len(data)) if data[i] < 128) + 1
    return sum((byte & 127) << 7 * i for i, byte in enumerate(data[at:end])), end


def with_data(module, padding):
    """The module with one more data segment, at PADDING_AT."""
    segment = b"\0\x41" + leb128(PADDING_AT) + b"\x0b" + leb128(len(padding)) + padding
    parts, at = [module[:8]], 8
    while at < len(module):
        number, (length, begin) = module[at], read_leb128(module, at + 1)
        body, at = module[begin:begin + length], begin + length
        if number == 11:
            count, first = read_leb128(body, 0)
            body = leb128(count + 1) + body[first:] + segment
        parts.append(bytes([number]) + leb128(len(body)) + body)
    return b"".join(parts)


def files(cluster, module):
    least = len(with_data(module, b""))
    first_piece = (least // PIECE_BYTES + 2) * PIECE_BYTES
    edges = [first_piece, (first_piece // (AHEAD_PIECES * PIECE_BYTES) + 1) * AHEAD_PIECES * PIECE_BYTES]
    edges += [1 << bits for bits in (range(least.bit_length(), 22) if arguments.all else (16,))]
    edges += [FILE_BYTES // PIECE_BYTES * PIECE_BYTES, FILE_BYTES - 2] * arguments.all
    path = cluster.workdir / "padded.wasm"
    for size in [*sorted({edge + step for edge in edges for step in (-1, 0, 1)}), FILE_BYTES + 1]:
        padding = random.Random(size).randbytes(size - least)
        path.write_bytes(with_data(module, padding))
        assert path.stat().st_size == size
        deploy(cluster, path)
        for at in (0, len(padding) // 2, len(padding) - 8):
            assert result(cluster, "Peek", PADDING_AT + at) == int.from_bytes(padding[at:at + 8], "little"), (size, at)
        ctl(cluster, "app", "prune", "sizes", "--yes")
    cluster.nodes[0].kill()
    cluster.nodes[0].start()
    cluster.wait_executed(0, 300)


def run(cluster):
    for index, (compiler, stack_limit) in enumerate(NODES):
        cluster.node_programs[index] = limited(cluster, f"node{index}", c.NODE, stack_limit, compiler)
    cluster.gateway_program = limited(cluster, "gateway", c.GATEWAY, "64")
    limited(cluster, "ctl", c.CTL, "64")
    folder = cluster.workdir / "sizes"
    shutil.copytree(c.ROOT / "tests/cluster/apps/module_sizes", folder)
    (folder / "Makefile").write_text(apps.makefile("sizes"))
    maroonctl.run("app", "build", apps.drop_semantics(folder))
    cluster.start(etcd=1, node_keys=c.CALM)
    deploy(cluster, folder / "sizes.wasm")
    wait_until(lambda: call(cluster, "Descend", 0).status == 200, 120, "the gateway knows the service")
    for index, (compiler, _) in enumerate(NODES):
        made = os.listdir(cluster.workdir / f"n{index}.data/code")
        assert not shutil.which(compiler) or any(f"-{compiler}" in name for name in made), (compiler, made)

    depth_limit = depth(cluster)
    local_variables(cluster)
    saved_calls(cluster, depth_limit)
    files(cluster, (folder / "sizes.wasm").read_bytes())
    assert all(node.alive() for node in cluster.nodes)
    cluster.wait_equal(300)


scenario.application(run)
