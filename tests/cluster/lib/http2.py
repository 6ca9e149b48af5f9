"""Raw HTTP/2 frames, for behavior that no client library shows. It does not decode response headers."""
import collections
import socket
import struct

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, _, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM = ACK = 1
END_HEADERS = 4
INTERNAL_ERROR, REFUSED_STREAM, CANCEL = 2, 7, 8

Frame = collections.namedtuple("Frame", "kind flags stream payload")


def frame(kind, flags=0, stream=0, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def literal(text):
    length, rest = bytes([min(len(text), 127)]), len(text) - 127
    while rest >= 0:
        length += bytes([rest & 127 | (128 if rest > 127 else 0)])
        rest = rest >> 7 or -1
    return length + text.encode()


def head(method, path, *headers):
    fields = ((":method", method), (":scheme", "http"), (":authority", "localhost"), (":path", path), *headers)
    return b"".join(b"\0" + literal(name) + literal(value) for name, value in fields)


def get(stream, path, *headers):
    return frame(HEADERS, END_HEADERS | END_STREAM, stream, head("GET", path, *headers))


def post(stream, path, body):
    """`body` is JSON that fits one frame."""
    return (frame(HEADERS, END_HEADERS, stream, head("POST", path, ("content-type", "application/json")))
            + frame(DATA, END_STREAM, stream, body))


def reset(stream):
    return frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL))


def number(payload):
    """The error code of RST_STREAM, or the last stream id of GOAWAY."""
    return int.from_bytes(payload[:4], "big")


class Connection:
    def __init__(self, address, window=None, context=None):
        """`window` is the initial flow-control window of responses."""
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=120)
        if context:
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        self.input = self.socket.makefile("rb")
        self.send(PREFACE + frame(SETTINGS, payload=b"" if window is None else struct.pack(">HI", 4, window))
                  + frame(WINDOW_UPDATE, payload=struct.pack(">I", 1 << 30)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def frames(self):
        """Yields frames until the connection ends."""
        try:
            while len(header := self.input.read(9)) == 9:
                yield Frame(*struct.unpack(">BBI", header[3:]), self.input.read(int.from_bytes(header[:3], "big")))
        except ConnectionResetError:
            pass

    def until(self, kind):
        return next(found for found in self.frames() if found.kind == kind)

    def body(self, stream):
        body = b""
        for found in self.frames():
            if found.stream == stream:
                assert found.kind != RST_STREAM, found
                body += found.payload if found.kind == DATA else b""
                if found.kind in (DATA, HEADERS) and found.flags & END_STREAM:
                    return body
        raise EOFError(f"stream {stream} has no response")
