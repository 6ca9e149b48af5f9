"""Idempotency keys move into files, and every retry still gets its first result.

key_files.py PART
  nodes        restarts, damage, a replaced node, a reader, and expiry
  memory       a restarted node without a journal fetches the files
  backups      dumps share files, and restores and replays bring them along
  small_disk   a restore checks its room, and keeps what it has downloaded
  accept_loss  a restore in place brings them along too
  lost         a single node loses the only copy of a block
  upgrade      a full store of level 9 is sealed, while nodes are killed"""
import concurrent.futures
import os
import shutil
import subprocess
import sys
import threading

from lib import cluster as c
from lib import dumps, http, loss, maroonctl, samples, scenario
from lib.key_files import LIMIT, SHORT_JOURNAL, Client, damage, key_files, oldest, repairs, truncate_journal
from lib.local import free_port
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo


def nodes(cluster):
    cluster.start(etcd=1, node_keys={**c.CALM, **LIMIT, "segment-bytes": 1 << 18, "snapshot-bytes": 1 << 20, "retain-bytes": 2 << 20})
    folders = [cluster.workdir / f"n{index}.data/snapshots" for index in range(3)]
    client = Client(cluster.gateway_addresses[0])
    client.add(300)
    cluster.wait_equal()
    wait_until(lambda: len({tuple(path.name for path in key_files(folder)) for folder in folders}) == 1, 60, "all nodes have the files")
    assert len(key_files(folders[0])) >= 15
    cluster.restart()
    client.check()

    print("a running node repairs a directory by itself, and records or a whole file from a peer", flush=True)
    files = sorted(key_files(folders[0]), key=lambda path: path.stat().st_mtime_ns)[:3]
    intact = [path.read_bytes() for path in files]
    damage(files[0], 0)
    damage(files[1], 3)
    files[2].unlink()
    client.check()
    wait_until(lambda: repairs(cluster, 0) == 3, 60, "three repairs")
    assert [path.read_bytes() for path in files] == intact and not cluster.status(0)["alarms"]

    print("a starting node fetches its missing files", flush=True)
    cluster.nodes[1].stop()
    shutil.rmtree(folders[1] / "keys")
    cluster.restart(1)

    print("a node that has fallen behind fetches only the new ones, and an empty one and a reader all", flush=True)
    cluster.nodes[2].kill()
    client.add(250)
    cluster.restart(2)
    fetched = cluster.nodes[2].log_path.read_text().partition("key_files_fetched bytes=")[2].split()
    assert not fetched or int(fetched[0]) < sum(path.stat().st_size for path in key_files(folders[2])) * 2 // 3
    cluster.wait_equal()
    cluster.nodes[2].kill()
    shutil.rmtree(folders[2].parent)
    cluster.restart(2)
    assert "key_files_fetched" in cluster.nodes[2].log_path.read_text()
    reader = Reader(cluster)
    client.check()
    cluster.wait_equal()
    reader.wait_current()
    reader.restart()
    damage(oldest(reader.data_dir / "checkpoints"), 3)
    client.check()
    reader.wait_current()
    assert "diverged" not in reader.process.log_path.read_text()
    assert http.request(cluster.admin(0), "/v1/key-file?name=../journal/store").status == 400

    print("a node whose newest delta is damaged cannot use the snapshot before it, because its files are gone", flush=True)
    cluster.nodes[1].stop()
    gone = {path.name for path in key_files(folders[1])}
    cluster.restart(1)
    cluster.ctl("set", "idempotency-span-s", "1")
    wait_until(lambda: cluster.metric(1, "maroon_idempotency_keys") == 0, 120, "all keys expire")
    cluster.wait_equal()
    for node in cluster.nodes:
        node.stop()
    damage(max(folders[1].glob("delta-*")), 1)
    for folder in folders:
        for name in gone:
            (folder / "keys" / name).unlink(missing_ok=True)
    cluster.restart()
    assert "key_file_damaged" in cluster.nodes[1].log_path.read_text()
    cluster.wait_equal()

    print("an expired key runs again", flush=True)
    key = next(iter(client.results))
    assert client.send(key).expect(200).body != client.results[key]
    cluster.restart()
    cluster.wait_equal()


