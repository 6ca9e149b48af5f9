"""Watches as server-sent events, read by curl."""
import collections
import json
import subprocess

PATIENCE_S = 300

Event = collections.namedtuple("Event", "name id data")  # a comment has the name ":"


def epoch(event):
    return int(event.id.split("-")[1])


class Stream:
    """Waits for the response headers. `message` makes the request a POST with JSON. Every event must have a later epoch and other data
    than the one before it."""
    def __init__(self, url, message=None, headers=None, flags=()):
        words = [word for name, value in {"accept": "text/event-stream", **(headers or {})}.items() for word in ("-H", f"{name}: {value}")]
        if message is not None:
            words += ["-H", "content-type: application/json", "-d", json.dumps(message)]
        self.curl = subprocess.Popen(["curl", "-sSNi", "--max-time", str(PATIENCE_S), *words, *flags, url], stdout=subprocess.PIPE)
        self.version, status = self.curl.stdout.readline().decode().split()[:2]
        self.status, self.last = int(status), None
        self.headers = {name.lower(): value for name, value in self.fields()}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.curl.kill()
        self.curl.wait()
        self.curl.stdout.close()

    def fields(self):
        while line := self.curl.stdout.readline().decode().rstrip("\r\n"):
            yield line.split(": ", 1)

    def event(self):
        fields = dict(self.fields())
        assert fields, "the stream has ended"
        if "" in fields:
            return Event(":", None, fields[""])
        event = Event(fields.get("event"), fields.get("id"), fields["data"])
        if event.name is None:
            assert not self.last or (epoch(event) > epoch(self.last) and event.data != self.last.data), (self.last, event)
            self.last = event
        return event

    def next(self):
        """The next response, as JSON."""
        while (event := self.event()).name == ":":
            pass
        assert event.name is None, event
        return json.loads(event.data)

    def until(self, condition):
        while not condition(response := self.next()):
            pass
        return response

    def error(self):
        """The code, the reason and the message of the error with which the stream ends next, or with which it was refused."""
        if self.status == 200:
            while (event := self.event()).name == ":":
                pass
            assert event.name == "error", event
            error = json.loads(event.data)
        else:
            error = json.load(self.curl.stdout)
        assert self.curl.stdout.read() == b"" and self.curl.wait() == 0, "the response ends properly"
        self.close()
        return error["code"], error["details"][0]["debug"]["reason"] if "details" in error else None, error["message"]
