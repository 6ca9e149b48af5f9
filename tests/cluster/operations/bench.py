"""maroonctl bench against a local node with default settings, and against a secured cluster over kernel sockets and af_packet.
Arguments select cases by name."""
import json
import re
import shlex
import signal
import subprocess
import sys
import time
import xml.etree.ElementTree

from lib import cluster as c
from lib import apps, http, maroonctl, scenario
from lib.process import Process, wait_until

DEPOSIT = ("Deposit", "--request", '{"account": "$random(1,1000)", "amount": 1}')
PAGE = c.ROOT / "docs/how-to/benchmark.md"
PROTO = """syntax = "proto3";
package desk.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Note { string text = 1; }
service Desk {
  rpc Echo(Note) returns (Note) { option (maroon.allow) = "staff"; }
  rpc Hidden(Note) returns (Note) { option (maroon.internal) = true; }
}
"""
SOURCE = """#include "desk.h"
enum mrn_code desk_echo(const struct desk_note *in, struct desk_note *out) { *out = *in; return MRN_CODE_OK; }
enum mrn_code desk_hidden(const struct desk_note *in, struct desk_note *out) { return MRN_CODE_OK; }
"""


def bench(*words, **options):
    return json.loads(maroonctl.run("bench", "--json", *words, **options).stdout)


def refusal(*words, status=2, **options):
    done = maroonctl.run("bench", *words, status=status, **options)
    assert not done.stdout, done
    return done.stderr


