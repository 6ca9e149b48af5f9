"""An OpenID Connect issuer on the loopback, and tokens and webhook signatures from third-party libraries."""
import json
import ssl
import subprocess

from . import clients, mock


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
        context = None
        if folder:
            self.ca_file, key_file = folder / "issuer.crt", folder / "issuer.key"
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                            "/CN=issuer", "-addext", "subjectAltName=IP:127.0.0.1", "-out", self.ca_file, "-keyout", key_file],
                           check=True, capture_output=True)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.ca_file, key_file)
        self.base = mock.Server(self.respond, tls=context, keep_alive=False).url

    def respond(self, request):
        self.paths.append(request.path)
        url = self.base + request.path.removesuffix("/.well-known/openid-configuration")
        document = {"issuer": url, "jwks_uri": self.base + "/keys", **self.document}
        request.reply(503 if self.down else 200, {"keys": self.keys} if request.path == "/keys" else document)
