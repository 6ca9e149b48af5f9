"""Prints CLDR's root collation as the table that engine/collate.c reads and describes: collation.py CLDR_DIR"""
import re
import struct
import sys
from collections import defaultdict
from pathlib import Path

HAN, SINGLE, LIST, CONTRACTION = range(4)
PAGE_SIZE = 256
PAGE_COUNT = 0x110000 // PAGE_SIZE
COMMON_TERTIARY = 2
PAGE_OF_RUNS = 1 << 31


def han_ranks(path: Path) -> dict[int, int]:
    """Numbers the ideographs by radical and strokes."""
    order: list[int] = []
    for characters in re.findall(r"^\[radical \d.*:(.*)\]$", path.read_text(encoding="utf-8"), re.M):
        for first, last in re.findall(r"(.)(?:-(.))?", characters):
            order += range(ord(first), ord(last or first) + 1)
    return {point: rank for rank, point in enumerate(order, 1)}


def han_element(rank: int, tertiary: int) -> int:
    return rank << 15 | tertiary << 2 | HAN


def elements_of(text: str, ranks: dict[int, int]) -> list[int]:
    """The file spreads an ideograph's code point over two primary weights."""
    weights = iter([int(part, 16) for part in found] for found in re.findall(r"\[[.*](\w+)\.(\w+)\.(\w+)\]", text))
    elements = []
    for primary, secondary, tertiary in weights:
        assert secondary < 1 << 9 and tertiary < 1 << 5
        if 0xFB40 <= primary < 0xFBC0:
            elements.append(han_element(ranks[(primary & 0x3F) << 15 | next(weights)[0] & 0x7FFF], tertiary))
        else:
            elements.append(primary << 16 | secondary << 7 | tertiary << 2 | SINGLE)
    return elements


def runs_of(page: int, ranks: dict[int, int]) -> list[int]:
    """Ideographs are encoded roughly in the order of their ranks, so a page of runs is short."""
    page_ranks = [ranks.get(page * PAGE_SIZE + low, 0) for low in range(PAGE_SIZE)]
    expected = [-1] + [rank + 1 if rank else 0 for rank in page_ranks]
    return [rank << 15 | low for low, rank in enumerate(page_ranks) if rank != expected[low]][::-1]


def build(directory: Path) -> list[int]:
    ranks = han_ranks(directory / "FractionalUCA.txt")
    slots = {point: han_element(rank, COMMON_TERTIARY) for point, rank in ranks.items() if point <= 0xFFFF}
    contractions: dict[int, list[tuple[int, int, int]]] = defaultdict(list)
    words = [0] * PAGE_COUNT

    keys = (directory / "allkeys_CLDR.txt").read_text(encoding="utf-8")
    for sequence, text in re.findall(r"^([0-9A-F ]+); (\S+)", keys, re.M):
        first, *rest = (int(point, 16) for point in sequence.split())
        elements = elements_of(text, ranks)
        slot = elements[0] if len(elements) == 1 else len(words) << 8 | len(elements) << 2 | LIST
        words += elements if len(elements) > 1 else []
        assert len(rest) <= 2 and len(elements) < 1 << 6
        if rest:
            contractions[first].append((rest[0], rest[1] if len(rest) == 2 else 0, slot))
        else:
            slots[first] = slot

    for first, entries in contractions.items():
        start = len(words)
        words += [word for entry in sorted(entries, reverse=True) for word in entry] + [0, 0, slots[first]]
        slots[first] = start << 2 | CONTRACTION

    for page in sorted({point // PAGE_SIZE for point in slots}):
        words[page] = len(words)
        words += [slots.get(page * PAGE_SIZE + low, 0) for low in range(PAGE_SIZE)]
    for page in sorted({point // PAGE_SIZE for point in ranks if point > 0xFFFF}):
        assert words[page] == 0
        words[page] = PAGE_OF_RUNS | len(words)
        words += runs_of(page, ranks)
    return words


if __name__ == "__main__":
    table = build(Path(sys.argv[1]))
    sys.stdout.buffer.write(struct.pack(f"<{len(table)}I", *table))
