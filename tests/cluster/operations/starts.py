"""Starts and runs where something around the processes is not as it should be: a log that nobody reads, variables that
Kubernetes sets, an admin port that is taken, a token file that is not there."""
import os

from lib import cluster as c
from lib import http, scenario
from lib.process import Process, wait_until
from lib.local import free_port


def process(cluster, name, program, *arguments, **environment):
    home = cluster.workdir / f"{name}.home"
    home.mkdir(exist_ok=True)
    started = Process(name, [c.absolute(program), *arguments], home,
                      environment={"HOME": str(home), "XDG_RUNTIME_DIR": str(home), **environment})
    cluster.others.append(started)
    return started


def wait_ready(address, running):
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, f"{running.name} is ready", alive=[running])


def deposit(address):
    return http.call(address, c.BANK, "Deposit", {"account": "1", "amount": "1"})


class Held:
    """A log that goes into a pipe which is full, and which nobody reads."""

    def __init__(self, cluster):
        self.path = cluster.workdir / "held"
        os.mkfifo(self.path)
        self.reader = os.open(self.path, os.O_RDONLY | os.O_NONBLOCK)

    def start(self, running):
        own, running.log_path = running.log_path, self.path
        running.start()
        running.log_path = own  # what the harness reads
        own.touch()

    def fill(self):
        writer = os.open(self.path, os.O_WRONLY | os.O_NONBLOCK)
        for piece in (b"#" * 4095 + b"\n", b"\n"):
            try:
                while True:
                    os.write(writer, piece)
            except BlockingIOError:
                pass
        os.close(writer)

    def read(self):
        text = b""
        while True:
            try:
                piece = os.read(self.reader, 65536)
            except BlockingIOError:
                return text.decode()
            if not piece:
                return text.decode()
            text += piece


def check_log_that_nobody_reads(cluster):
    """Node and gateway go on, and end when they are told to; what they said is there once somebody reads."""
    port, second = free_port(), free_port() + 1
    held = Held(cluster)
    node = process(cluster, "node", c.NODE, "--port", port, "--admin", f"127.0.0.1:{port + 1}")
    urls = f"/ip4/127.0.0.1/udp/{port}"
    gateway = process(cluster, "gateway", c.GATEWAY, "--http-port", port, "--node-urls", urls)
    held.start(node)
    wait_ready(f"127.0.0.1:{port + 1}", node)
    held.start(gateway)
    wait_ready(f"127.0.0.1:{port}", gateway)
    held.fill()
    other = process(cluster, "other", c.GATEWAY, "--http-port", second + 1, "--node-urls", urls).start()  # the node has a word on it
    wait_ready(f"127.0.0.1:{second + 1}", other)
    for address in (f"127.0.0.1:{port}", f"127.0.0.1:{second + 1}"):
        assert deposit(address).status == 200, address
    wait_until(lambda: " range_granted range=2 " in held.read(), 60, "what was said meanwhile is read", alive=[node, gateway])
    held.fill()
    for running in (other, gateway, node):
        assert running.stop() == 0, f"{running.name} ends"


def refused(cluster, name, words, *arguments, **environment):
    """A node that must end by itself, and say why."""
    node = process(cluster, name, c.NODE, "--port", free_port(), *arguments, **environment).start()
    assert node.popen.wait(60) == 1, node.tail()
    for word in words:
        assert word in node.tail(), (word, node.tail())


def check_what_is_in_the_way(cluster):
    port = free_port()
    admin = f"127.0.0.1:{port + 1}"
    links = {"MAROON_SERVICE_HOST": "10.43.0.7", "MAROON_PORT": "tcp://10.43.0.7:3000", "MAROON_PORT_3000_UDP_ADDR": "10.43.0.7"}
    node = process(cluster, "linked", c.NODE, "--port", port, "--admin", admin, **links).start()
    wait_ready(admin, node)
    assert "Kubernetes' links to a Service" in node.tail(), node.tail()
    refused(cluster, "second", [admin, "Address already in use"], "--admin", admin)
    refused(cluster, "tokenless", ["/nonexistent/token", "No such file"], "--admin-token-file", "/nonexistent/token")
    assert node.stop() == 0


def starts(cluster):
    check_log_that_nobody_reads(cluster)
    check_what_is_in_the_way(cluster)


if __name__ == "__main__":
    scenario.main(starts, root=False)
