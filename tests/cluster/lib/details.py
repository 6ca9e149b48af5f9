"""Calls as an operator, because gateways show the details of bugs and limit errors to no other caller."""
import functools
import hashlib

from . import cluster as c
from . import http

KEY = "mrn_" + "o" * 43


@functools.cache
def _gateway(cluster: c.Cluster) -> str:
    auth_file = cluster.workdir / "operator.conf"
    auth_file.write_text(f"[key operator]\nsha256 = {hashlib.sha256(KEY.encode()).hexdigest()}\nroles = operator\n")
    address: str = cluster.add_gateway(keys={"auth-file": auth_file})
    return address


def call(cluster: c.Cluster, service: str, method: str, message: dict[str, object], headers: dict[str, str] | None = None) -> http.Answer:
    """The first call adds a gateway to the cluster."""
    headers = {"authorization": f"Bearer {KEY}", **(headers or {})}
    answer: http.Answer = http.call_until(http.has_result, _gateway(cluster), service, method, message, headers)
    return answer
