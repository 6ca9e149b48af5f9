"""Level 8 fixes what a call of ABI 2 returns, what fuel it uses and where it traps. Every compiler must match the recording.
test_released.py WASM_RUN MODULE [RECORDING]; without a recording, prints what this build makes."""
import pathlib
import sys
import tempfile

from modules import Bench, installed, replicated

VALUES = [number * 0x9E3779B97F4A7C15 % 2**64 >> 56 * (number % 2) for number in range(150)]


def main(runner, module, recording=None):
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(runner, module, work)
        for compiler in installed("gcc", "clang", "tcc"):
            lines = ["\t".join(map(str, (value, *replicated(call)))) for value, call in zip(VALUES, bench.run(compiler, module, VALUES))]
            if recording is None:
                print(*lines, sep="\n")
                return
            for line, expected in zip(lines, pathlib.Path(recording).read_text().splitlines(), strict=True):
                assert line == expected, f"\nrecorded: {expected}\n{compiler}: {line}"


if __name__ == "__main__":
    main(*sys.argv[1:])
