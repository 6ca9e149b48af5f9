"""One node and one gateway that run apps/payout, with its worker and its provider."""
import shutil
import signal

from . import local, payout
from .process import wait_until
from .solo import Solo

KINDS = ("once", "keyed", "read")
ALARM = "actions wait for a worker"


def edit(path, old, new):
    assert old in path.read_text(), old
    path.write_text(path.read_text().replace(old, new))


class Site(payout.Client):
    def __init__(self, cluster, *node_flags):
        self.cluster, self.folder, self.outside = cluster, payout.create(cluster.workdir), cluster.workdir / "outside.conf"
        self.address, self.store = payout.free_address(), f"dir:{cluster.workdir}/store"
        (cluster.workdir / "store").mkdir()
        self.outside.write_text(payout.sections(f"http://{self.address}"))
        self.solo = Solo(cluster, local.free_port(), "--store-url", self.store, *node_flags, gateway_flags=("--outside-file", self.outside))
        super().__init__(self.solo.address, self.solo.admin, payout.Provider())
        self.solo.deploy(self.folder)
        self.worker = None

    def start_worker(self, folder=None, **settings):
        self.worker = payout.start_worker(self.cluster, folder or self.folder, self.address, self.provider, **settings)

    def replace_worker(self, folder=None, **settings):
        """Returns the old worker, which may still be draining."""
        old = self.worker
        old.signal(signal.SIGTERM)
        wait_until(lambda: not payout.is_listening(self.address), 60, "the worker stops listening")
        self.start_worker(folder, **settings)
        return old

    def reconfigure(self, old, new):
        """Edits the outside-file, and waits until the gateway has read it."""
        def readings():
            return self.solo.gateway.log_path.read_text().count(" outside_services ")
        before, edited = readings(), shutil.copy(self.outside, self.outside.with_suffix(".new"))
        edit(edited, old, new)
        edited.rename(self.outside)
        wait_until(lambda: readings() > before, 60, "the gateway reads its file")

    def begin_each(self, title, *script, kinds=KINDS):
        for kind in kinds:
            self.begin(f"{kind} {title}", kind, *script)
        return [f"{kind} {title}" for kind in kinds]

    def wait_requested(self, names):
        wait_until(lambda: all(self.provider.requests[name] for name in names), 60, "the provider has the requests")

    def wait_turned_away(self, names, reason):
        for name in names:
            wait_until(lambda call=self.ids[name]: reason in self.solo.ctl("task", "show", call).stdout, 60, f"{name}: {reason}")
            assert not self.provider.requests[name] and not self.result(name), name

    def expect(self, names, cells):
        outcomes = self.outcomes(names)
        found = {name: (outcomes[name], len(self.provider.requests[name]), self.provider.ledger[name]) for name in names}
        assert found == dict(zip(names, cells)), {name: (found[name], cell) for name, cell in zip(names, cells) if found[name] != cell}

    def has_alarm(self):
        return any(ALARM in alarm for alarm in self.solo.alarms())
