"""Settings that gateways rely on are changed under load. Gateways go on with the new values, without a restart."""
from lib import cluster as c
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.settings import MIB, change, echo, follows, under_load


class Settings(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)

    def test_longer_transactions(self):
        with under_load(self.cluster):
            assert not echo(self.cluster, 3 * MIB)
            change(self.cluster, "max-transaction-bytes", 4 * MIB)
            wait_until(lambda: echo(self.cluster, 3 * MIB), 60, "the gateway takes longer transactions")

    def test_more_results_kept(self):
        with under_load(self.cluster):
            change(self.cluster, "results-kept", 8192)
            follows(self.cluster, "what=results-kept ours=4096 cluster=8192")

    def test_fewer_results_kept_than_are_under_way(self):
        with under_load(self.cluster):
            change(self.cluster, "results-kept", 32)
            follows(self.cluster, "what=results-kept ours=4096 cluster=32")


if __name__ == "__main__":
    Settings.main(programs=(c.LOAD,))
