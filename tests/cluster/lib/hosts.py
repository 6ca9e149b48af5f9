"""Host names for scenarios that run in their own mount namespace."""
from .network import run


class Names:
    """What this test's programs take for DNS: an /etc/hosts that nobody else sees."""

    def __init__(self, workdir):
        self.etcd, self.store = "10.77.0.20", "10.77.0.80"
        self.path = workdir / "hosts"
        self.path.touch()
        (workdir / "nsswitch.conf").write_text("hosts: files\n")
        for name in ("hosts", "nsswitch.conf"):
            run("mount", "--bind", workdir / name, f"/etc/{name}")

    def set(self, addresses):
        """In place, as the file is mounted."""
        nodes = "".join(f"{address} n{index}\n" for index, address in addresses.items())
        self.path.write_text(f"127.0.0.1 localhost\n{self.etcd} etcd\n{self.store} dumps.s3.test\n{nodes}")
