"""Writes the console's files as C source, and a dependency file: embed_web.py DIRECTORY OUTPUT DEPFILE"""
import hashlib
import pathlib
import sys

CONTENT_TYPES = {".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
                 ".svg": "image/svg+xml"}


def main() -> None:
    directory, output, depfile = map(pathlib.Path, sys.argv[1:])
    paths = sorted(directory.rglob("*"))
    files = [path for path in paths if path.suffix in CONTENT_TYPES and not path.name.startswith(".")]
    lines = ['#include "reader/console/files.h"']
    rows = []
    for number, path in enumerate(files):
        data = path.read_bytes()
        lines.append(f"static const unsigned char file_{number}[] = {{")
        lines += [",".join(map(str, data[at:at + 32])) + "," for at in range(0, len(data), 32)]
        lines.append("0};")
        etag = hashlib.sha256(data).hexdigest()[:16]
        rows.append(f'{{"{path.relative_to(directory)}", "{CONTENT_TYPES[path.suffix]}", "\\"{etag}\\"", file_{number}, {len(data)}}},')
    output.write_text("\n".join([*lines, "const struct console_file console_files[] = {", *rows, "{0}};", ""]))
    # A directory changes when a file is added to it.
    inputs = [directory, *(path for path in paths if path.is_dir()), *files]
    depfile.write_text(f"{output}: " + " ".join(str(path).replace(" ", "\\ ") for path in inputs) + "\n")


if __name__ == "__main__":
    main()
