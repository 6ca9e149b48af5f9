"""accept-loss survives the death of a node before each change to its data directory, and its own death after each step.

accept_loss_kills.py NODES"""
import subprocess
import sys

from lib import cluster as c
from lib import http, loss, scenario
from lib.process import wait_until

COUNTDOWN = c.BUILD / "tests/cluster/cluster-kill-countdown.so"


def finish(site, old_id, total):
    """Follows the runbook until the cluster serves, which must be with the dump and another id."""
    def serves():
        for node in site.nodes:
            if not node.alive():
                node.start()
        statuses = [site.status(index) for index in site.all]
        if all(status["clusterId"] == old_id for status in statuses):
            site.ctl("accept-loss", "--yes", status=None)
        return all(status["clusterId"] != old_id and status["ready"] for status in statuses)
    wait_until(serves, 300, "the restored cluster serves", interval=0.3)
    site.restart_gateway()
    assert site.total() == total


def lose(site):
    total = site.fall_behind_dump()
    site.start()
    site.wait_alarm(loss.MISSING)
    return site.status()["clusterId"], total


def kill_node(site, index):
    countdown = site.cluster.workdir / "countdown"
    site.nodes[index].environment.update(LD_PRELOAD=str(c.absolute(COUNTDOWN)), KILL_COUNTDOWN_FILE=str(countdown))
    for count in range(1, 1000):
        old_id, total = lose(site)
        countdown.write_bytes(bytes(count))
        command = subprocess.Popen([c.absolute(c.CTL), "accept-loss", "--yes", "--admin", ",".join(site.admins)])
        site.cluster.loads.append(command)
        wait_until(lambda command=command: command.poll() is not None or not site.nodes[index].alive(), 300, "the command or the node ends")
        was_killed = not countdown.stat().st_size
        countdown.unlink()
        if count % 2:
            command.kill()
        if was_killed:
            site.nodes[index].kill()
            site.start(index)
        command.wait()
        finish(site, old_id, total)
        if not was_killed:
            break
    assert count > 10
    print(f"n{index} was killed at {count - 1} points", flush=True)
    del site.nodes[index].environment["LD_PRELOAD"]


def run_step(site, index, step):
    """Returns the step's outcome."""
    http.request(site.admins[index], f"/v1/loss?attempt=7&step={step}", "POST").expect(202)
    return wait_until(lambda: (found := site.status(index)["loss"])["done"] and found, 120, step)


def prepare(site):
    for index in site.all:
        run_step(site, index, "stop")
    processes = ",".join(site.status(index)["processToken"] for index in site.all)
    restored = run_step(site, 0, f"restore&processes={processes}&dump={site.status()['newestDump']['seq']}")
    for index in site.all[1:]:
        assert not run_step(site, index, f"fetch&from=0&configuration={restored['configurationId']}")["error"]


def command_ends_early(site):
    old_id, total = lose(site)
    prepare(site)
    site.wait_alarm("accept-loss has stopped it")
    finish(site, old_id, total)

    old_id, total = lose(site)
    prepare(site)
    http.request(site.admins[0], "/v1/loss?attempt=7&step=install", "POST")
    wait_until(lambda: all(site.status(index)["clusterId"] != old_id for index in site.all), 120, "the nodes switch on their own")
    finish(site, old_id, total)


def restart_prevents_install(site):
    old_id, total = lose(site)
    prepare(site)
    site.kill(1)
    site.start(1)
    wait_until(lambda: site.status(1)["loss"] is None, 120, "node 1 runs again")
    assert "a node has restarted" in run_step(site, 0, "install")["error"]
    finish(site, old_id, total)


def accept_loss_kills(cluster):
    site = loss.Site(cluster, int(sys.argv[1]))
    command_ends_early(site)
    if len(site.nodes) > 1:
        restart_prevents_install(site)
    kill_node(site, site.all[-1])  # alone it restores the state, and otherwise it fetches it


if __name__ == "__main__":
    scenario.application(accept_loss_kills)
