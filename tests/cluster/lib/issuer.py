"""An OpenID Connect issuer on the loopback, and tokens and webhook signatures from third-party libraries."""
import json
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from . import clients


class Signer:
    """Runs clients/sign.mjs."""
    def __init__(self, workdir):
        self.process = subprocess.Popen(["node", clients.prepare(workdir) / "sign.mjs"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)

    def __call__(self, operation, **arguments):
        print(json.dumps({"operation": operation, **arguments}), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def close(self):
        self.process.communicate()


class Issuer:
    """Serves the discovery document of each URL below `base`, and one key set. With `folder` it uses TLS, and writes `ca_file` there."""
    def __init__(self, keys, folder=None):
        self.keys, self.down, self.document, self.paths = keys, False, {}, []
        issuer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                issuer.paths.append(self.path)
                url = issuer.base + self.path.removesuffix("/.well-known/openid-configuration")
                document = {"issuer": url, "jwks_uri": issuer.base + "/keys", **issuer.document}
                body = json.dumps({"keys": issuer.keys} if self.path == "/keys" else document).encode()
                self.send_response(503 if issuer.down else 200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None  # the gateway cancels its requests when it reloads
        self.base = f"http{'s' if folder else ''}://127.0.0.1:{self.server.server_port}"
        if folder:
            self.ca_file, key_file = folder / "issuer.crt", folder / "issuer.key"
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                            "/CN=issuer", "-addext", "subjectAltName=IP:127.0.0.1", "-out", self.ca_file, "-keyout", key_file],
                           check=True, capture_output=True)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.ca_file, key_file)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