def start(*words):
    """Returns the process once it has reported progress."""
    process = subprocess.Popen([c.absolute(c.CTL), "bench", "--json", *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                               text=True)
    line = process.stderr.readline()
    assert "calls/s" in line, line
    return process


def finish(process, status=0):
    output, errors = process.communicate(timeout=300)
    assert status in (None, process.returncode), (output, errors)
    return json.loads(output)


def total(*words, **options):
    return int(bench("Total", "--count", 1, *words, **options)["responses"][0]["response"]["total"])


def count(report, **wanted):
    """The number of calls with such an outcome, including the warm-up."""
    return sum(outcome["calls"] for outcome in report["outcomes"] + report["warmUp"]["outcomes"] if wanted.items() <= outcome.items())


def test_no_cluster():
    assert "cannot find the nodes" in refusal("Echo", status=1)
    assert "cannot read the schema" in refusal("Echo", "node-urls=/ip4/127.0.0.1/udp/3000", status=1)


class Local:
    """One node on the default ports, in the scenario's own network namespace."""

    def __init__(self, cluster):
        self.workdir = cluster.workdir
        self.node = Process("local", [c.absolute(c.NODE), "--data-dir", self.workdir / "local.data"], self.workdir).start()
        cluster.others.append(self.node)
        wait_until(lambda: http.request("127.0.0.1:9100", "/readyz").status == 200, 120, "the node is ready", alive=[self.node])

    def test_reported_calls_match_the_state(self):
        for flags in (["--count", 1234, "--in-flight", 7], ["--in-flight", 64, "--duration-s", 1], ["--rate", 2000, "--duration-s", 1]):
            before = total()
            report = bench(*DEPOSIT, *flags)
            assert total() - before == report["calls"] + report["warmUp"]["calls"] == count(report, code="ok", effect="applied"), report
            assert (report["warmUp"]["calls"] == 0) == ("--count" in flags), report
            assert report["calls"] == {"--count": 1234, "--rate": 2000}.get(flags[0], report["calls"]), report

    def test_a_stalled_node_counts_in_full(self):
        """Only one call can be in flight, so a tool that timed calls from their submission would see one slow call."""
        process = start(*DEPOSIT, "--rate", 100, "--in-flight", 1, "--warm-up-s", 0, "--duration-s", 600)
        self.node.pause()
        time.sleep(1.1)
        self.node.resume()
        process.send_signal(signal.SIGINT)
        report = finish(process, status=None)
        assert report["interrupted"] and report["latencyUs"]["max"] >= 1e6, report
        for share, latency_us in report["latencyUs"]["curve"]:
            slower = (1 - share) * report["calls"] + 1  # The Nth call of the stall waited for all but N intervals of it.
            assert latency_us >= 1e6 - slower * 1e4, (share, report)

    def test_its_own_pause_is_reported_and_counted(self):
        process = start(*DEPOSIT, "--rate", 100, "--warm-up-s", 0, "--duration-s", 600)
        process.send_signal(signal.SIGSTOP)
        time.sleep(1.1)
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGCONT)
        report = finish(process, status=None)
        assert report["pauses"]["longestUs"] >= 1e6 and report["latencyUs"]["max"] >= 1e6 and report["calls"] >= 200, report

    def test_timeouts_are_not_dropped(self):
        before = total()
        process = start(*DEPOSIT, "--rate", 100, "--in-flight", 4, "--warm-up-s", 0, "--duration-s", 5, "request-timeout-ms=300")
        self.node.pause()
        report = finish(process, status=1)
        self.node.resume()
        assert report["calls"] == 500 and report["failed"] == 500 - count(report, code="ok") > 0, report
        assert report["latencyUs"]["max"] >= 3e5, report
        assert 0 <= total() - before - count(report, effect="applied") <= count(report, effect="unknown"), report

    def test_failed_calls_set_the_status(self):
        done = maroonctl.run("bench", "Withdraw", "--request", '{"account": 99999, "amount": 1}', "--count", 3, status=1)
        assert re.search(r"^3 +0 +failed_precondition +none", done.stdout, re.M) and "p99.99" in done.stdout, done

    def test_the_commands_of_the_manual(self):
        maroonctl.run("app", "example", "ledger", cwd=self.workdir)
        maroonctl.deploy(self.workdir / "ledger")
        commands = re.findall(r"^    maroonctl bench (Ledger/.*?')\n", PAGE.read_text(), re.M | re.S)
        assert len(commands) == 3, commands
        opened, single, batched = (shlex.split(command) for command in commands)
        assert bench(*opened)["calls"] == 1
        for _ in range(2):  # Ids do not repeat between runs.
            report = bench(*single, "--rate", 500, "--count", 200, cwd=self.workdir)
            assert report["responses"] == [{"calls": 200, "response": {"verdict": "VERDICT_CREATED"}}]
        assert bench(*batched, "--count", 3)["responses"] == [{"calls": 3, "response": {"verdicts": ["VERDICT_CREATED"] * 8189}}]

        audit = ("Audit", "--request", '{"first": 1, "count": 1000}', "--count", 1)
        read, ordered = bench(*audit), bench(*audit, "--ordered")
        assert read["read"] and not ordered["read"] and read["responses"] == ordered["responses"], (read, ordered)
        assert sum(map(int, read["responses"][0]["response"]["numbers"][2::4])) == 400 + 3 * 8189

    def test_callers_and_plot(self):
        folder, plot = self.workdir / "desk", self.workdir / "plot.svg"
        folder.mkdir()
        for name, text in (("Makefile", apps.makefile("desk")), ("desk.proto", PROTO), ("desk.c", SOURCE)):
            (folder / name).write_text(text)
        maroonctl.deploy(folder)
        assert "ambiguous" in refusal("Echo") and "no method" in refusal("Hidden")

        echo = ("desk.v1.Desk.Echo", "--count", 9, "--request", '{"text": "\\u001b[2J<$sequence(1,2)>"}')
        assert count(bench(*echo, status=1), code="unauthenticated") == 9
        assert count(bench(*echo, "--caller", "ann", status=1), code="permission_denied") == 9
        output = maroonctl.output("bench", *echo, "--role", "guest,staff", "--claim", "team=a", "--plot", plot)
        assert re.search(r"^5 .*<1>.*\n4 .*<2>", output, re.M) and "\x1b" not in output, output
        assert "desk.v1.Desk/Echo" in "".join(xml.etree.ElementTree.parse(plot).getroot().itertext())

        seeded = ("desk.v1.Desk.Echo", "--role", "staff", "--count", 1, "--seed", 7, "--request", '{"text": "$random $run $run"}')
        first, second = (bench(*seeded)["responses"][0]["response"]["text"].split() for _ in range(2))
        assert first[0] == second[0] and first[1] == first[2] != second[1], (first, second)

    def test_bad_input(self):
        before = total()
        for words, hint in ((["Depsit"], "bank.v1.Bank/Deposit"), (["Deposit", "--request", '{"acount": 1}'], '"acount": is unknown'),
                            (["Deposit", "--request", '{"amount": "$random(2,1)"}'], 'field "amount"'),
                            (["Deposit", "--request", '{"amount": "x$run"}', "--rate", 100], 'field "amount"'),
                            (["Deposit", "--request", "@missing.json"], "missing.json"), (["Deposit", "{}"], "--request"),
                            ([*DEPOSIT, "--rate", 0], "--rate must be"), ([*DEPOSIT, "--in-flight", 70000], "--in-flight must be"),
                            ([*DEPOSIT, "fabrik=udp"], "fabrik"), ([*DEPOSIT, "cpus=1000"], "1000"),
                            ([*DEPOSIT, "--claim", "x"], "NAME=VALUE"),
                            ([*DEPOSIT, "--plot", self.workdir / "missing/plot.svg"], "cannot write")):
            done = maroonctl.run("bench", *words, status=None)
            assert done.returncode in (1, 2) and hint in done.stderr and not done.stdout, done
        assert total() == before
        too_large = ("echo.v1.Echo/Echo", "--request", '{"payload": "$bytes(2000000)"}')
        assert "cannot send a request" in maroonctl.output("bench", *too_large, status=2)
        assert bench("Deposit", "--count", 2, "--request", "@-", input='{"amount": 5}')["calls"] == 2 and total() == before + 10


