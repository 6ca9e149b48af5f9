"""Finds the cause of a bug or an exceeded limit, as an operator does. Clients get only a generic message, and a durable call that has
committed a step pauses."""
import re

from . import http
from .process import wait_until


def logged(admin, message):
    """Returns the error that the node has logged for a client's generic message."""
    call = re.fullmatch(r"[a-z ]+ \(call (\d+)\)", message)
    assert call, f"the client got more than a generic message: {message}"

    def errors():
        lines = http.request(admin, "/v1/logs").json()["lines"]
        return [line["text"] for line in lines if line.get("call") == call[1] and "code" in line]
    return wait_until(errors, 120, f"the failure of call {call[1]} is logged")[-1]


def paused(admin, call):
    """Waits until the durable call is paused, and returns the reason."""
    def stopped():
        shown = http.request(admin, f"/v1/tasks/show?id={call}").json()
        return shown.get("stage") in ("paused", "ended") and shown
    shown = wait_until(stopped, 300, f"call {call} pauses")
    assert shown["stage"] == "paused", shown
    return shown["message"]
