"""A drill (lib/drills.py) as a test, on a cluster of its own: drill.py NAME [its flags]"""
import sys

from lib import drill, scenario, stack


def main(cluster):
    cluster.start(nodes=3, gateways=2)
    assert drill.main(sys.argv[1:], stack.Started(cluster)) == 0


if __name__ == "__main__":
    scenario.main(main)
