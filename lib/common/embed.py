"""Prints C source of a file's bytes: embed.py NAME FILE makes `const unsigned char NAME[]` and `const size_t NAME_bytes`."""
import sys


def main() -> None:
    name, path = sys.argv[1:]
    with open(path, "rb") as file:
        data = file.read()
    print(f"#include <stddef.h>\nextern const unsigned char {name}[];\nextern const size_t {name}_bytes;")
    print(f"const unsigned char {name}[] = {{")
    for at in range(0, len(data), 24):
        print("    " + ", ".join(str(byte) for byte in data[at:at + 24]) + ",")
    print(f"    0}};\nconst size_t {name}_bytes = {len(data)};")


if __name__ == "__main__":
    main()
