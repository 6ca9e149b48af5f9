"""Feeds recorded commands to driver.c. Its hashes and fuel must be those that the level's release computed.

    released.py DRIVER tests/released/level-N

NAME.tar.xz has two modules and the commands, and NAME.txt a line for each of its commands `hashes`. record.py writes both."""
import io
import os
import pathlib
import shutil
import subprocess
import sys
import tarfile
import tempfile

FILES = ("1.wasm", "2.wasm", "commands.txt")
HASHES = "256"  # the code with which driver.c prints them


def play(driver, archive, cache, compiler=None):
    """Returns lines with a label, the fuel used since the line before, the result hash and the state hash.

    With a compiler, it ignores the modules that are compiled in `cache`."""
    with tempfile.TemporaryDirectory() as work, tarfile.open(archive) as files:
        *modules, commands = (files.extractfile(name).read() for name in FILES)
        for name, module in zip(FILES, modules):
            pathlib.Path(work, name).write_bytes(module)
        environment = {**os.environ, "CMOCKA_TEST_ABORT": "1", **({"MAROON_COMPILERS": compiler} if compiler else {})}
        output = subprocess.run([driver, work if compiler else cache, *(f"{work}/{name}" for name in FILES[:2])], input=commands,
                                stdout=subprocess.PIPE, env=environment, check=True).stdout.decode()
    labels = [line.split()[2].decode() for line in io.BytesIO(commands) if line.startswith(b"hashes ")]
    found = [words for words in map(str.split, output.splitlines()) if words[1:2] == [HASHES]]
    return [f"{label} {fuel} {hashes[:32]} {hashes[32:]}" for label, (fuel, _, hashes) in zip(labels, found, strict=True)]


def check(driver, folder, cache):
    archives = sorted(pathlib.Path(folder).glob("*.tar.xz"))
    assert archives, f"{folder} has no recordings"
    for archive in archives:
        name = archive.name.removesuffix(".tar.xz")
        recorded = archive.with_name(f"{name}.txt").read_text().splitlines()
        for compiler in filter(shutil.which, ("gcc", "clang", "tcc")) if name == "fuel" else [None]:
            for number, (line, expected) in enumerate(zip(play(driver, archive, cache, compiler), recorded, strict=True), 1):
                assert line == expected, f"{name}.txt:{number}, {compiler or 'any compiler'}\nrecorded: {expected}\nthis one: {line}"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        check(*sys.argv[1:], temporary)
