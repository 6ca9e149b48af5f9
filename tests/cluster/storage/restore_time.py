"""`restore --to-time` takes a secured cluster back to before a mistake. The cluster keeps its name, its certificates and its store."""
import json
import os
import shutil
import subprocess
import time

from lib import cluster as c
from lib import dumps, http, maroonctl, scenario
from lib.process import wait_until


def utc(time_s):
    return time.strftime("%F %T", time.gmtime(time_s))


class Site:
    def __init__(self, cluster):
        self.cluster, self.store, key = cluster, cluster.workdir / "store", cluster.workdir / "dump-key"
        self.store.mkdir()
        key.write_text(os.urandom(32).hex())
        keys = {"store-url": f"dir:{self.store}", "dump-key-file": key}
        cluster.start(etcd=1, node_keys={**c.CALM, **keys, "dump-interval-s": 0, "segment-bytes": "1M"})
        self.directories = [cluster.workdir / f"n{index}.data" for index in range(3)]
        self.store_flags = c.flags(keys)
        self.words = ["restore", *self.store_flags, "--etcd-endpoints", cluster.etcd.endpoints, "--cluster", "test", "--replace",
                      "--segment-bytes", "1M", *self.directories]

    def deposit(self, amount, account=1):
        return http.call_until(http.has_result, self.cluster.gateway_addresses[0], c.BANK, "Deposit",
                               {"account": account, "amount": amount}, {"idempotency-key": os.urandom(8).hex()}).expect(200)

    def time_s(self):
        self.cluster.wait_equal()
        return int(self.cluster.status(0)["logicalTimeUs"]) / 1e6

    def next_second(self):
        """Returns a time that lies between all earlier calls and all later ones."""
        moment = int(self.time_s()) + 1
        wait_until(lambda: self.deposit(1, account=2) and self.time_s() > moment, 60, "logical time advances", interval=0.2)
        return moment

    def destroy(self):
        for node, directory in zip(self.cluster.nodes, self.directories):
            node.stop()
            shutil.rmtree(directory)
        wait_until(lambda: not self.etcd_key("leader"), 60, "the leader's lease has ended")

    def etcd_key(self, name):
        return self.cluster.etcd.get(self.cluster.etcd.addresses[0], f"/maroon/test/{name}").get("kvs")

    def start(self):
        for node in self.cluster.nodes:
            node.start()
        for index in range(3):
            self.cluster.wait_executed(index)

    def restore_in_terminal(self, moment, answer):
        """Returns the exit status, and what the command showed before its question."""
        genesis = self.etcd_key("genesis")
        master, slave = os.openpty()
        process = subprocess.Popen([c.absolute(c.CTL), *self.words, "--to-time", utc(moment)], stdin=slave, stdout=subprocess.PIPE)
        shown = b""
        while b"Create the new cluster? [y/N]" not in shown:
            piece = os.read(process.stdout.fileno(), 4096)
            assert piece, shown
            shown += piece
        assert not any(path.exists() for path in self.directories) and self.etcd_key("genesis") == genesis
        os.write(master, answer)
        process.communicate()
        os.close(master)
        os.close(slave)
        return process.returncode, shown.decode()


def check_refusals(site, start_s, moment):
    def refusal(*flags, status=1):
        return maroonctl.output(*site.words, *flags, status=status)

    assert "the oldest dump is of" in refusal("--to-time", utc(start_s - 3600))
    assert "is not a time" in refusal("--to-time", "yesterday", status=2)
    assert "not a valid date" in refusal("--to-time", "2024-02-30 12:00", status=2)
    early = start_s - 3600
    for text in (utc(early) + " UTC", utc(early).replace(" ", "T") + ".250000Z", utc(early + 3600) + "+01:00", f"{int(early)}000000"):
        assert "the oldest dump is of" in refusal("--to-time", text)
    assert "in the future" in refusal("--to-time", utc(moment + 86400), status=2)
    assert "either --to-time or --to-epoch" in refusal("--to-time", utc(moment), "--to-epoch", 1, status=2)
    base, middle, newest = dumps.listed(dumps.files_in(site.store))
    (site.store / middle.path).rename(site.store / "hidden")
    assert f"the store lacks the epochs between {base.seq} (" in refusal("--to-time", utc(moment))
    (site.store / "hidden").rename(site.store / middle.path)
    assert not any(path.exists() for path in site.directories)
    return newest.seq


def restore_time(cluster):
    site = Site(cluster)
    site.deposit(10)
    start_s = site.time_s()
    cluster.ctl("dump", "now")
    site.deposit(20)
    moment = site.next_second()
    site.deposit(1000)
    cluster.ctl("dump", "now")
    site.deposit(2000)
    cluster.ctl("dump", "now")
    site.deposit(4000)
    undumped = site.next_second()
    site.destroy()
    dumped = check_refusals(site, start_s, moment)

    status, shown = site.restore_in_terminal(moment, b"n\n")
    assert status == 1 and not list(cluster.workdir.glob("n?.data*")), list(cluster.workdir.iterdir())
    assert "the restored state is that of" in shown and f" to {dumped} of the store" in shown and "lost: " in shown, shown
    assert site.restore_in_terminal(moment, b"y\n")[0] == 0
    site.start()
    assert site.deposit(1).json() == {"balance": "31"}, "the running gateway follows"
    cluster.ctl("dump", "now")
    assert "last backup: " in cluster.ctl("status")

    site.destroy()
    refusal = maroonctl.output(*site.words, "--to-time", utc(undumped), status=1)
    assert " of its successor " in refusal, refusal
    made = maroonctl.run(*site.words, "--to-time", utc(moment), "--json")
    assert "warning" not in made.stderr and json.loads(made.stdout)["leftOut"]["last"] == str(dumped), made
    site.start()
    assert site.deposit(2).json() == {"balance": "32"}, "the same time gives the same state again"
    cluster.ctl("dump", "now")
    assert len({dump.cluster for dump in dumps.listed(dumps.files_in(site.store))}) == 3

    site.destroy()
    for dump in json.loads(maroonctl.run("dump", "list", *site.store_flags, "--json").stdout)[:3]:
        made = maroonctl.run(*site.words, "--to-time", dump["time"])
        assert f"epoch {dump['seq']})" in made.stdout, (dump, made)
        for directory in site.directories:
            shutil.rmtree(directory)


if __name__ == "__main__":
    scenario.application(restore_time)
