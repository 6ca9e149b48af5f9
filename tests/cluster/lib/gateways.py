"""Further gateways for the node of local.start, and raw requests to them."""
import socket

from . import cluster as c
from . import http
from .process import Process

JSON = {"content-type": "application/json"}
DEPOSIT = "/bank.v1.Bank/Deposit"


def balance(address, account):
    return http.call(address, c.BANK, "Balance", {"account": account}).json()["balance"]


def raw(address, text, body=b""):
    """The whole answer to bytes that no HTTP library would send. The last of them end the connection."""
    with connect(address) as connection:
        connection.sendall(text.replace("\n", "\r\n").encode() + b"\r\n" + body)
        answer = b""
        while piece := connection.recv(65536):
            answer += piece
    return answer.decode()


def another(cluster, address, step, *arguments):
    """A further gateway of the same node, `step` ports away. Not started."""
    first = cluster.others[1]
    gateway = Process(f"gateway{step}", [first.workdir / c.GATEWAY.name, *arguments], first.workdir, user=first.user,
                      environment={**first.environment, "KEY_RANGE": "none", "GATEWAY_PORT": str(int(address.split(":")[1]) + step)})
    cluster.others.append(gateway)
    return gateway, f"127.0.0.1:{int(address.split(':')[1]) + step}"


def connect(address):
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), timeout=60)
