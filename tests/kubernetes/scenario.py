"""Runs partitions.py. Then it installs a cluster of three nodes, and evicts, upgrades and scales its pods under checked load.
run.sh starts it. With the argument `cluster` or `partitions`, it runs only that half."""
import contextlib
import json
import sys

import cluster
import partitions
from cluster import ADDRESS, LOGS, WORK, ZONES, get, kubectl, run, wait_until
from load import Load
from releases import (API_KEY, CHART, COMMON, NAMESPACE, SMALL, create_identities, create_secret, helm, pods, prepare_namespace, report,
                      wait_for_pods)

CERTS = WORK / "certs-main"
READER_HOST = f"maroon-reader.{NAMESPACE}.svc"
VALUES = {
    **COMMON,
    "gateways": {"resources": SMALL, "tlsSecret": "gateway-tls", "authSecret": "gateway-auth"},
    "reader": {"resources": SMALL, "enabled": True},
}


def upgrade(*settings, **options):
    return helm("upgrade", "maroon", CHART, "--reuse-values", *(f"--set={setting}" for setting in settings), **options)


def processes(*components):
    """Returns an entry for each pod, which changes when the pod is replaced or its container restarts."""
    return {(name, pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"])
            for component in components for name, pod in pods(component).items()}


def claim_uid(index):
    return get("pvc", f"data-maroon-node-{index}")["metadata"]["uid"]


def maroonctl(*words, **options):
    nodes = ",".join(pod["status"]["podIP"] + ":9100" for pod in pods("node").values() if cluster.is_ready(pod))
    return run("maroonctl", *words, "--admin", nodes, "--identity-file", CERTS / "admin.pem", **options)


def membership():
    return json.loads(maroonctl("member", "list", "--json").stdout)


def check_voters(count):
    """Checks that the first `count` pods are the members, that all vote, and that each is in its host's zone. Returns their hosts."""
    found = wait_for_pods("node", count)
    hosts = [found[f"maroon-node-{index}"]["spec"]["nodeName"] for index in range(count)]
    expected = [(index, "voter", "ok", ZONES[host]) for index, host in enumerate(hosts)]
    wait_until(f"the members are {expected}",
               lambda: [(m["index"], m["role"], m["state"], m["zone"]) for m in membership()["members"]] == expected)
    assert max(map(hosts.count, hosts)) == -(-count // len(ZONES)), f"the nodes are not spread evenly: {hosts}"
    return hosts


def install():
    create_identities("main", "maroon")
    certificate, key = cluster.make_certificate("gateway", f"IP:{ADDRESS}")
    create_secret("gateway-tls", f"--from-file=tls.crt={certificate}", f"--from-file=tls.key={key}")
    helm("install", "maroon", CHART, "--values", cluster.write("values.json", VALUES))
    check_voters(3)
    for name, pod in wait_for_pods("gateway", 2).items():
        config = kubectl("exec", name, "--", "maroon-gateway", "--check-config").stdout
        assert ZONES[pod["spec"]["nodeName"]] in config, config
    restrictions = kubectl("exec", "maroon-node-0", "--", "cat", "/proc/1/status", "/proc/mounts").stdout
    for expected in ("Uid:\t990\t", "CapBnd:\t0000000000000000", "NoNewPrivs:\t1", " / overlay ro,"):
        assert expected in restrictions, f"{expected!r} is not in:\n{restrictions}"
    node = pods("node")["maroon-node-0"]["status"]["podIP"]
    assert run("maroonctl", "member", "list", "--admin", f"{node}:9100", check=False).returncode != 0, "no identity was needed"
    maroonctl("app", "deploy", WORK / "counter/counter.wasm", "--yes")
    for pod in pods("gateway").values():
        wait_until("the gateways serve the application", lambda: run(
            "curl", "--fail", "--insecure", "--json", '{"name": "probe"}', "--oauth2-bearer", API_KEY,
            f"https://{pod['status']['podIP']}:5000/counter.v1.Counter/Add", check=False).returncode == 0)


def evict(name):
    return kubectl("create", "--raw", f"/api/v1/namespaces/{NAMESPACE}/pods/{name}/eviction", "-f", "-", check=False,
                   stdin=json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}))


def evict_leader():
    leader = membership()["leader"]
    name = f"maroon-node-{leader}"
    host = pods("node")[name]["spec"]["nodeName"]
    kubectl("cordon", host)  # keeps the replacement from starting
    wait_until("the budget allows an eviction", lambda: evict(name).returncode == 0)
    wait_until("the replacement is pending", lambda: pods("node").get(name, {}).get("status", {}).get("phase") == "Pending")
    second = evict(f"maroon-node-{(leader + 1) % 3}")
    assert second.returncode != 0 and "disruption budget" in second.stderr, f"a second eviction was not refused: {second}"
    kubectl("uncordon", host)
    check_voters(3)


