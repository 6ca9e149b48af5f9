"""Reads dumps of either format in a directory, by docs/internals/dump-format.md and dump.proto. It shares no code with the programs, and checks
every rule of that page that needs no execution.

    python3 read_dump.py DIRECTORY [KEY-FILE]      checks what a restore of the newest dump needs, and prints one JSON line about it"""
import collections
import ctypes
import ctypes.util
import functools
import hashlib
import json
import pathlib
import re
import struct
import subprocess
import sys
import tempfile

PAGE = 4096
ZSTD = ctypes.CDLL(ctypes.util.find_library("zstd") or "libzstd.so.1")
ZSTD.ZSTD_decompress.restype = ctypes.c_size_t
SODIUM = ctypes.CDLL(ctypes.util.find_library("sodium") or "libsodium.so.23")
DAY_US = 86400 * 10**6
CHUNK, INDEX, LOG_RANGE, MANIFEST, KEYS = 1, 2, 3, 4, 6
FOLDERS = {CHUNK: "chunks", INDEX: "indexes", LOG_RANGE: "stretches"}
MARKER = f"manifests/{'f' * 16}-{'0' * 64}"
HEX, NAME = "([0-9a-f]{16})", "[0-9a-f]{64}"
Listed = collections.namedtuple("Listed", "cluster seq number time base path")  # format 1 has only seq and path


def blake(*parts):
    return hashlib.blake2b(b"".join(parts), digest_size=32).digest()


def unpack(packed, size):
    out = ctypes.create_string_buffer(size + 1)
    got = ZSTD.ZSTD_decompress(out, ctypes.c_size_t(size), packed, ctypes.c_size_t(len(packed)))
    assert got == size, "a payload that cannot be unpacked"
    return out.raw[:size]


def unseal(key, head, data):
    state = ctypes.create_string_buffer(256)
    assert SODIUM.crypto_secretstream_xchacha20poly1305_init_pull(state, data[:24], key) == 0
    out, tag, at = b"", ctypes.c_ubyte(0), 24
    while at < len(data):
        piece = data[at:at + 65536 + 17]
        plain = ctypes.create_string_buffer(len(piece))
        assert not tag.value and SODIUM.crypto_secretstream_xchacha20poly1305_pull(
            state, plain, None, ctypes.byref(tag), piece, ctypes.c_ulonglong(len(piece)), head, ctypes.c_ulonglong(16)) == 0, "sealed otherwise"
        out += plain.raw[:len(piece) - 17]
        at += len(piece)
    assert tag.value == 3, "no final piece"
    return out


def fields(message):
    """Protobuf: {number: [value, ...]}."""
    found, at = {}, 0

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte = message[at]
            at += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value
    while at < len(message):
        key = varint()
        assert key & 7 in (0, 2), "a field of a kind that dumps do not have"
        value = varint()
        if key & 7 == 2:
            value, at = message[at:at + value], at + value
        found.setdefault(key >> 3, []).append(value)
    return found


def one(message, number, default=0):
    return message.get(number, [default])[0]


def siphash128(key, data):
    mask = (1 << 64) - 1
    k0, k1 = struct.unpack("<QQ", key)
    v = [k0 ^ 0x736f6d6570736575, k1 ^ 0x646f72616e646f6d ^ 0xee, k0 ^ 0x6c7967656e657261, k1 ^ 0x7465646279746573]

    def rotate(x, b):
        return (x << b | x >> (64 - b)) & mask

    def rounds(count):
        for _ in range(count):
            v[0] = (v[0] + v[1]) & mask
            v[1] = rotate(v[1], 13) ^ v[0]
            v[0] = rotate(v[0], 32)
            v[2] = (v[2] + v[3]) & mask
            v[3] = rotate(v[3], 16) ^ v[2]
            v[0] = (v[0] + v[3]) & mask
            v[3] = rotate(v[3], 21) ^ v[0]
            v[2] = (v[2] + v[1]) & mask
            v[1] = rotate(v[1], 17) ^ v[2]
            v[2] = rotate(v[2], 32)
    whole = len(data) // 8 * 8
    last = data[whole:].ljust(7, b"\0") + bytes([len(data) & 255])
    for word in struct.unpack(f"<{whole // 8 + 1}Q", data[:whole] + last):
        v[3] ^= word
        rounds(2)
        v[0] ^= word
    v[2] ^= 0xee
    rounds(4)
    low = v[0] ^ v[1] ^ v[2] ^ v[3]
    v[1] ^= 0xdd
    rounds(4)
    return low | (v[0] ^ v[1] ^ v[2] ^ v[3]) << 64


