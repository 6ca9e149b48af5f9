"""A cluster that runs apps/errand, and the unreliable external service that it calls."""
import ssl
import subprocess
import threading

from . import cluster as c
from . import apps, http, mock

ERRANDS = "errand.v1.Errands"
SECRET = "hocus-pocus-4711"
ACCOUNT = "acme-shop"  # inserted into a header like the secret, and part of each response
MARK = "ordinary-words"  # in an answer, too, and stored
STUBBORN = 10  # attempts


def certificates(folder, address):
    """An authority, and what it signed for the service and for the gateways: NAME.crt and NAME.key."""
    folder.mkdir()

    def openssl(*words):
        subprocess.run(["openssl", *words], cwd=folder, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    new_key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
    openssl("req", "-x509", *new_key, "-subj", "/CN=authority", "-days", "2", "-keyout", "authority.key", "-out", "authority.crt")
    for name in ("shelf", "gateway"):
        (folder / f"{name}.ext").write_text(f"subjectAltName=IP:{address}\n")
        openssl("req", *new_key, "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.csr")
        openssl("x509", "-req", "-in", f"{name}.csr", "-CA", "authority.crt", "-CAkey", "authority.key", "-CAcreateserial", "-days", "2",
                "-extfile", f"{name}.ext", "-out", f"{name}.crt")
    return folder


class Shelf:
    """errand.v1.Shelf, for clients with a certificate. What it does depends on the wish."""

    def __init__(self, keys):
        self.requests = []  # (wish, key, who asked), as they came
        self.never = threading.Event()
        self.held, self.undo = threading.Event(), threading.Event()  # answers to "hold" and "hold-undo" may go
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(keys / "shelf.crt", keys / "shelf.key")
        context.load_verify_locations(keys / "authority.crt")
        context.verify_mode = ssl.CERT_REQUIRED
        self.port = mock.Server(self.respond, "0.0.0.0", context).server_port

    def respond(self, request):
        assert request.path == "/api/errand.v1.Shelf/Get" and request.headers["Authorization"] == f"Bearer {SECRET}"
        wish = request.json()["name"]
        self.requests.append((wish, request.headers["Idempotency-Key"], request.client_address[0]))
        self.answer(request, wish, len(self.keys(wish)))

    def answer(self, request, wish, attempt):
        if wish == "busy" and attempt < 3:
            request.reply(503, {"code": "unavailable", "message": "later"}, {"Retry-After": "0"})
        elif wish == "breaks" and attempt < 3:
            request.close_connection = True
            if attempt == 2:
                request.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{")
        elif wish == "refused":
            request.reply(400, {"code": "failed_precondition", "message": f"{SECRET} has no credit"})
        elif wish.startswith("fails") and attempt % 3 != 0:  # two times of three
            request.close_connection = True
        elif wish == "stubborn" and attempt < STUBBORN:
            request.reply(400, {"code": "failed_precondition", "message": "not yet"})
        elif wish == "fits":  # outside_table.py has responses that don't
            request.reply(200, {"text": "x" * 200})
        elif wish.startswith("silent"):
            self.never.wait()
        else:
            if wish.startswith("hold"):
                (self.held if wish == "hold" else self.undo).wait()
            request.reply(200, {"text": f"{MARK}: {wish} for {ACCOUNT}", "price": "3"})

    def keys(self, wish):
        return [key for name, key, _ in list(self.requests) if name == wish]


def fetch(address, name, wish, headers=None):
    return http.call(address, ERRANDS, "Fetch", {"name": name, "wish": wish}, headers=headers)


def begin(cluster, deployed=True):
    """Three nodes on disk, two gateways. Returns the service, the file with the secret, and the gateways' file.
    Unless `deployed`, the nodes load the legacy variant of the module through the key `applications`."""
    folder = cluster.copy_application(apps.SOURCES / "errand")
    module = apps.build(folder if deployed else apps.drop_semantics(folder))
    (cluster.workdir / "store").mkdir()
    cluster.start_network()
    address = cluster.network.hosts["client"]
    tls = certificates(cluster.workdir / "tls", address)
    shelf = Shelf(tls)
    secret, services = cluster.workdir / "secret", cluster.workdir / "services"
    secret.write_text(SECRET + "\n")
    account = cluster.workdir / "account"
    account.write_text(ACCOUNT)
    services.write_text(f"[errand.v1.Shelf]\nurl = https://{address}:{shelf.port}/api\npause-ms = 10\n"
                        f"header = Authorization: Bearer ${{file:{secret}}}\nheader = X-Account: ${{file:{account}}}\n"
                        f"ca-file = {tls}/authority.crt\ncertificate-file = {tls}/gateway.crt\nkey-file = {tls}/gateway.key\n")
    cluster.start_rest(nodes=3, gateways=2, etcd=1, gateway_keys={"outside-file": services},
                       node_keys={**c.CALM, **({} if deployed else {"applications": module}),
                                  "store-url": f"dir:{cluster.workdir / 'store'}", "dump-interval-s": 0})
    if deployed:
        cluster.deploy(module)
    return shelf, secret, services
