"""Damages the files of a node, as disks and operators do. The layout is in docs/internals/journal-format.md."""
import random
import struct
from collections.abc import Callable
from pathlib import Path

BLOCK = 4096


def segments(data: Path) -> list[Path]:
    return sorted(path for path in (data / "journal").glob("segment-*") if not path.suffix)


def snapshots(data: Path) -> list[Path]:
    return sorted(path for kind in ("snapshot", "delta") for path in (data / "snapshots").glob(f"{kind}-*") if not path.suffix)


def record_blocks(data: Path) -> list[tuple[Path, int]]:
    """The file and offset of each block with records, in order. Recycled segments also hold older blocks, which are left out."""
    blocks, newest = [], 0
    for path in segments(data):
        content = path.read_bytes()
        for offset in range(BLOCK, len(content) - BLOCK + 1, BLOCK):
            position, used_bytes = struct.unpack_from("<8xQ12xH", content, offset)
            if used_bytes and position >= newest:
                blocks.append((path, offset))
                newest = position
    return blocks


def read(path: Path, offset: int, count: int = BLOCK) -> bytes:
    with path.open("rb") as file:
        file.seek(offset)
        return file.read(count)


def write(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def flip(path: Path, offset: int, bit: int = 2) -> None:
    write(path, offset, bytes(byte ^ 1 << bit for byte in read(path, offset, 1)))


def at_random(path: Path, offset: int, chance: random.Random, whole_file: bool) -> str:
    """Damages the block at this offset or, if `whole_file` allows it, the file. Returns what it did."""
    size = path.stat().st_size
    count = min(BLOCK, size - offset)
    ways: dict[str, Callable[[], object]] = {
        "flipped bit": lambda: flip(path, offset + chance.randrange(count), chance.randrange(8)),
        "zeroed block": lambda: write(path, offset, bytes(count)),
        "garbage": lambda: write(path, offset, chance.randbytes(min(size - offset, BLOCK * chance.choice((1, 3, 40))))),
        "misdirected write": lambda: write(path, offset, read(path, chance.randrange(0, size, BLOCK), count)),
    }
    if whole_file:
        ways["truncation"] = lambda: path.write_bytes(read(path, 0, offset))
        ways["deletion"] = path.unlink
    way = chance.choice(sorted(ways))
    ways[way]()
    return f"{way} in {path.name} at {offset}"


def anywhere(data: Path, chance: random.Random) -> str:
    """Damages a random part of a stopped node's journal or snapshots. Returns what it did."""
    blocks = record_blocks(data)
    places = {"segment": blocks, "last writes": blocks[-3:], "header": [(path, 0) for path, _ in blocks],
              "snapshot": [(path, offset) for path in snapshots(data) for offset in range(0, path.stat().st_size, BLOCK)],
              "slot": [(data / "journal" / name, offset) for name in ("store", "promise") for offset in (0, BLOCK)]}
    place = chance.choice([name for name in places if places[name]])
    return f"{place}: {at_random(*chance.choice(places[place]), chance, whole_file=True)}"