def memory(cluster):
    cluster.start(etcd=1, node_keys={**c.CALM, **LIMIT, "durability": "memory"})
    client = Client(cluster.gateway_addresses[0])
    client.add(200)
    for index in range(3):
        cluster.restart(index)
        cluster.wait_equal()
    client.check()
    cluster.wait_equal()
    assert key_files(cluster.workdir / "n0.data/tmp")
    cluster.nodes[0].stop()
    assert not (cluster.workdir / "n0.data/tmp/keys").exists()


def replace_data(solo, *source):
    """Returns the output of the restore."""
    data = solo.workdir / "data"
    done = maroonctl.run("restore", *source, "--cluster", "main", "--applications", "bank,echo", "--yes", solo.workdir / "restored")
    solo.node.kill()
    solo.gateway.kill()
    shutil.rmtree(data)
    (solo.workdir / "restored").rename(data)
    assert not list(solo.workdir.glob("restored*")), "temporary files remain"
    solo.node.start()
    solo.gateway.start()
    solo.wait_ready()
    return done.stderr


def backups(cluster):
    (store := cluster.workdir / "store").mkdir()
    (key_file := cluster.workdir / "dump-key").write_text(os.urandom(32).hex())
    flags = ("--store-url", f"dir:{store}", "--dump-key-file", key_file)
    solo = Solo(cluster, free_port(), *flags, *c.flags(LIMIT), "--applications", "bank,echo", "--dump-interval-s", 0)
    folder, client = solo.workdir / "data/snapshots", Client(solo.address)

    def objects():
        return {path: path.stat().st_mtime_ns for path in store.glob("keys/*/*/*")}

    client.add(100)
    solo.ctl("dump", "now")
    first = objects()
    assert len(first) >= 10 and not any(b"echo-" in path.read_bytes() for path in first)
    client.add(50)
    dumps.write_base(lambda: dumps.files_in(store), lambda: solo.ctl("dump", "now"), 0)
    assert len({path.parent for path in objects()}) > 1 or first.items() < objects().items(), "a day's bases share their files"
    start = int(http.request(solo.admin, "/v1/status").json()["execSeq"]) + 1
    client.add(30)
    client.check()
    last_id = client.send(next(iter(client.results))).headers["maroon-tx-id"]
    solo.ctl("dump", "now")

    print("a single node repairs a file from the store", flush=True)
    damage(oldest(folder), 3)
    client.check()

    print("tools execute retries", flush=True)
    solo.ctl("dump", "now")
    solo.ctl("dump", "verify", *flags)
    solo.ctl("dump", "cat", *flags, "--applications", "bank,echo")
    solo.ctl("dump", "fetch", *flags, "--applications", "bank,echo", cluster.workdir / "fetched")
    assert [path.name for path in key_files(cluster.workdir)] == [path.name for path in key_files(folder)]
    for source in (flags, ()):
        assert " ok " in solo.ctl("replay", last_id, "--epoch", start, "--applications", "bank,echo", *source).stdout

    print("a prune deletes the key files of days without a base", flush=True)
    some = next(iter(first))
    (stale := some.parent.with_name(f"{1:016x}") / some.name).parent.mkdir()
    stale.write_bytes(some.read_bytes())
    os.utime(stale, (0, 0))
    kept = set(objects()) - {stale}
    solo.ctl("dump", "prune", *flags, "--keep", 100)
    assert set(objects()) == kept

    print("a damaged object is noticed, and a restore steps back", flush=True)
    victim = min(set(objects()) - set(first), key=lambda path: path.stat().st_size)  # records, which compress well
    dumps.flip(victim)
    assert solo.ctl("dump", "verify", *flags, check=False).returncode == 1
    assert "falling back" in (output := replace_data(solo, *flags)), output
    client.check()
    replace_data(solo, "--from-node", solo.admin)
    client.check()