def verify(public_key, signature, message):
    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        (work / "key").write_bytes(bytes.fromhex("302a300506032b6570032100") + public_key)
        (work / "signature").write_bytes(signature)
        (work / "message").write_bytes(message)
        done = subprocess.run(["openssl", "pkeyutl", "-verify", "-pubin", "-keyform", "DER", "-inkey", work / "key", "-rawin",
                               "-sigfile", work / "signature", "-in", work / "message"], capture_output=True, text=True)
        assert done.returncode == 0, f"the signature: {done.stdout}{done.stderr}"


def listed(paths):
    """The manifests among these paths: those of format 1, and then each cluster's by epoch and number."""
    found = []
    for path in paths:
        if match := re.fullmatch(f"dumps/{HEX}/{HEX}-{HEX}-{HEX}-{HEX}-{NAME}", path):
            found.append(Listed(*(int(field, 16) for field in match.groups()), path))
        elif path != MARKER and (match := re.fullmatch(f"manifests/{HEX}-{NAME}", path)):
            found.append(Listed(0, int(match[1], 16), 0, 0, 0, path))
    return sorted(found)


def object_path(manifest, kind, name):
    cluster, seq = one(manifest, 3), struct.unpack_from("<Q", one(manifest, 4), 24)[0]
    if one(manifest, 1) == 1:
        return f"{FOLDERS[kind]}/{name.hex()[:2]}/{name.hex()}"
    if kind == LOG_RANGE:
        return f"log/{cluster:016x}/{seq:016x}-{name.hex()}"
    if kind == KEYS:
        return f"keys/{cluster:016x}/{one(manifest, 11) // DAY_US:016x}/{name.hex()}"
    return f"bases/{cluster:016x}/{seq:016x}-{one(manifest, 11):016x}/{FOLDERS[kind]}/{name.hex()}"


def objects_of(manifest):
    """{path: stored size} of the objects that a manifest lists."""
    parts = [(CHUNK, 6, 1, 5), (INDEX, 6, 2, 6), (LOG_RANGE, 12, 1, 6), (KEYS, 17, 2, 4), (KEYS, 17, 3, 5)]
    return {object_path(manifest, kind, one(entry, name)): one(entry, size)
            for kind, field, name, size in parts for entry in map(fields, manifest.get(field, []))}


class Store:
    def __init__(self, directory, key=b""):
        self.directory = pathlib.Path(directory)
        self.key = key

    def dumps(self):
        return listed(str(path.relative_to(self.directory)) for path in self.directory.rglob("*"))

    def payload(self, path, kind):
        data = (self.directory / path).read_bytes()
        assert data[:12] == b"mrnobj" + bytes([1, kind, bool(self.key), 0, 0, 0]), f"{path}: the header"
        payload = unseal(self.key, data[:16], data[16:]) if self.key else data[16:]
        assert len(payload) == struct.unpack_from("<I", data, 12)[0] <= 1 << 28, f"{path}: the size"
        assert blake(self.key, payload).hex() == path[-64:], f"{path}: not what its name stands for"
        return payload

    def get(self, manifest, kind, name):
        path = object_path(manifest, kind, name)
        assert (self.directory / path).stat().st_size == objects_of(manifest)[path], f"{path}: not the size in the manifest"
        return self.payload(path, kind)


