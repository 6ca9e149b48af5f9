"""Writes the files of runtime/ as the C array TS_SDK_FILES of sdk/generator/ts.h: embed_runtime.py OUTPUT DEPFILE."""
import sys
from pathlib import Path


def main() -> None:
    output, depfile = (Path(argument) for argument in sys.argv[1:])
    folder = Path(__file__).resolve().parent / "runtime"
    files = sorted(folder.glob("*.ts"))
    texts = [f"static const unsigned char text_{i}[] = {{{','.join(map(str, file.read_bytes()))},0}};" for i, file in enumerate(files)]
    entries = [f'    {{"{file.name}", (const char *)text_{i}}},' for i, file in enumerate(files)]
    output.write_text("\n".join(['#include "sdk/generator/ts.h"', *texts, "const struct ts_file TS_SDK_FILES[] = {", *entries, "{0}};\n"]))
    depfile.write_text(f"{output}: " + " ".join(str(path).replace(" ", "\\ ") for path in [folder, *files]) + "\n")


if __name__ == "__main__":
    main()
