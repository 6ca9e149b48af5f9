"""`maroonctl member` and `maroonctl leader` under checked load: refusals, interrupted and repeated commands, removal of the leader,
and the other commands on a cluster whose indexes have gaps."""
import json
import signal
import subprocess

from lib import cluster as c
from lib import maroonctl, members, scenario
from lib.process import wait_until

PATIENT = ("--wait-s", 180)


def command(admin, *words):
    return [str(word) for word in (c.absolute(c.CTL), *words, *(("--admin", admin) if admin else ()))]


def ctl(admin, *words, status=0):
    return maroonctl.output(*words, admin=admin, status=status)


def follower(cluster):
    """The admin address of a voter that is not the leader."""
    now = members.view(cluster)
    return cluster.admin(next(m["index"] for m in now["members"] if m["role"] == "voter" and m["index"] != now["leader"]))


def hand_over(cluster, node):
    ctl(follower(cluster), "leader", "--handover", "--to", node, *PATIENT)
    assert members.view(cluster)["leader"] == node


def assert_members(cluster, voters, non_voters=(), quorum=None):
    """A command must not return before its last record is committed, so this does not wait."""
    now = members.view(cluster)
    roles = {member["index"]: member["role"] for member in now["members"]}
    assert roles == {**dict.fromkeys(voters, "voter"), **dict.fromkeys(non_voters, "non-voter")}, now
    assert now["quorum"] == (quorum or len(voters) // 2 + 1) and now["committedGeneration"] == now["generation"], now


def check_refusals(cluster):
    admin = follower(cluster)
    assert "not a node index" in ctl(admin, "member", "add", 7, status=2)
    assert "--with" in ctl(admin, "member", "replace", 1, status=2)
    assert "node 3 is not a member" in ctl(admin, "member", "promote", 3, status=1)
    assert "no voter would remain" in ctl(admin, "member", "remove", 0, 1, 2, status=1)
    assert "already a voter" in ctl(admin, "member", "replace", 1, "--with", 2, status=1)
    assert "--quorum must be 2 to 3" in ctl(admin, "member", "promote", 0, "--quorum", 1, status=1)
    refusal = ctl(admin, "member", "remove", 2, status=1)  # two voters, in memory mode
    assert "--force" in refusal and "not finished" not in refusal, refusal
    assert "no node responds" in ctl(f"{cluster.node_addresses[0]}:1", "member", "add", 3, status=1)
    assert members.view(cluster)["generation"] == "0"
    assert "MEMBER" not in cluster.ctl("status"), "the table of a cluster that never changed keeps its columns"


def check_growth(cluster):
    admin = f"{cluster.node_addresses[0]}:1,{follower(cluster)}"
    assert "adding nodes 3, 4" in ctl(admin, "member", "add", 3, 4, *PATIENT)
    assert_members(cluster, [0, 1, 2], [3, 4])
    assert "nothing to do" in ctl(admin, "member", "add", 4, 3, *PATIENT)

    late = ctl(admin, "member", "promote", 3, 4, "--wait-s", 2, status=1)
    assert "not finished after 2 s" in late and "ode 3" in late.split("not finished")[1], late
    members.joiner(cluster, 3, c.CALM).start()
    promote = command(admin, "member", "promote", 3, 4)
    with subprocess.Popen(promote, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as waiting:
        try:
            assert any("waiting for node 4 to start" in line for line in waiting.stderr)
        finally:
            waiting.send_signal(signal.SIGINT)
    assert_members(cluster, [0, 1, 2], [3, 4])

    members.joiner(cluster, 4, c.CALM).start()
    assert "promoting nodes 3, 4" in ctl(admin, "member", "promote", 3, 4, "--quorum", 4, *PATIENT)
    assert_members(cluster, range(5), quorum=4)
    assert "nothing to do" in ctl(admin, "member", "promote", 3, 4, *PATIENT)
    assert "add --quorum" in ctl(admin, "member", "demote", 3, 4, status=1)
    assert "even a restart stops them permanently" in ctl(admin, "member", "promote", 0, "--quorum", 5, "--force", *PATIENT)
    assert "warning" not in ctl(admin, "member", "promote", 0, "--quorum", 3, *PATIENT)
    assert_members(cluster, range(5))


def check_removing_the_leader(cluster):
    hand_over(cluster, 0)
    said = ctl(cluster.admin(0), "member", "remove", 0, 3, *PATIENT)  # the only given address goes away
    assert "demoting nodes 0, 3" in said and "removing nodes 0, 3" in said, said
    assert_members(cluster, [1, 2, 4])
    wait_until(lambda: members.running(cluster) == [1, 2, 4], 120, "the removed nodes exit")
    again = ctl(None, "member", "remove", 0, 3, "--etcd-endpoints", cluster.etcd.endpoints, "--cluster", "test", "--json", *PATIENT)
    assert [member["index"] for member in json.loads(again)["members"]] == [1, 2, 4], again


def check_replacement(cluster):
    hand_over(cluster, 1)
    admin = cluster.admin(2)
    replace = command(admin, "member", "replace", 1, "--with", 3)
    with subprocess.Popen(replace, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as first:
        try:
            assert any("promoting node 3 and demoting node 1" in line for line in first.stdout)
        finally:
            first.kill()
    assert_members(cluster, [1, 2, 4], [3])
    assert "not a voter" in ctl(admin, "leader", "--handover", "--to", 3, status=1)
    generation = int(members.view(cluster)["generation"])
    members.joiner(cluster, 3, {**c.CALM, "zone": "b"}).start()
    assert "adding" not in ctl(admin, "member", "replace", 1, "--with", 3, "--force", *PATIENT)
    assert_members(cluster, [2, 3, 4])
    assert int(members.view(cluster)["generation"]) == generation + 3, "a joint record, its final record, and the removal"
    assert "nothing to do: node 1 is not a member" in ctl(admin, "member", "replace", 1, "--with", 3, *PATIENT)


def check_other_commands(cluster):
    hand_over(cluster, 4)
    admin = cluster.admin(3)
    rows = [line.split()[:4] for line in ctl(admin, "member", "list").splitlines()[1:4]]
    assert [[row[0], row[1], row[3]] for row in rows] == [["2", "voter", "-"], ["3", "voter", "b"], ["4", "voter", "-"]], rows
    for words in (["status"], ["top", "--count", 1]):
        lines = ctl(admin, *words).splitlines()
        assert lines[0].split()[-2:] == ["MEMBER", "ZONE"] and lines[1].split()[-2:] == ["voter", "b"], lines
        assert [line.split()[0] for line in lines[1:4]] == ["3", "2", "4"], lines
    outdated = ",".join(cluster.admin(index) for index in (0, 2))
    assert "results-kept is 8192 now" in ctl(outdated, "set", "results-kept", 8192)
    assert ctl(outdated, "term-base").count("term_base") == 3

    assert "no voter is in zone c" in ctl(admin, "leader", "--prefer-zone", "c", *PATIENT)
    assert "warning" not in ctl(admin, "leader", "--prefer-zone", "b", *PATIENT)
    assert "preferred zone: b" in ctl(admin, "member", "list")
    ctl(admin, "leader", "--any-zone", *PATIENT)
    assert members.view(cluster)["preferredZone"] == ""
    assert "lowercase" in ctl(admin, "leader", "--prefer-zone", 'B"', status=2)


def run(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
    check_refusals(cluster)
    load = cluster.start_load(seconds=3600, timeout=3600, connections=1)
    check_growth(cluster)
    check_removing_the_leader(cluster)
    check_replacement(cluster)
    load.end()
    check_other_commands(cluster)
    cluster.wait_equal(indexes=[2, 3, 4])


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