def read_head(manifest):
    head = one(manifest, 4)
    level, head_bytes = struct.unpack_from("<II", head, 8)
    assert len(head) == head_bytes == 288 and head[:8] == b"mrnsnap\n" and level >= 3
    assert blake(head[:256]) == head[256:]
    configuration, seq, term, time_us = struct.unpack_from("<QQQQ", head, 16)
    region, page = struct.unpack_from("<QI", head, 240)
    assert page == PAGE
    found = {"configuration": configuration, "seq": seq, "term": term, "time": time_us, "hash": head[48:80],
             "result_hash": head[80:112], "page_count": region // PAGE}
    if tail := one(manifest, 5, b""):
        assert len(tail) == 80 and tail[:8] == b"mrnsend\n" and blake(head, tail[:48]) == tail[48:]
        found.update(content=struct.unpack_from("<Q", tail, 8)[0], state_hash=tail[16:48])
    return found


def read_manifest(store, dump):
    """Returns the manifest's fields, its head and its signer."""
    signed = fields(store.payload(dump.path, MANIFEST))
    verify(one(signed, 2), one(signed, 3), one(signed, 1, b""))
    manifest = fields(one(signed, 1))
    assert one(manifest, 1) == (2 if dump.number else 1), "the format version"
    head = read_head(manifest)
    is_base = "state_hash" in head
    assert is_base or (dump.number and 6 not in manifest), "only a base has chunks"
    if dump.number:
        assert dump[:5] == (one(manifest, 3), head["seq"], one(manifest, 15), head["time"], one(manifest, 11) * is_base), dump.path
        assert one(manifest, 7, b"").hex() == one(manifest, 16, b"").decode()[-64:], "the previous dump's name and path"
    else:
        assert dump.seq == head["seq"] and 15 not in manifest and 16 not in manifest, dump.path
    return manifest, head, one(signed, 2)


def state_hash(pages, count):
    level = [blake(pages[i]) if i in pages else bytes(32) for i in range(count)]
    while True:
        level = [blake(*level[i:i + 64]) if any(map(any, level[i:i + 64])) else bytes(32) for i in range(0, len(level), 64)]
        if len(level) == 1:
            return blake(level[0], struct.pack("<Q", count))


def read_pages(store, manifest, head):
    pages = {}
    for chunk in map(fields, manifest.get(6, [])):
        count, zeros = one(chunk, 3), one(chunk, 4)
        index = store.get(manifest, INDEX, one(chunk, 2))
        assert struct.unpack_from("<II", index) == (count + zeros, 24) and len(index) == 8 + 24 * (count + zeros)
        packed = store.get(manifest, CHUNK, one(chunk, 1))
        assert struct.unpack_from("<II", packed) == (count, PAGE)
        data, place = unpack(packed[8:], count * PAGE), 0
        for number, short in struct.iter_unpack("<Q16s", index[8:]):
            assert number < head["page_count"]
            assert one(manifest, 1) == 1 or (any(short) and number not in pages), "only format 1 repeats pages or has zeros"
            if not any(short):
                pages.pop(number, None)
                continue
            pages[number] = data[place * PAGE:(place + 1) * PAGE]
            place += 1
            assert blake(pages[number])[:16] == short, f"page {number} is not what its index says"
        assert place == count
    assert len(pages) == head["content"]
    assert state_hash(pages, head["page_count"]) == head["state_hash"], "the state hash"
    return pages


@functools.cache
def fold_key(digest_key):
    drawn = b"".join(siphash128(digest_key, struct.pack("<QQ", i, 0)).to_bytes(16, "little") for i in range(100))
    return struct.unpack("<400I", drawn)


def body_digest(digest_key, number, body):
    if struct.unpack_from("<H", body, 10)[0] & 4:
        key, padded = fold_key(digest_key), body + bytes(-len(body) % 64)
        words = struct.unpack(f"<{len(padded) // 4}I", padded)
        sums = [sum((words[i] + key[i + shift]) % 2**32 * ((words[i + 8] + key[i + 8 + shift]) % 2**32)
                    for i in range(len(words)) if i % 16 < 8) % 2**64 for shift in (0, 16, 32, 48)]
        body = body[:12] + struct.pack("<I4Q", len(body), *sums)
    return siphash128(digest_key, struct.pack("<QQ", number, len(body)) + body)


def read_epoch(epoch, bodies, digest_key):
    seq, term, previous, configuration, time_us, low, high, controls, intervals = struct.unpack_from("<QQ32sQQQQBB", epoch)
    at = 82 + 17 * controls
    if controls == 1 and epoch[82] in (5, 6):  # ORDER and MEMBERS are followed by as many bytes as their value says
        at += struct.unpack_from("<Q", epoch, 91)[0]
    assert len(epoch) == at + 10 * intervals
    named = list(struct.iter_unpack("<QH", epoch[at:]))
    turn = seq % intervals if intervals else 0
    ids = [first + i for first, count in named[turn:] + named[:turn] for i in range(count)]
    assert [number for number, _ in bodies] == ids, f"epoch {seq}: not the bodies that it names"
    digest = sum(body_digest(digest_key, number, body) for number, body in bodies)
    assert digest % (1 << 128) == low | high << 64, f"epoch {seq}: its digest"
    return seq, previous, configuration, time_us


def read_records(records):
    at = 0
    while at < len(records):
        size, epoch_bytes, count = struct.unpack_from("<IHH", records, at)
        end, epoch, at = at + size, records[at + 8:at + 8 + epoch_bytes], at + 8 + epoch_bytes
        bodies = []
        for _ in range(count):
            number, length = struct.unpack_from("<QH", records, at)
            bodies.append((number, records[at + 10:at + 10 + length]))
            at += 10 + length
        assert at == end
        yield epoch, bodies


def read_log(store, manifest, head):
    """Returns {seq: (the previous epoch's hash, its own, the number of bodies)} for the manifest's log ranges."""
    epochs, last, time_us = {}, None, head["time"]
    for log_range in map(fields, manifest.get(12, [])):
        payload = store.get(manifest, LOG_RANGE, one(log_range, 1))
        seq, chain = one(log_range, 2), one(log_range, 4)
        assert last is None or last == (seq - 1, chain), "log ranges that do not follow each other"
        assert last or 7 not in manifest or seq == one(manifest, 8) + 1, "the log does not start after the previous dump"
        for epoch, bodies in read_records(unpack(payload[8:], struct.unpack_from("<Q", payload)[0])):
            *place, time_us = read_epoch(epoch, bodies, one(manifest, 13))
            assert place == [seq, chain, head["configuration"]], f"epoch {seq} breaks the chain"
            epochs[seq] = (chain, blake(epoch), len(bodies))
            last = (seq, blake(epoch))
            seq, chain = seq + 1, last[1]
        assert last == (one(log_range, 3), one(log_range, 5))
    assert last is None or (last, time_us) == ((head["seq"], head["hash"]), head["time"]), "the log does not end at the dump"
    return epochs


def check_pointer(store, newest):
    """It is written last, so it may name an earlier dump."""
    pointer = json.loads((store.directory / (f"pointers/{newest.cluster:016x}" if newest.number else "latest")).read_text())
    dump, = listed([pointer["manifest"]])
    manifest, head, _ = read_manifest(store, dump)
    if not dump.number:
        assert (pointer["format"], pointer["stateHash"]) == (1, head["state_hash"].hex()), pointer
    else:
        assert json.loads((store.directory / "latest").read_text())["format"] == 2 and (store.directory / MARKER).exists(), "the markers"
        assert (pointer["format"], pointer["wallUs"]) == (2, str(one(manifest, 11))) and int(pointer["number"]) >= dump.number, pointer
    assert (pointer["seq"], pointer["epochHash"]) == (str(head["seq"]), head["hash"].hex()), pointer
    assert pointer["cluster"] == one(manifest, 2).decode(), pointer


def read(directory, key_file=None):
    """`stateHash` and `pages` are the base's; `epochs` and `bodies` are in the newest dump itself."""
    store = Store(directory, bytes.fromhex(pathlib.Path(key_file).read_text().strip()) if key_file else b"")
    dumps = store.dumps()
    cluster = max(dumps, key=lambda dump: dump.number).cluster
    dumps = [dump for dump in dumps if dump.cluster == cluster]
    first = max(index for index, dump in enumerate(dumps) if dump.base or not dump.number)

    for dump in dumps[first:]:
        manifest, head, signer = read_manifest(store, dump)
        epochs = read_log(store, manifest, head)
        if dump is dumps[first]:
            base, base_bytes, pages = head, one(manifest, 4), read_pages(store, manifest, head)
            seq, chain = head["seq"], head["hash"]
        assert one(manifest, 4)[112:256] == base_bytes[112:256], "a dump has its base's head"
        while seq < head["seq"]:
            seq += 1
            assert seq in epochs and epochs[seq][0] == chain, f"epoch {seq} does not continue the log"
            chain = epochs[seq][1]
        assert chain == head["hash"], f"{dump.path} is of another history"
    check_pointer(store, dump)

    return {"format": one(manifest, 1), "cluster": one(manifest, 2).decode(), "seq": head["seq"], "term": head["term"],
            "resultHash": head["result_hash"].hex(), "isBase": head is base, "baseSeq": base["seq"],
            "stateHash": base["state_hash"].hex(), "pages": len(pages), "epochs": len(epochs),
            "bodies": sum(count for _, _, count in epochs.values()), "previousSeq": one(manifest, 8), "signer": signer.hex(),
            "applications": {one(entry, 1).decode(): one(entry, 2) for entry in map(fields, manifest.get(14, []))}}


if __name__ == "__main__":
    print(json.dumps(read(*sys.argv[1:])))
