"""Writes files as C source.

embed.py NAME FILE                              prints `const unsigned char NAME[]` and `const size_t NAME_bytes`
embed.py NAME FOLDER OUTPUT DEPFILE SUFFIX...   writes `const struct embedded_file NAME[]` (common/embedded.h)"""
import hashlib
import sys
from collections.abc import Iterable
from pathlib import Path

ESCAPES = [chr(byte) if 32 <= byte < 127 and byte not in b'"\\?' else f"\\{byte:03o}" for byte in range(256)]


def literal(data: bytes) -> str:
    return '"' + '"\n    "'.join("".join(ESCAPES[byte] for byte in line) for line in data.splitlines(keepends=True)) + '"'


def write_depfile(depfile: Path, output: Path, inputs: Iterable[Path]) -> None:
    """The inputs should include folders, which change when a file is added."""
    depfile.write_text(f"{output}: " + " ".join(str(path).replace(" ", "\\ ") for path in sorted(inputs)) + "\n")


def embed_folder(name: str, folder: Path, output: Path, depfile: Path, suffixes: list[str]) -> None:
    paths = sorted(folder.rglob("*"))
    files = {path: path.read_bytes() for path in paths if path.suffix in suffixes and not path.name.startswith(".")}
    rows = [f'{{"{path.relative_to(folder)}", {literal(data)}, {len(data)}, "{hashlib.sha256(data).hexdigest()[:16]}"}},'
            for path, data in files.items()]
    output.write_text("\n".join(['#include "common/embedded.h"', f"const struct embedded_file {name}[] = {{", *rows, "{0}};\n"]))
    write_depfile(depfile, output, [folder, *filter(Path.is_dir, paths), *files])


def main() -> None:
    name, source, *rest = sys.argv[1:]
    if rest:
        embed_folder(name, Path(source), Path(rest[0]), Path(rest[1]), rest[2:])
    else:
        data = Path(source).read_bytes()
        print(f"#include <stddef.h>\nconst unsigned char {name}[] = {literal(data)};\nconst size_t {name}_bytes = {len(data)};")


if __name__ == "__main__":
    main()
