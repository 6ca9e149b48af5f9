"""The admin API for membership changes: what it shows, each refusal with its reason, concurrent requests, and moving the leader."""
import concurrent.futures
import json

from lib import cluster as c
from lib import http, members, scenario
from lib.process import wait_until

FOUNDERS = [0, 1, 2]
ALL = [0, 1, 2, 3, 4]


def post(cluster, index, path, body):
    return http.request(cluster.admin(index), path, "POST", body if isinstance(body, str) else json.dumps(body), timeout=60)


def expect_refusal(send, reason, nodes=None):
    """Repeats a request while a busy machine gives it another passing reason."""
    def refusal():
        answer = send()
        assert answer.status == 409, answer
        found = answer.json()
        assert found["reason"] == reason or found["reason"] in members.TRANSIENT, found
        return found if found["reason"] == reason else None
    found = wait_until(refusal, 60, f"the request is refused as {reason}")
    assert found["message"] and (nodes is None or found["nodes"] == nodes), found
    return found


def states(cluster):
    return {member["index"]: member["state"] for member in members.view(cluster)["members"]}


def check_view(cluster):
    wait_until(lambda: set(states(cluster).values()) == {"ok"}, 60, "all members are ok")
    view = members.view(cluster)
    assert (view["generation"], view["committedGeneration"], view["joint"], view["quorum"]) == ("0", "0", False, 2), view
    for index, member in enumerate(view["members"]):
        assert (member["index"], member["role"], member["zone"]) == (index, "voter", "abc"[index]), member
        assert (member["address"], member["admin"]) == (f"{cluster.node_addresses[index]}:{c.PORT}", cluster.admin(index)), member
    follower = (view["leader"] + 1) % 3
    seen = cluster.status(follower)["membership"]
    assert seen["self"] == follower and [member["lagUs"] for member in seen["members"]] == [None] * 3, seen


def check_bad_requests(cluster):
    leader = members.view(cluster)["leader"]
    good = {"generation": "0", "members": ALL, "voters": FOUNDERS, "quorum": 2}
    wrong = [{"members": [0, 7]}, {"members": [0, 0]}, {"members": [-1]}, {"voters": "0"}, {"generation": "x"}, {"quorum": 258},
             {"force": "yes"}, {"froce": True}]
    for body in ["", "[]", "{", json.dumps(good) + " " * 2000, {"members": ALL}] + [{**good, **change} for change in wrong]:
        assert post(cluster, leader, "/v1/members", body).status == 400, body
    for body in ("", {"zone": 1}, {"zone": "a b"}, {"zone": "a" * 32}):
        assert post(cluster, leader, "/v1/leader-zone", body).status == 400, body
    assert post(cluster, leader, "/v1/handover?to=7", "").status == 400
    assert expect_refusal(lambda: post(cluster, (leader + 1) % 3, "/v1/members", good), "not_leader")["leader"] == leader
    expect_refusal(lambda: members.request(cluster, ALL, FOUNDERS, generation="5"), "conflict")
    expect_refusal(lambda: members.request(cluster, FOUNDERS, FOUNDERS), "invalid")
    expect_refusal(lambda: members.request(cluster, ALL, ALL), "invalid")
    expect_refusal(lambda: members.request(cluster, FOUNDERS, FOUNDERS, quorum=1, force=True), "invalid")
    assert members.view(cluster)["generation"] == "0"


def check_concurrent_requests(cluster):
    leader = members.view(cluster)["leader"]
    bodies = [{"generation": "0", "members": FOUNDERS + [index], "voters": FOUNDERS, "quorum": 2} for index in (3, 4, 5, 6)]
    with concurrent.futures.ThreadPoolExecutor(len(bodies)) as pool:
        answers = list(pool.map(lambda body: post(cluster, leader, "/v1/members", body), bodies))
    assert sorted(answer.status for answer in answers) == [202, 409, 409, 409], answers
    assert all(answer.json()["reason"] in ("busy", "conflict") for answer in answers if answer.status == 409), answers
    winner, answer = next(pair for pair in zip(bodies, answers) if pair[1].status == 202)
    assert answer.json() == {"generation": "1"}, answer
    wait_until(lambda: members.view(cluster)["committedGeneration"] == "1", 60, "the change is committed")
    assert list(members.roles(cluster)) == winner["members"]