def small_disk(cluster):
    (store := cluster.workdir / "store").mkdir()
    flags = ("--store-url", f"dir:{store}", "--applications", "bank,echo")
    solo = Solo(cluster, free_port(), *flags, *c.flags(LIMIT), "--dump-interval-s", 0)
    Client(solo.address).add(150)
    solo.ctl("dump", "now")
    solo.ctl("dump", "fetch", *flags, fetched := cluster.workdir / "fetched")
    (disk := cluster.workdir / "disk").mkdir()

    def restore(size_bytes, options="remount,", status=1):
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"{options}size={size_bytes}", "maroon-test", disk], check=True)
        return maroonctl.output("restore", *flags, "--cluster", "main", "--yes", disk / "data", status=status)

    try:
        print("a restore refuses to download key files that cannot fit", flush=True)
        assert "the idempotency keys need" in restore(fetched.stat().st_size + (512 << 10), options="")
        assert not list(disk.glob("*-keys/*"))

        print("a restore that fails later does not download them again", flush=True)
        restore(fetched.stat().st_size + (8 << 20))
        shutil.rmtree(store / "keys")
        restore(1 << 30, status=0)
        assert [path.name for path in disk.iterdir()] == ["data"]
        assert [path.name for path in key_files(disk / "data/snapshots")] == [path.name for path in key_files(cluster.workdir)] != []
    finally:
        subprocess.run(["umount", "--lazy", disk], check=False)


def accept_loss(cluster):
    site = loss.Site(cluster, 3)
    site.ctl("set", "idempotency-bytes", "4M")
    client = Client(site.address)
    client.send = lambda key, send=client.send: send(key.replace("echo", "deposit"))  # it has only the bank
    client.add(600)
    site.save_volumes()
    site.start()
    site.restart_gateway()
    client.add(600)
    site.ctl("dump", "now")
    site.roll_back()
    site.start()
    site.wait_alarm(loss.MISSING)
    site.accept()
    site.restart_gateway()
    assert not client.retry() and site.total() == len(client.results)
    assert all(len(key_files(data / "snapshots")) >= 2 for data in site.dirs)


def lost(cluster):
    solo = Solo(cluster, free_port(), *c.flags({**LIMIT, **SHORT_JOURNAL}), "--applications", "bank,echo")
    data, client = solo.workdir / "data", Client(solo.address)
    client.add(100)
    truncate_journal(solo.admin, solo.address)
    solo.node.stop()
    victim = oldest(data / "snapshots")
    damage(victim, 1)

    print("the node serves until a retry needs the block", flush=True)
    solo.node.start()
    solo.wait_ready()
    client.add(20)
    threading.Thread(target=client.retry, daemon=True).start()
    wait_until(lambda: not solo.node.alive(), 120, "the node stops")
    solo.gateway.kill()
    solo.node.start()
    wait_until(lambda: not solo.node.alive(), 120, "the node refuses to start")
    assert solo.node.log_path.read_text().count(f"{victim}: missing or damaged") >= 2

    refusal = maroonctl.run("restore", "--from-dir", data, "--applications", "bank,echo", "--yes", solo.workdir / "restored", status=1)
    assert "--force" in refusal.stderr
    assert "their retries will get data_loss" in replace_data(solo, "--from-dir", data, "--force")
    failed = client.retry()
    assert 0 < len(failed) < 10 and all(answer.json()["code"] == "data_loss" for answer in failed.values()), failed
    deposits = sum(key.startswith("deposit") for key in client.results)
    assert int(solo.call(c.BANK, "Total", {}).json()["total"]) == deposits


def upgrade(cluster):
    cluster.start_network()
    samples.start(cluster, samples.SAMPLES / "4dc02d02/keys.tar.xz", LIMIT)
    assert not key_files(cluster.workdir / "n0.data/snapshots")
    samples.upgrade(cluster)
    client = Client(cluster.add_gateway())
    client.results = {key: body.encode("latin-1") for key, body in samples.expected(cluster).items()}
    assert cluster.total() == 850  # before a retry could deposit again
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        retries = pool.submit(client.retry)
        cluster.restart(0, 1)
        assert retries.result() == {}
    client.send("echo-refused").expect(429)
    wait_until(lambda: all(len(key_files(cluster.workdir / f"n{index}.data/snapshots")) >= 50 for index in range(3)), 120, "sealing")

    cluster.ctl("set", "memory-budget", "auto")
    client.add(50)
    cluster.restart()
    client.check()
    cluster.wait_equal()


if __name__ == "__main__":
    part = {part.__name__: part for part in (nodes, memory, backups, small_disk, accept_loss, lost, upgrade)}[sys.argv[1]]
    scenario.main(part, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=part not in (backups, lost), production=True)
