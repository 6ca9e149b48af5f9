"""The mock HTTP server. Pass it a function, or override `respond`:

    server = mock.Server(lambda request: request.reply(200, {"id": request.json()["id"]}))

Each connection has its own thread. If `respond` returns without calling `reply`, the connection is closed after whatever it wrote to
`request.wfile`. The server runs until the test ends, or until the end of a `with` block."""
import http.server
import json
import ssl
import sys
import threading


class Request(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def setup(self):
        super().setup()
        self.protocol_version = "HTTP/1.1" if self.server.keep_alive else "HTTP/1.0"

    def do_POST(self):
        length = int(self.headers.get("Content-Length", 0))
        self.body, self.replied = self.rfile.read(length), False
        if len(self.body) == length:
            self.server.respond(self)
        self.close_connection |= not self.replied

    do_GET = do_PATCH = do_POST

    def json(self):
        return json.loads(self.body)

    def reply(self, status, content=None, headers=None):
        """Sends a string as HTML, bytes as JSON that is already encoded, None as no body, and anything else as JSON."""
        text = "" if content is None else content if isinstance(content, (str, bytes)) else json.dumps(content)
        body = text.encode() if isinstance(text, str) else text
        usual = {"Content-Type": "text/html" if isinstance(content, str) else "application/json", "Content-Length": len(body)}
        self.send_response(status)
        for name, value in {**(usual if status != 204 else {}), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
        self.replied = True

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, respond=None, host="127.0.0.1", tls=None, keep_alive=True):
        """Listens on a free port. `tls` is an ssl.SSLContext."""
        super().__init__((host, 0), Request)
        self.respond, self.keep_alive = respond or self.respond, keep_alive
        self.address = f"{host}:{self.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.address}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], (ConnectionError, ssl.SSLError)):  # scenarios kill clients in the middle of requests
            super().handle_error(request, client_address)

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