def check_guards(cluster):
    members.change(cluster, ALL, FOUNDERS)
    assert states(cluster)[3] == "not-started"
    expect_refusal(lambda: members.request(cluster, ALL, ALL), "unrecovered", [3])
    for index in (3, 4):
        members.joiner(cluster, index, {**c.CALM, "zone": "a"}).start()
    for index in (3, 4):
        cluster.wait_node_ready(index)
    assert (cluster.metric(3, "maroon_is_voter"), cluster.metric(3, "maroon_members"), cluster.metric(3, "maroon_voters")) == (0, 5, 3)
    assert "losing zone a (nodes 0,3,4)" in expect_refusal(lambda: members.request(cluster, ALL, ALL), "zones", [0, 3, 4])["message"]
    expect_refusal(lambda: members.request(cluster, ALL, [0, 3]), "two_voters")
    expect_refusal(lambda: members.request(cluster, ALL, [0, 3, 4], quorum=3), "quorum_of_all")
    expect_refusal(lambda: post(cluster, members.view(cluster)["leader"], "/v1/handover?to=3", ""), "invalid", [3])
    members.change(cluster, ALL, ALL, force=True)
    wait_until(lambda: any(alarm.startswith("one zone holds too many voters") and alarm.endswith("0,3,4")
                           for alarm in cluster.status(1)["alarms"]), 60, "the placement raises an alarm")
    cluster.nodes[4].kill()
    wait_until(lambda: states(cluster)[4] == "silent", 60, "the stopped node is silent")
    expect_refusal(lambda: members.request(cluster, ALL, [4]), "silent", [4])
    expect_refusal(lambda: post(cluster, members.view(cluster)["leader"], "/v1/handover?to=4", ""), "silent", [4])
    members.change(cluster, ALL, FOUNDERS)
    members.change(cluster, FOUNDERS, FOUNDERS)
    wait_until(lambda: not cluster.status(1)["alarms"], 60, "the alarm is cleared")


def check_moving_the_leader(cluster):
    def hand_over(to):
        leader = members.view(cluster)["leader"]
        if leader != to:
            post(cluster, leader, f"/v1/handover?to={to}", "")
        return leader == to
    for to in (2, 1):
        wait_until(lambda: hand_over(to), 60, f"node {to} leads", interval=0.5)
    assert post(cluster, 2, "/v1/leader-zone", {"zone": "a"}).status == 200
    wait_until(lambda: members.view(cluster)["leader"] == 0, 120, "the preferred zone leads")
    assert members.view(cluster)["preferredZone"] == "a"
    assert post(cluster, 1, "/v1/leader-zone", {"zone": ""}).status == 200
    wait_until(lambda: members.view(cluster)["preferredZone"] == "", 60, "the preference is cleared")


def run(cluster):
    cluster.start(nodes=0, gateways=0, etcd=1)
    cluster.node_addresses = [cluster.network.add_host(f"n{index}", 10 + index) for index in FOUNDERS]
    cluster.nodes = [cluster._node(index, {**c.CALM, "zone": "abc"[index], "memory-budget": "128M"}).start() for index in FOUNDERS]
    for index in FOUNDERS:
        cluster.wait_node_ready(index)
    wait_until(lambda: cluster.status(cluster.leader())["level"] == c.LEVEL, 60, "the cluster is at the newest level")
    for check in (check_view, check_bad_requests, check_concurrent_requests, check_guards, check_moving_the_leader):
        check(cluster)
        print(check.__name__, flush=True)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE,))
