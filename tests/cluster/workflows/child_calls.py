"""A call with 1,000 children survives kill -9 of its node before and during the join, and each child does its work once. `task show`
links parents and children, and cancellation travels both ways. `app test` runs child calls too."""
from lib import cluster as c
from lib import apps, failures, http, maroonctl, scenario
from lib.courier import Site

BROOD = "brood.v1.Brood"
WORKED = 1  # the counter


def call(site, method, message):
    return http.call(site.address, BROOD, method, message).expect(200).json()


def show(site, call_id):
    return site.wait(lambda: http.request(site.admin, f"/v1/tasks/show?id={call_id}").json(), f"call {call_id} is shown")


def wait_open(site, parent, count):
    site.wait(lambda: int(show(site, parent).get("openChildren", -1)) == count, f"{count} children are open")


def crash(site):
    site.node.kill()
    site.node.start()
    c.wait_executed(site.node, site.admin, [site.admin], 120)
    site.wait_ready()


def operate(site):
    parent = site.begin("FanOut", {"count": 3})
    wait_open(site, parent, 3)
    children = [child["id"] for child in show(site, parent)["children"]]
    text = site.ctl("task", "show", parent)
    assert all(f"{child} {BROOD}/Work, waiting" in text for child in children) and "waits for   child call" in text, text
    text = site.ctl("task", "show", children[0])
    assert f"parent      {parent}\n" in text and "task move" not in text, text
    site.ctl("task", "cancel", children[0])
    assert site.result(parent)["code"] == "canceled"
    assert f"its parent, call {parent}, failed" in site.ctl("task", "show", children[1])


def fan_out(site):
    parent = site.begin("FanOut", {"count": 1000})
    crash(site)
    wait_open(site, parent, 1000)
    call(site, "Open", {"count": 400})
    wait_open(site, parent, 600)
    call(site, "Open", {"count": 600})
    crash(site)
    assert site.result(parent)["result"]["count"] == 1000 * 1001 // 2
    assert call(site, "Read", {"id": WORKED})["value"] == 1000
    answer = http.call(site.address, BROOD, "FanOut", {"count": 1001})
    assert answer.status == 422 and "the limit is 1000" in failures.logged(site.admin, answer.json()["message"]), answer


def child_calls(cluster):
    site = Site(cluster, "", application="brood")
    operate(site)
    fan_out(site)
    for flag in ("--wasm", "--native"):
        maroonctl.run("app", "test", site.source, flag)
    assert "3 of 3 tests passed" in maroonctl.run("app", "test", apps.drop_semantics(site.source, abi=2), "--native").stdout


if __name__ == "__main__":
    scenario.application(child_calls, root=False)
