"""Callers from the nodes' side, with API keys: private results and idempotency keys, a rule that is tightened under load, and the caller
of a waiting call after a restart and a restore."""
import concurrent.futures
import shutil
import subprocess
import time

from lib import cluster as c
from lib.cases import SharedCluster
from lib.club import PATIENCE_S, Club
from lib.process import wait_until


class Callers(SharedCluster):
    @classmethod
    def start(cls):
        cls.club = Club(cls.cluster)
        cls.club.wait_ready(cls.club.guarded)
        cls.club.deploy_plain()
        cls.club.deploy_club("authenticated")

    def test_each_caller_has_its_own_idempotency_keys(self):
        club = self.club
        for name, count in (("ann", "1"), ("bob", "2"), ("ann", "1")):
            assert club.call(club.guarded, name, "plain/Count", {"id": 1}, {"Idempotency-Key": "same"}).json()["count"] == count

    def test_results_are_private(self):
        self.club.check_private_results(self.club.solo.address)

    def test_rule_is_tightened_under_load(self):
        club = self.club

        def load(number):
            """Returns the epochs of the last call that succeeded and of the first that was refused. A gateway that has learned the new
            rule refuses a call itself, without an epoch; the epoch of the next call then stands in."""
            count, epoch = 0, 0
            while True:
                answer = club.call(club.guarded, "ann", "club/Count", {"id": number}, {"Idempotency-Key": f"{number}-{count}"})
                if answer.status != 200:
                    break
                count, epoch = count + 1, int(answer.headers["maroon-epoch"])
                assert answer.json()["text"] == "key:ann" and int(answer.json()["count"]) == count, answer
                started.add(number)
                time.sleep(0.05)
            assert answer.status == 403 and '"staff"' in answer.json()["message"], answer
            assert club.call(club.guarded, "ann", "club/Count", {"id": number}, {"Idempotency-Key": f"{number}-0"}).status == 403
            following = club.call(club.guarded, "bob", "club/Count", {"id": number})
            assert int(following.json()["count"]) == count + 1
            return epoch, int(answer.headers.get("maroon-epoch") or following.headers["maroon-epoch"])

        started = set()
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            loads = [pool.submit(load, number) for number in range(3)]
            wait_until(lambda: len(started) == 3 or any(each.done() for each in loads), PATIENCE_S, "the load runs")
            club.deploy_club("staff")
            admitted, refused = zip(*(each.result() for each in loads))
        assert max(admitted) < min(refused), (admitted, refused)
        answer = club.call(club.solo.address, None, "club/Count", {"id": 9})
        assert answer.status == 401 and '"staff"' in answer.json()["message"], answer
        assert club.call(club.guarded, "bob", "club/Count", {"id": 9}).json()["count"] == "1"

    def finish(self, tx_id, number):
        club = self.club
        assert "caller      key:ann\n" in club.solo.ctl("task", "show", tx_id).stdout
        assert b"waiting" not in club.look_up(club.guarded, "bob", tx_id).body
        assert club.call(club.guarded, "bob", "club/Count", {"id": number}).status == 200
        wait_until(lambda: b"key:ann" in club.look_up(club.guarded, "ann", tx_id, 60).body, PATIENCE_S, "the call ends as its caller")

    def test_waiting_call_keeps_its_caller_after_a_restart(self):
        call = self.club.begin(self.club.guarded, "ann", "club/Await", 20)
        self.club.solo.restart()
        self.finish(call, 20)

    def test_waiting_call_keeps_its_caller_after_a_restore(self):
        """This case is the last, because it replaces the cluster."""
        club, solo = self.club, self.club.solo
        call = club.begin(club.guarded, "ann", "club/Await", 21)
        solo.restart()
        solo.ctl("dump", "now")
        for process in self.cluster.others:
            process.kill()
        shutil.rmtree(solo.workdir / "data")
        subprocess.run([c.absolute(c.CTL), "restore", "--store-url", club.store, "--cluster", "second", "--applications", "echo",
                        solo.workdir / "data"], check=True, stdout=subprocess.DEVNULL)
        solo.node.command[-2:] = ["--cluster", "second"]
        solo.node.start()
        club.gateways[club.guarded].start()
        club.wait_ready(club.guarded)
        solo.ctl("task", "resume", "--all", "--yes")
        self.finish(call, 21)


if __name__ == "__main__":
    Callers.main(root=False, secure=False)
