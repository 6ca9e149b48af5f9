"""The objects of a store, as docs/internals/dump-format.md describes them. `files` is {name: path}, as Store.files returns it."""
import importlib.util
import json
import os

from .paths import ROOT
from .process import wait_until

_spec = importlib.util.spec_from_file_location("read_dump", ROOT / "tests/store/read_dump.py")
read_dump = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(read_dump)
listed = read_dump.listed


def files_in(directory):
    return {str(path.relative_to(directory)): path for path in directory.rglob("*") if path.is_file()}


def bases(files):
    return [dump for dump in listed(files) if dump.base]


def chunks_of(files, base):
    return [path for name, path in files.items() if f"-{base.base:016x}/chunks/" in name]


def objects_of(path):
    """{name: size} of the objects that an unencrypted manifest lists."""
    return read_dump.objects_of(read_dump.fields(read_dump.one(read_dump.fields(path.read_bytes()[16:]), 1)))


def pointer(files):
    """Of the only cluster in the store."""
    path, = [path for name, path in files.items() if name.startswith("pointers/")]
    return json.loads(path.read_text())


def age_bases(files):
    """Makes the bases look two days old, so that another follows the next dump."""
    for base in bases(files):
        old = files[base.path].stat().st_mtime - 2 * 86400
        os.utime(files[base.path], (old, old))


def write_base(files, dump_now, epoch):
    """Returns a base of this epoch or a later one, once the pointer names it. files() lists the store."""
    before = bases(files())

    def written():
        age_bases({name: path for name, path in files().items() if name in {base.path for base in before}})
        dump_now()
        base, = listed([pointer(files())["base"]])
        if base not in before and base.seq >= epoch:
            return base
        before.append(base)
    return wait_until(written, 600, "a new base is written")


def flip(path):
    """Damages an object, or repairs it again."""
    data = path.read_bytes()
    path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))


def check_one_generation(files):
    """After `prune --keep 1`, the store has one base, the log after it, and nothing else.
    Log ranges whose paths have an epoch from the base's on may be left by the dump before it, or by a failed one.
    Key files are pruned by the day."""
    dumps = listed(files)
    assert bases(files) == dumps[:1], dumps
    needed = {name for dump in dumps for name in (dump.path, *objects_of(files[dump.path]))}
    assert needed <= set(files), needed - set(files)
    others = set(files) - needed - {"latest", "first-range", read_dump.MARKER, f"pointers/{dumps[0].cluster:016x}"}
    oldest = {"log": dumps[0].seq, "keys": dumps[0].base // read_dump.DAY_US}
    orphans = [name for name in others if (parts := name.split("/"))[0] not in oldest or int(parts[2][:16], 16) < oldest[parts[0]]]
    assert not orphans, orphans
    assert pointer(files)["manifest"] in needed
