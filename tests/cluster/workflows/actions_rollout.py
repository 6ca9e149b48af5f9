"""Actions during updates of workers and of the application in either order, and during a change of the secret over TLS."""
import concurrent.futures
import itertools
import re
import shutil

from lib import cluster as c
from lib import errand, payout, typescript
from lib.cases import SharedCluster
from lib.payout_site import KINDS, Site, edit
from lib.process import wait_until


def add_memo(site):
    edit(site.folder / "payout.proto", "uint32 delay_ms = 3;", "uint32 delay_ms = 3; string memo = 4;")


def deploy_version_2(site):
    edit(site.folder / "payout.proto", "(maroon.version) = 1", "(maroon.version) = 2")
    site.solo.deploy(site.folder)
    wait_until(lambda: site.solo.call(payout.PAYOUTS, "Pay", {"memo": "x", "delayMs": 10 ** 9}, {"Prefer": "respond-async"}).status == 202,
               60, "the gateway knows the field")


class Rollout(SharedCluster):
    @classmethod
    def start(cls):
        cls.site = Site(cls.cluster)
        cls.deployed_folder = cls.site.folder  # has the worker of the deployed version
        cls.site.start_worker()

    def tearDown(self):
        assert not self.site.held()

    def test_workers_restart_under_load(self):
        site = self.site
        numbers, done = itertools.count(), []

        def pay():
            while not done:
                name = f"load {next(numbers)}"
                site.solo.call(payout.PAYOUTS, "Pay", {"name": name, "action": "once"}).expect(200)
                assert site.provider.ledger[name] == 1, name

        site.begin("long", "once", "slow")
        site.wait_requested(["long"])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            clients, workers = [pool.submit(pay) for _ in range(6)], []
            try:
                for _ in range(4):
                    wait_until(lambda wanted=len(site.provider.ledger) + 30: len(site.provider.ledger) > wanted, 60,
                               "payments continue")
                    workers.append(site.replace_worker())
            finally:
                done.append(True)
            for client in clients:
                client.result()
        assert workers[0].alive(), "it waits for the long attempt"
        site.provider.release()
        site.expect(["long"], [("ok", 1, 1)])
        assert [worker.popen.wait(60) for worker in workers] == [0] * len(workers)

    def test_the_application_is_updated_first(self):
        site = self.site
        add_memo(site)
        refusal = site.solo.ctl("app", "deploy", site.folder, "--yes", check=False)
        assert refusal.returncode != 0 and "raise (maroon.version) above 1" in refusal.stdout, refusal
        deploy_version_2(site)
        for kind in KINDS:
            site.begin(f"{kind} memo", kind, memo="important")
        names = [f"{kind} memo" for kind in KINDS]
        site.wait_turned_away(names, "the call has version 2")
        site.replace_worker()
        site.expect(names, [("ok", 1, 1)] * 3)
        assert all(site.provider.requests[name][0]["memo"] == "important" for name in names)

    def test_the_workers_are_updated_first(self):
        """The new worker serves old calls, unless it would drop a value, or the gateway would repeat an action that is not idempotent."""
        site = self.site
        proto = site.folder / "payout.proto"
        if "(maroon.version) = 1" in proto.read_text():  # the case runs alone
            add_memo(site)
            deploy_version_2(site)
        previous = shutil.copytree(site.folder / "dist", site.cluster.workdir / "previous/dist").parent
        Rollout.deployed_folder = previous
        edit(proto, "(maroon.version) = 2", "(maroon.version) = 3")
        edit(proto, "string memo = 4;", "reserved 4; optional bool urgent = 5;")
        edit(proto, "message Receipt {", "message Receipt { uint32 fee = 2;")
        edit(proto, "seen_by_action = 2", "seen_by_action = 4")
        edit(proto, "rpc Keyed(Order) returns (Receipt) { option idempotency_level = IDEMPOTENT; }", "rpc Keyed(Order) returns (Receipt);")
        refusal = site.solo.ctl("app", "deploy", site.folder, "--yes", check=False)
        assert refusal.returncode != 0 and re.search(r"Actions.Keyed +- IDEMPOTENT.*--allow waiting-calls", refusal.stdout), refusal
        site.replace_worker()
        once, keyed, read = site.begin_each("old call")
        site.begin("old memo", "once", memo="important")
        accepted = site.solo.call(payout.PAYOUTS, "Mirror", {}, {"Prefer": "respond-async"}).expect(202)
        site.ids["mirror"] = accepted.headers["maroon-tx-id"]
        wait_until(lambda: site.state("mirror")["state"] in ("waiting", "executed"), 60, "mirror starts")
        site.wait_turned_away(["mirror"], "Reflection has no field 2")
        site.wait_turned_away([keyed], "is not IDEMPOTENT")
        site.wait_turned_away(["old memo"], "Order has no field 4")
        site.expect([once, read], [("ok", 1, 1)] * 2)
        site.replace_worker(previous)
        site.expect([keyed, "old memo", "mirror"], [("ok", 1, 1)] * 2 + [("ok", 0, 0)])

    def test_the_secret_rotates_over_tls(self):
        site = self.site
        tls, secrets = errand.certificates(site.cluster.workdir / "tls", "127.0.0.1"), site.cluster.workdir / "secrets"
        secrets.write_text(f"{payout.SECRET}\n")
        site.replace_worker(self.deployed_folder, MAROON_WORKER_SECRET_FILE=secrets, MAROON_WORKER_TLS_CERT=tls / "shelf.crt",
                            MAROON_WORKER_TLS_KEY=tls / "shelf.key")
        site.outside.write_text(payout.sections(f"https://{site.address}", "second-secret", f"ca-file = {tls}/authority.crt\n"))
        names = site.begin_each("new secret")
        site.wait_turned_away(names[:1], "does not accept the secret")
        secrets.write_text(f"{payout.SECRET}\nsecond-secret\n")
        site.expect(names, [("ok", 1, 1)] * 3)
        secrets.write_text("")
        wait_until(lambda: "keeps using the last valid" in site.worker.tail(), 60, "the worker refuses the empty file")
        site.expect(site.begin_each("empty file"), [("ok", 1, 1)] * 3)

    def test_calls_stop_waiting_for_a_worker_if_told(self):
        site = self.site
        site.worker.stop()
        site.outside.write_text(payout.sections(f"http://{site.address}", more="wait-for-s = 1\n"))
        site.expect(site.begin_each("gives up"), [("internal", 0, 0)] * 3)  # clients get no codes of external calls


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    Rollout.main(root=False)
