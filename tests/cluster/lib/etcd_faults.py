"""Replaces a cluster's etcd with an older snapshot or an empty one."""
import os
import shutil
import subprocess

from .etcd import CLIENT_PORT, PEER_PORT, Etcd


def etcdctl(cluster, *words, check=True):
    endpoint = f"http://{cluster.etcd.addresses[0]}:{CLIENT_PORT}"
    done = subprocess.run(["etcdctl", "--endpoints", endpoint, *[str(word) for word in words]], capture_output=True, text=True,
                          timeout=60, env={**os.environ, "ETCDCTL_API": "3"})
    assert not check or done.returncode == 0, f"etcdctl {words[0]}: {done.stderr}"
    return done


def restore(cluster, snapshot):
    """The documented way: docs/how-to/runbooks.md."""
    member = cluster.etcd.members[0]
    member.kill()
    data = cluster.workdir / "e0.data"
    shutil.rmtree(data)
    subprocess.run(["etcdctl", "snapshot", "restore", str(snapshot), "--data-dir", str(data), "--name", "e0",
                    "--initial-cluster", f"e0=http://{cluster.etcd.addresses[0]}:{PEER_PORT}",
                    "--initial-cluster-token", cluster.network.base,
                    "--initial-advertise-peer-urls", f"http://{cluster.etcd.addresses[0]}:{PEER_PORT}"],
                   check=True, capture_output=True, env={**os.environ, "ETCDCTL_API": "3"})
    member.start()
    cluster.etcd.wait_healthy()


def refused(cluster, index, endpoints):
    node = cluster.nodes[index]
    old = list(node.command)
    node.command = [f"--etcd-endpoints={endpoints}" if str(word).startswith("--etcd-endpoints=") else word for word in old]
    assert node.command != old
    assert node.stop() == 0, f"{node.name} ends"
    node.start()
    assert node.popen.wait(60) == 1, node.tail()
    said = node.tail(3)
    assert "error cluster_forgotten" in said and "runs_at=10." in said and "etcd came back empty" in said, said
    node.command = old


def empty_etcd(cluster):
    fresh = Etcd(cluster.network, cluster.workdir, 1, first_number=30, prefix="f")
    cluster.others += fresh.members
    fresh.start()
    return fresh