def roll():
    before = processes("node", "gateway")
    # Five nodes will have to share three hosts.
    upgrade("nodes.antiAffinity=preferred", "gateways.config.request-timeout-ms=50000")
    check_voters(3)
    wait_for_pods("gateway", 2)
    assert not before & processes("node", "gateway"), "some pods were not replaced"


def scale(count):
    staying = {entry for entry in processes("node", "gateway", "reader") if entry[0] not in [f"maroon-node-{i}" for i in range(count, 7)]}
    upgrade(f"nodes.replicas={count}")
    assert [member["role"] for member in membership()["members"]] == ["voter"] * count, "Helm returned before the change was complete"
    check_voters(count)
    assert staying <= processes("node", "gateway", "reader"), "scaling restarted a pod"


def shrink_with_leader():
    wait_until("node 4 leads", lambda: maroonctl("leader", "--handover", "--to", "4", check=False).returncode == 0)
    scale(3)


def reuse_indexes():
    before = [claim_uid(index) for index in range(5)]
    scale(5)
    assert [claim_uid(index) == uid for index, uid in enumerate(before)] == [True, True, True, False, False]


def repair_interrupted_shrink():
    """Leaves the cluster as an upgrade does that is interrupted after its first Job, and then keeps the old size."""
    maroonctl("member", "remove", "3", "4")
    wait_until("the removed nodes refuse to restart", lambda: all(
        pods("node")[f"maroon-node-{index}"]["status"]["containerStatuses"][0]["restartCount"] >= 2 for index in (3, 4)))
    upgrade()
    check_voters(5)


def refuse_other_founding_values():
    for setting in ("nodes.founders=5", "cluster.name=other"):
        done = upgrade(setting, check=False)
        assert done.returncode != 0 and "cannot change" in done.stderr, done


def query_reader(load):
    wait_for_pods("reader", 1)
    address = get("service", "maroon-reader")["spec"]["clusterIP"]
    query = {"sql": "select value from counter_number where name like 'client-%' order by name", "allowStale": False, "waitMs": 60000}
    response = run("curl", "--silent", "--show-error", "--fail-with-body", "--cacert", CERTS / "admin.pem", "--cert", CERTS / "admin.pem",
                   "--resolve", f"{READER_HOST}:5100:{address}", "--json", json.dumps(query), f"https://{READER_HOST}:5100/v1/sql").stdout
    assert [int(value) for value, in json.loads(response)["rows"]] == load.counts, f"{response} differs from {load.counts}"


@contextlib.contextmanager
def step(name, load, gateways_restart=False):
    load.slowest_s, load.gateways_restart = 0, gateways_restart
    calls, retries = sum(load.counts), len(load.retries)
    yield
    counts = list(load.counts)
    wait_until("every client makes a call", lambda: load.has_passed(counts))
    report(f"{name}: {sum(load.counts) - calls} calls, {len(load.retries) - retries} retried, slowest {load.slowest_s:.2f} s")


def operate_cluster():
    install()
    report("installed")
    load = Load(get("service", "maroon-gateway")["spec"]["clusterIP"], 5000, WORK / "gateway.crt", API_KEY)
    with step("evicted the leader", load):
        evict_leader()
    with step("rolling upgrade", load, gateways_restart=True):
        roll()
    with step("3 to 5 nodes", load):
        scale(5)
    with step("5 to 3 nodes", load):
        shrink_with_leader()
    with step("3 to 5 nodes on reused indexes", load):
        reuse_indexes()
    with step("repaired an interrupted change", load):
        repair_interrupted_shrink()
    load.stop()
    query_reader(load)
    refuse_other_founding_values()
    report(f"the reader has all {sum(load.counts)} calls")


def main():
    halves = {"partitions": partitions.main, "cluster": operate_cluster}
    chosen = [halves[name] for name in sys.argv[1:] or halves]
    cluster.start()
    prepare_namespace()
    report("Kubernetes is ready")
    for half in chosen:
        half()
    report("passed")


if __name__ == "__main__":
    try:
        main()
    except Exception:
        print(kubectl("get", "pods,pvc,jobs", "-o", "wide", "--request-timeout=30s", check=False).stdout, flush=True)
        (LOGS / "events.log").write_text(kubectl("events", "--request-timeout=30s", check=False).stdout)
        raise
