"""A program opens and closes connections of libmaroon on every software fabric, and the library leaves its process alone."""
import contextlib
import os
import pathlib
import re
import select
import shutil
import signal
import subprocess
import sys

from lib import cluster as c
from lib import http
from lib.cases import SharedCluster
from lib.network import run
from lib.paths import BUILD
from lib.process import Process, wait_until

PROGRAM = BUILD / "tests/cluster/cluster-connections"
LIBRARY = BUILD / "gateway/libmaroon.so.0"
AF_PACKET = ("fabric=af_packet", "interface=eth0")


class Program:
    """helpers/connections.c. It sees `home` as /mnt, and has an empty /run and /tmp that show what it creates."""

    def __init__(self, home, user):
        as_user = ["setpriv", f"--reuid={user}", "--regid=nogroup", "--clear-groups", "--bounding-set=-all"] if user else []
        (home / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        mounts = ("mount -n --bind . /mnt && cd /mnt && mount -n --bind nsswitch.conf /etc/nsswitch.conf && "
                  'mount -nt tmpfs none /run && mount -nt tmpfs none /tmp && exec "$@"')
        command = ["unshare", "--mount", "sh", "-c", mounts, "sh", *as_user, f"./{PROGRAM.name}"]
        self.popen = subprocess.Popen(command, cwd=home, env={"PATH": os.environ["PATH"], "LD_LIBRARY_PATH": "."}, text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.proc = pathlib.Path(f"/proc/{self.popen.pid}")
        self.ask("state")

    def ask(self, *words):
        print(*words, file=self.popen.stdin, flush=True)
        assert select.select([self.popen.stdout], [], [], 300)[0], f"no response to {words}"
        return self.popen.stdout.readline().strip() or f"ended with status {self.popen.wait(60)}"

    def do(self, *words):
        response = self.ask(*words)
        assert response == "ok", (words, response)

    def state(self):
        return dict(pair.split("=") for pair in self.ask("state").split())

    def status(self, thread=None):
        lines = (self.proc / f"task/{thread or self.popen.pid}/status").read_text().splitlines()
        return {key: value.strip() for key, _, value in (line.partition(":") for line in lines)}

    def other_threads(self):
        return [self.status(task.name) for task in (self.proc / "task").iterdir() if int(task.name) != self.popen.pid]

    def descriptors(self):
        return {int(path.name) for path in (self.proc / "fd").iterdir()}

    def inherited_descriptors(self):
        return {fd for fd in self.descriptors() if not int((self.proc / f"fdinfo/{fd}").read_text().split()[3], 8) & os.O_CLOEXEC}

    def files(self):
        return sorted(str(path.relative_to(self.proc / "root")) for top in ("run", "tmp") for path in (self.proc / "root" / top).rglob("*"))

    def calling_thread(self):
        """What opening a connection must not change. glibc handles the real-time signals 32 and 33 once a thread has started."""
        status, state = self.status(), self.state()
        signals = [int(status[key], 16) & ~(3 << 31) for key in ("SigBlk", "SigIgn", "SigCgt")]
        return status["Cpus_allowed_list"], status["Name"], signals, state["lcore"], state["slack_ns"], state["runtime_dir"]

    def provider(self, library, function):
        """The name of the file whose code runs when `library` calls `function`."""
        lines = [line.split() for line in (self.proc / "maps").read_text().splitlines()]
        mappings = [(range(*(int(address, 16) for address in line[0].split("-"))), line[-1]) for line in lines]
        addresses, path = next(mapping for mapping in mappings if library in mapping[1])
        offset = re.search(rf"^(\w+) .*JUMP_SLOT .* {function}@", run("readelf", "-rW", path), re.M)[1]
        with open(self.proc / "mem", "rb", buffering=0) as memory:
            memory.seek(addresses.start + int(offset, 16))
            target = int.from_bytes(memory.read(8), sys.byteorder)
        return next(pathlib.Path(path).name for addresses, path in mappings if target in addresses)

    def kib(self, key):
        return int(self.status()[key].split()[0])


class Connections(SharedCluster):
    @classmethod
    def start(cls):
        cluster = cls.cluster
        cluster.start(nodes=1, gateways=0, etcd=1, node_keys={"security": "permissive", "durability": "memory", "state-bytes": "16M"})
        cls.urls = f"node-urls=/ip4/{cluster.node_addresses[0]}/udp/{c.PORT}"
        cls.home = cluster.workdir / "home"
        cls.home.mkdir()
        shutil.chown(cls.home, "nobody")
        for path in (PROGRAM, LIBRARY):
            shutil.copy(c.absolute(path), cls.home)
        for name in ("first", "second"):
            shutil.chown(shutil.copy(cluster.identities.issue(name, "gateway"), cls.home), "nobody")
        shutil.copy(cluster.identities.gateway, cls.home)

    @contextlib.contextmanager
    def program(self, user=None):
        program = Program(self.home, user)
        try:
            yield program
            self.assertEqual(program.popen.communicate(timeout=60)[0], "")
            self.assertEqual(program.popen.returncode, 0)
        finally:
            program.popen.kill()
            program.popen.wait()

    @contextlib.contextmanager
    def linked_node(self, fabric, *links):
        """A node at 10.99.0.1 whose sockets are in the program's directory."""
        keys = {"fabric": fabric, "address": "10.99.0.1/24", "nodes": "/ip4/10.99.0.1/udp/3000",
                "links": ",".join(link.replace("=", f"={self.home}/") for link in links),
                "admin": "127.0.0.1:9100", "data-dir": self.cluster.workdir / f"{self._testMethodName}.data", "state-bytes": "16M",
                "durability": "disk"}
        node = Process(self._testMethodName, [c.absolute(c.NODE), *c.flags(keys)], self.home,
                       environment={"XDG_RUNTIME_DIR": str(self.home)})
        self.cluster.others.append(node.start())
        try:
            wait_until(lambda: http.request("127.0.0.1:9100", "/readyz").status == 200, 120, "the node is ready", alive=[node])
            yield node
        finally:
            node.kill()

    @staticmethod
    def link(fabric, host, socket):
        return f"fabric={fabric}", f"address=10.99.0.{host}/24", f"links=10.99.0.1=/mnt/{socket}", "node-urls=/ip4/10.99.0.1/udp/3000"

    def assert_signals_are_blocked(self, program):
        threads = program.other_threads()
        self.assertTrue(threads)
        for thread in threads:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGCHLD, signal.SIGALRM):
                self.assertTrue(int(thread["SigBlk"], 16) >> (number - 1) & 1, (thread["Name"], number))

    def assert_cycles_leak_nothing(self, program, threads, count, calls, *settings):
        program.do("cycle", threads, min(count, 5), calls, *settings)
        wait_until(lambda: not any(thread["Name"] == PROGRAM.name[:15] for thread in program.other_threads()), 60, "the threads have ended")
        descriptors, thread_count = len(program.descriptors()), len(program.other_threads())
        heap_bytes, size_kib = int(program.state()["heap_bytes"]), program.kib("VmSize")
        program.do("cycle", threads, count, calls, *settings)
        wait_until(lambda: len(program.other_threads()) <= thread_count, 60, "all threads have ended")
        wait_until(lambda: len(program.descriptors()) <= descriptors, 60, "all descriptors are closed")
        self.assertLess(int(program.state()["heap_bytes"]) - heap_bytes, 64 << 10)
        # glibc keeps a few stacks, and an arena of 64 MiB for each thread that ran at the same time.
        self.assertLess(program.kib("VmSize") - size_kib, 1 << 20)

    def test_connections_are_independent(self):
        with self.program("nobody") as program:
            for _ in range(2):
                for slot, identity in enumerate(((), ("identity-file=first.pem",), ("identity-file=second.pem",), ())):
                    program.do("connect" if slot < 2 else "open", slot, self.urls, *identity)
                remaining = [1, 3, 0, 2]
                while remaining:
                    for slot in remaining:
                        program.do("deposit", slot)
                    program.do("close", remaining.pop(0))
        log = self.cluster.nodes[0].log_path.read_text()
        self.assertRegex(log, "first")
        self.assertRegex(log, "second")

    def test_kernel_sockets_leave_the_process_alone(self):
        with self.program("nobody") as program:
            before, inherited = program.calling_thread(), program.inherited_descriptors()
            program.do("open", 0, self.urls, "identity-file=first.pem")
            program.do("deposit", 0)
            program.do("connect", 1, "node-urls=/dns4/localhost/udp/3000", "identity-file=second.pem")
            program.do("descriptor", 1)
            program.do("start-thread", 1)
            self.assertEqual(program.calling_thread(), before)
            self.assertEqual(program.inherited_descriptors(), inherited)
            self.assertEqual(program.state()["lcores"], "0")
            self.assertEqual(program.files(), [])
            self.assert_signals_are_blocked(program)

    def test_a_connection_takes_little_memory(self):
        with self.program() as program:
            program.do("cycle", 1, 1, 1, self.urls)
            before_kib = program.kib("RssAnon")
            for slot in range(10):
                program.do("connect", slot, self.urls)
                program.do("deposit", slot)
            each_kib = (program.kib("RssAnon") - before_kib) // 10
            print(f"resident for each connection: {each_kib} KiB")
            self.assertLess(each_kib, 4096)

    def test_concurrent_cycles_leak_nothing(self):
        with self.program() as program:
            self.assert_cycles_leak_nothing(program, 4, 250, 0, "node-urls=/dns4/localhost/udp/3000", "identity-file=gateway.pem",
                                            "log-level=error")
            self.assert_cycles_leak_nothing(program, 4, 10, 1, self.urls, "identity-file=gateway.pem")

    def test_cpus_pins_only_the_library_thread(self):
        cpu = max(os.sched_getaffinity(0))
        with self.program() as program:
            before = program.calling_thread()
            program.do("open", 0, self.urls, f"cpus={cpu}")
            program.do("deposit", 0)
            program.do("connect", 1, self.urls, f"cpus={cpu}")
            program.do("start-thread", 1)
            self.assertEqual([thread["Cpus_allowed_list"] for thread in program.other_threads()], [str(cpu)] * 2)
            self.assertEqual(program.calling_thread(), before)

    def test_bad_settings_are_named(self):
        with self.program() as program:
            descriptors = program.descriptors()
            for setting, error in (("cpus=1023", "CPU 1023: .* no such CPU"), ("cpus=one", 'cpus = "one" is not allowed'),
                                   ("node-url=x", 'unknown key "node-url"; did you mean node-urls'), ("busy", "form key=value"),
                                   ("index=1", "another program"), ("identity-file=none.pem", "none.pem"),
                                   ("config=none.conf", "none.conf")):
                self.assertRegex(program.ask("open", 0, setting), error)
            self.assertEqual(program.descriptors(), descriptors)
            (self.home / "client.conf").write_text(f"{self.urls}\nudp-port = 4000\n")
            program.do("open", 0, "config=client.conf")
            self.assertRegex(program.ask("open", 1, "config=client.conf"), "UDP port 4000 cannot be used")
            program.do("open", 1, "udp-port=4001", "config=client.conf")
            program.do("deposit", 1)

    def test_opening_does_not_wait_for_a_name(self):
        with self.program() as program:
            program.do("connect", 0, "node-urls=/dns4/none.invalid/udp/3000")
            program.do("close", 0)

    def test_the_program_may_run_its_own_eal(self):
        with self.program() as program:
            program.do("open", 0, self.urls)
            program.do("own-eal")
            program.do("open", 1, self.urls, *AF_PACKET)
            for slot in (0, 1):
                program.do("deposit", slot)
                program.do("close", slot)
                program.do("own-eal")

    def test_af_packet(self):
        with self.program() as program:
            before = program.calling_thread()
            self.assertRegex(program.ask("open", 0, "fabric=af_packet", "interface=none0", "address=10.99.0.9"), "no port for none0")
            program.do("connect", 0, self.urls, *AF_PACKET, "identity-file=gateway.pem")
            program.do("descriptor", 0)
            self.assertRegex(program.ask("open", 1, self.urls, *AF_PACKET), "eth0 is in use by another connection")
            program.do("open", 1, self.urls)
            program.do("deposit", 0)
            self.assertEqual(program.calling_thread(), before)
            self.assertEqual(program.files(), ["run/dpdk"])
            self.assert_signals_are_blocked(program)
            program.do("close", 0)
            program.do("deposit", 1)
            program.do("close", 1)
            self.assert_cycles_leak_nothing(program, 1, 40, 1, self.urls, *AF_PACKET)

    def test_child_uses_dpdk_only_if_its_parent_has_not(self):
        with self.program() as program:
            program.do("connect-in-child", 0, self.urls, *AF_PACKET)
            program.do("connect", 0, self.urls, *AF_PACKET)
            self.assertRegex(program.ask("connect-in-child", 1, self.urls, *AF_PACKET), "DPDK does not survive a fork")
            program.do("connect-in-child", 1, self.urls)
            program.do("deposit", 0)

    def test_two_programs_share_an_interface(self):
        with self.program() as first, self.program() as second:
            for program in (first, second):
                program.do("open", 0, self.urls, *AF_PACKET)
            self.assertEqual(len(run("ss", "-Huan").splitlines()), 2)
            for program in (first, second, first):
                program.do("deposit", 0)

    def test_af_xdp(self):
        network = self.cluster.network
        run("ip", "-n", network.switch, "link", "add", "x-client", "master", "br0", "up", "type", "veth", "peer", "name", "eth1", "netns",
            network.namespace("client"))
        run("ip", "link", "set", "eth1", "up")
        address = f"{self.cluster.node_addresses[0].rpartition('.')[0]}.61/24"
        with self.program() as program:
            program.do("cycle", 1, 4, 1, self.urls, "fabric=af_xdp", "interface=eth1", f"address={address}")
        self.assertNotIn("xdp", run("ip", "link", "show", "eth1"))

    def test_memif(self):
        first, second = self.link("memif", 2, "a.sock"), self.link("memif", 3, "b.sock")
        with self.linked_node("memif", "10.99.0.2=a.sock:server", "10.99.0.3=b.sock:server") as node, self.program("nobody") as program:
            for name in ("a.sock", "b.sock"):
                shutil.chown(self.home / name, "nobody")
            before = program.calling_thread()
            program.do("open", 0, *first)
            program.do("connect", 1, *second)
            self.assertEqual(program.ask("descriptor", 1), "none")
            self.assertRegex(program.ask("open", 2, *first), "a.sock is in use by another connection")
            self.assertEqual(program.calling_thread(), before)
            self.assertEqual(program.files(), ["tmp/dpdk"])
            program.do("deposit", 0)
            program.do("close", 0)
            program.do("deposit", 1)
            program.do("close", 1)
            self.assert_cycles_leak_nothing(program, 1, 40, 1, *first)
            self.assert_cycles_leak_nothing(program, 1, 40, 0, *first)
            program.do("cycle", 1, 1, 1, *first)
            self.assertTrue(node.alive())

    def test_memif_survives_its_node(self):
        """The driver unmaps the link's memory while a busy thread may be reading it. That race is rare, so also check the guard."""
        with self.linked_node("memif", "10.99.0.2=c.sock:server") as node, self.program() as program:
            program.do("open", 0, *self.link("memif", 2, "c.sock"), "poll=busy")
            self.assertEqual(program.provider("librte_net_memif", "munmap"), LIBRARY.name)
            for _ in range(3):
                program.do("deposit", 0)
                node.kill()
                node.start()
            program.do("deposit", 0)

    def test_virtio_user(self):
        with self.linked_node("vhost", "10.99.0.2=d.sock:server"), self.program() as program:
            self.assert_cycles_leak_nothing(program, 1, 5, 1, *self.link("virtio_user", 2, "d.sock"))

    def test_vhost(self):
        with self.program() as program:
            for _ in range(2):
                program.do("open", 0, *self.link("vhost", 2, "e.sock:server"))
                with self.linked_node("virtio_user", "10.99.0.2=e.sock"):
                    program.do("deposit", 0)
                    program.do("close", 0)


if __name__ == "__main__":
    Connections.main(programs=(PROGRAM,))
