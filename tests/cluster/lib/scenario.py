"""What every scenario shares: skip when it can't run here, one line at the end."""
import os
import sys
import time

from . import cluster, network

SKIP = 77
# What is asked here is this machine's: curl and etcdctl must not ask a company's proxy for it.
os.environ["no_proxy"] = os.environ["NO_PROXY"] = ",".join(
    filter(None, (os.environ.get("no_proxy"), os.environ.get("NO_PROXY"), "localhost,127.0.0.1,10.0.0.0/8")))


def skip(reason):
    print(f"skipped: {reason}")
    sys.exit(SKIP)


def need_root():
    if os.geteuid() != 0:
        skip("needs root (network namespaces)")


def need_programs(*paths):
    missing = [str(path) for path in paths if not os.access(cluster.absolute(path), os.X_OK)]
    if missing:  # not a reason to skip: a build that lacks a program would pass everything
        sys.exit(f"not built: {', '.join(missing)}; run `make build-test`")


def main(scenario, programs=(cluster.NODE, cluster.GATEWAY), root=True, **settings):
    """Runs scenario(cluster) with a new Cluster, and checks that nothing of it is left. root=False: it works for other users, too, and
    needs no network but the loopback. `settings` go to Cluster."""
    if root:
        need_root()
    else:
        network.enter_own()
    need_programs(*programs)
    for name in network.leftovers() if root else ():
        print(f"removing a leftover of a dead test: {name}", flush=True)
        network.remove_namespace(name)
    began = time.monotonic()
    with cluster.Cluster(**settings) as running:
        scenario(running)
        workdir = running.workdir
    assert os.environ.get("MRN_KEEP") or not workdir.exists(), f"{workdir} is left"
    mine = [path.name for path in network.NETNS.glob(f"{network.PREFIX}-{os.getpid()}-*")]
    assert not mine, f"namespaces left: {mine}"
    print(f"ok, {time.monotonic() - began:.1f} s")


def application(scenario, programs=(), root=True, secure=True):
    """Like main, with production settings: disk, `udp` and identities. `programs` are needed beside the node, gateway and maroonctl."""
    main(scenario, (cluster.NODE, cluster.GATEWAY, cluster.CTL, *programs), root, secure=secure, production=True)
