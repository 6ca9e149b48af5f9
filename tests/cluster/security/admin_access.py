"""A cluster whose nodes have a token: a follower that lost all fetches what it lacks with it, others get neither data nor changes,
and maroonctl takes its flags anywhere."""
from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.process import wait_until

TOKEN = "a-token-of-this-scenario"


def ctl(*words, status=0, environment=None):
    proxies = {"http_proxy": "http://127.0.0.1:9", "all_proxy": "http://127.0.0.1:9"}
    return maroonctl.output(*words, status=status, env={**proxies, **(environment or {})})


def check_maroonctl(cluster, token):
    admins = ",".join(cluster.admin(index) for index in range(3))
    one = cluster.admin(0)
    for words in (["--admin", one, "dump", "now"], ["dump", "--admin", one, "now"], ["dump", "now", f"--admin={one}"]):
        assert "token" in ctl(*words, status=1), words
        assert "no store is configured" in ctl(*words, "--admin-token-file", token, status=1), words
    assert "follower" in ctl("--admin", admins, "status") and "admin port accepts" not in ctl("status", "--admin", admins)
    assert "EPOCHS/S" in ctl("--count", 1, "--admin", admins, "top")
    assert "unknown flag: --hand-over" in ctl("leader", "--hand-over", status=2)
    for words, why in ((["--epoch", "newest"], "--epoch: this value is not allowed: newest"), (["--epoch=7x"], "not allowed: 7x"),
                       (["--keep", 1 << 64], "--keep: this value is not allowed"), (["--epoch"], "--epoch: missing value")):
        assert why in ctl("dump", "cat", *words, status=2), words
    assert "token" in ctl("leader", "--handover", "--admin", admins, status=1)
    before = cluster.leader()
    moved = ctl("--handover", "leader", environment={"MAROON_ADMIN": admins, "MAROON_ADMIN_TOKEN_FILE": str(token)})
    assert f"leadership moved from node {before} " in moved, moved


def admin_access(cluster):
    token = cluster.workdir / "token"
    token.write_text(TOKEN + "\n")
    cluster.start(nodes=3, gateways=1, node_keys={**c.CALM, "admin-token-file": token, "admin-token-for": "data", "log-epochs": 64})
    cluster.load(count=2000, connections=4)
    for path in ("/v1/snapshot", "/v1/stretch?after=0", "/v1/archive?prefix=dumps/"):
        assert http.request(cluster.admin(0), path).status == 401, path
    assert http.request(cluster.admin(0), "/v1/snapshot", headers={"authorization": f"Bearer {TOKEN}"}).status == 200
    check_maroonctl(cluster, token)

    lost = next(index for index in range(3) if index != cluster.leader())
    cluster.nodes[lost].kill()  # in memory mode it has lost all
    cluster.load(count=2000, connections=4)
    cluster.nodes[lost].start()
    wait_until(lambda: cluster.status(lost)["role"] == "follower", 120, "it has fetched what it lacks", alive=[cluster.nodes[lost]])
    fetches = cluster.status(lost)["bootstrap"]["fetches"]
    assert any(fetch and not fetch.get("error") for fetch in fetches.values()), fetches


if __name__ == "__main__":
    scenario.main(admin_access, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