class Secured:
    def __init__(self, cluster):
        cluster.secure = True
        self.cluster = cluster.start_rest(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
        self.identity = f"identity-file={cluster.identities.gateway}"

    def test_identity(self):
        before = self.cluster.total()
        assert bench(*DEPOSIT, "--count", 500, "--in-flight", 16, self.identity, admin=self.cluster.admin(2))["failed"] == 0
        assert self.cluster.total() == before + 500
        assert "gateway" in refusal(*DEPOSIT, status=1, admin=self.cluster.admin(2)), "the admin's identity lacks the role"

    def test_af_packet(self):
        before = self.cluster.total()
        address = self.cluster.network.add_host("bench", 90)
        urls = f"/ip4/{self.cluster.node_addresses[0]}/udp/{c.PORT}"
        subprocess.run(["ip", "netns", "exec", self.cluster.network.namespace("bench"), c.absolute(c.CTL), "bench", *DEPOSIT, "--rate=500",
                        "--count=500", "--node-urls", urls, "--identity-file", self.cluster.identities.gateway, "fabric=af_packet",
                        "interface=eth0", f"address={address}/24"], check=True, timeout=300)
        assert self.cluster.total() == before + 500


def run(cluster):
    def is_selected(name):
        return name.startswith("test_") and (name in sys.argv or len(sys.argv) == 1)

    cluster.start_network()
    if is_selected("test_no_cluster"):
        test_no_cluster()
    for group in (Local, Secured):
        names = list(filter(is_selected, vars(group)))
        fixture = group(cluster) if names else None
        for name in names:
            print(name, flush=True)
            getattr(fixture, name)()


if __name__ == "__main__":
    scenario.main(run, (c.NODE, c.GATEWAY, c.CTL, c.BUILD / "maroon-bench"), secure=False)
