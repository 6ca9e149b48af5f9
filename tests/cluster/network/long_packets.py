"""Links that take 9,000 bytes, beside a node and a gateway whose links take 1,500: a request of 4 KiB is one packet where both ends take
it, and its answer, too. Nobody else gets a long packet."""
from lib import long_packets
from lib.cases import SharedCluster
from lib.echo import echo
from lib.process import wait_until


class LongPackets(SharedCluster):
    @classmethod
    def start(cls):
        long_packets.start(cls.cluster, short_mtu=1500)

    def tearDown(self):
        long_packets.check_short_paths(self.cluster)

    def test_request_and_response_are_one_packet_each(self):
        long_packets.one_packet(self.cluster)

    def test_all_sizes_pass_both_gateways(self):
        long_packets.echo_all_sizes(self.cluster)

    def test_gateway_with_little_memory_keeps_to_short_packets(self):
        self.cluster.network.mtus["g2"] = 9000
        self.cluster.add_gateway(keys={"memory-mb": 48})  # enough for buffers of short packets, as was always given
        echo(self.cluster, 2)
        wait_until(lambda: all(1400 < size <= 1500 for size in long_packets.path_bytes(self.cluster, 2)), 60, "g2 keeps to them")

    def test_path_narrows_silently(self):
        long_packets.lead(self.cluster, 0)
        self.cluster.network.narrow("g0", 1500)  # a switch on the way takes less from now on, and nobody says so
        echo(self.cluster, 0)
        self.cluster.network.heal_ports()


if __name__ == "__main__":
    LongPackets.main(secure=False)
