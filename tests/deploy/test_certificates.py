"""`maroonctl cert`, its files in other TLS clients, and identities from a company's CA as docs/reference/identities.md describes them."""
import calendar
import contextlib
import http.server
import json
import os
import pathlib
import re
import shutil
import ssl
import threading
import time

import fake

CTL = fake.BUILD / "maroonctl"
NODE_NAME = "main.maroon.internal"
EC = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
CA = "basicConstraints = critical, CA:TRUE\nkeyUsage = keyCertSign"
NODE = f"subjectAltName = URI:maroon://main/node/n, DNS:{NODE_NAME}"


def cert(*words, status=0):
    return fake.run([CTL, "cert", *words], status)


def show(path):
    return json.loads(cert("show", path, "--json"))


def days_left(shown):
    return (calendar.timegm(time.strptime(shown["expires"], "%Y-%m-%dT%H:%M:%SZ")) - time.time()) / 86400


def contents(directory):
    return {path.name: path.read_text() for path in directory.iterdir() if path.is_file()}


def read(name):
    return pathlib.Path(name).read_text()


def write(name, text):
    pathlib.Path(name).write_bytes(text if isinstance(text, bytes) else text.encode())
    return name


def strict_context(protocol, identity):
    context = ssl.SSLContext(protocol)
    context.load_cert_chain(identity)
    context.load_verify_locations(identity)
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.connection.getpeercert()["subjectAltName"][0][1].encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@contextlib.contextmanager
def server(identity):
    """Yields the port of a server that responds with the client's URI name."""
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as listener:
        listener.socket = strict_context(ssl.PROTOCOL_TLS_SERVER, identity).wrap_socket(listener.socket, server_side=True)
        threading.Thread(target=listener.serve_forever, args=[0.01], daemon=True).start()
        yield listener.server_port
        listener.shutdown()


def curl(identity, port, status=0):
    return fake.run(["curl", "-sS", "--noproxy", "*", "--cert", identity, "--cacert", identity, "--connect-to", f"::127.0.0.1:{port}",
                     f"https://{NODE_NAME}/"], status)


def check_clients(node, client):
    with server(node) as port:
        assert curl(client, port).startswith("maroon://main/")
        with strict_context(ssl.PROTOCOL_TLS_CLIENT, client).wrap_socket(ssl.socket(), server_hostname=NODE_NAME) as connection:
            connection.connect(("127.0.0.1", port))
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b"maroon://main/" in connection.recv(1000)


def commands(tree):
    certs = tree.path / "new/certs"
    assert "identity-file" in cert("init", certs)
    modes = {path.name: path.stat().st_mode & 0o777 for path in (certs, *certs.iterdir())}
    assert modes == {"certs": 0o700, "ca.key": 0o600, "ca.crt": 0o644, "node.pem": 0o600, "gateway.pem": 0o600, "admin.pem": 0o600}, modes
    node = show(certs / "node.pem")
    assert (node["name"], node["roles"], node["cluster"], node["expires"]) == ("node", ["node"], "main", None), node
    assert "Jan  1 00:00:00 1970" in fake.run(["openssl", "x509", "-in", certs / "node.pem", "-noout", "-startdate"])
    assert json.loads(cert("init", tree.path / "other", "--cluster", "other", "--json"))["cluster"] == "other"
    assert "cluster  other" in cert("show", tree.path / "other/admin.pem")

    ci = json.loads(cert("issue", certs, "ci", "--role", "deploy", "--role", "read", "--days", 20, "--host", "a.example,::1", "--json"))
    assert ci == show(certs / "ci.pem") and ci["ca"] == node["ca"], ci
    assert (ci["roles"], ci["hosts"]) == (["read", "deploy"], ["a.example", "::1"]) and not ci["warnings"], ci
    before = contents(certs)
    for status, cause, *words in (
            (1, "already exists", "init", certs),
            (1, "--replace", "issue", certs, "ci", "--role", "read"),
            (1, "cert init", "issue", tree.path, "a", "--role", "read"),
            (2, "--role is required", "issue", certs, "a"),
            (2, "unknown role", "issue", certs, "a", "--role", "read,root"),
            (2, "cannot name", "issue", certs, "../a", "--role", "read"),
            (2, "cannot name", "issue", certs, "a" * 64, "--role", "read"),
            (2, "--days", "issue", certs, "a", "--role", "read", "--days", 0),
            (2, "reserved", "issue", certs, "a", "--role", "read", "--host", "a.example,MAIN.maroon.Internal"),
            (2, "not a DNS name", "issue", certs, "a", "--role", "read", "--host", f"{NODE_NAME}."),
            (2, "not a DNS name", "issue", certs, "a", "--role", "read", "--host", "*.maroon.internal"),
            (2, "at most 16 hosts", "issue", certs, "a", "--role", "read", "--host", ",".join("a" * 17)),
            (2, "trust, switch or drop", "rotate", certs),
            (1, "the key of a CA", "show", certs / "ca.key"),
            (1, "no private key", "show", certs / "ca.crt"),
            (1, "tls.key", "show", certs)):
        assert cause in cert(*words, status=status), words
    assert contents(certs) == before
    cert("issue", certs, "a" * 63, "--role", "read", "--days", 36500, "--host", ",".join("a" * 16))
    cert("issue", certs, "ci", "--role", "read", "--replace")
    replaced = show(certs / "ci.pem")
    assert replaced["roles"] == ["read"] and round(days_left(replaced)) == 20 and replaced["hosts"] == ci["hosts"], replaced
    replaced = json.loads(cert("issue", certs, "ci", "--role", "read", "--replace", "--days", 50, "--json"))
    assert round(days_left(replaced)) == 50 and replaced["hosts"] == ci["hosts"], replaced
    assert json.loads(cert("issue", certs, "ci", "--role", "read", "--replace", "--host", "b.example", "--json"))["hosts"] == ["b.example"]
    assert "never expires" in cert("issue", certs, "admin", "--role", "admin", "--replace")

    for program in ("maroon-node", "maroon-gateway"):
        said = fake.run(["env", f"MAROON_IDENTITY_FILE={certs}/admin.pem", fake.BUILD / program, "--check-config"], 2)
        assert "has the role admin" in said and "environment variable MAROON_IDENTITY_FILE" in said, said
    said = fake.run(["env", "MAROON_ADMIN=127.0.0.1:1,127.0.0.1:2", fake.BUILD / "maroon-node", "--check-config"], 2)
    assert "unset it" in said and "(environment variable MAROON_ADMIN)" in said, said

    cert("issue", certs, NODE_NAME, "--role", "data", "--host", "127.0.0.1")
    with server(certs / f"{NODE_NAME}.pem") as port:  # a name must not pass for a node's DNS name
        curl(certs / "ci.pem", port, status=60)


def rotation(tree):
    certs = tree.path / "certs"

    def rotate(step, status=0):
        return cert("rotate", certs, "--step", step, status=status)

    def state(name):
        shown = show(certs / f"{name}.pem")
        return shown["ca"], [ca["id"] for ca in shown["trusted_cas"]]

    def interrupt(step):
        """A directory in the way of its temporary file stops the step at gateway.pem."""
        (certs / "gateway.pem.tmp").mkdir()
        assert "run the step again" in rotate(step, 1) and state("admin") != state("gateway")
        (certs / "gateway.pem.tmp").rmdir()

    def key():
        return (certs / "ci.pem").read_text().split("BEGIN PRIVATE KEY")[1]

    cert("init", certs)
    cert("init", tree.path / "other")
    shutil.copy(tree.path / "other/node.pem", certs / "foreign.pem")
    cert("issue", certs, "ci", "--role", "read,data", "--days", 90, "--host", "r0.example,10.0.0.1")
    (certs / "node.pem").chmod(0o640)
    first, first_key, old = show(certs / "ci.pem"), key(), state("node")[0]
    previous = shutil.copytree(certs, tree.path / "start")
    assert "no rotation is in progress" in rotate("switch", 1) and "no rotation is in progress" in rotate("drop", 1)

    for step, following, wrong in (("trust", "switch", "drop"), ("switch", "drop", "trust"), ("drop", None, "switch")):
        interrupt(step)
        if following:
            assert "gateway.pem has missed the step" in rotate(following, 1)
        cert("issue", certs, f"during-{step}", "--role", "read")
        assert "skipping" in (said := rotate(step)) and f"security --step {step}" in said and "revoked name, delete" in said, said
        new = state("node")[1][-1]
        expected = {"trust": (old, [old, new]), "switch": (new, [old, new]), "drop": (new, [new])}[step]
        assert new != old and all(state(name) == expected for name in ("admin", "ci", "gateway", "node", f"during-{step}"))
        assert (key() == first_key) == (step == "trust")
        done = contents(certs)
        assert "out of order" in rotate(wrong, 1)
        if following:
            again = json.loads(cert("rotate", certs, "--step", step, "--json").splitlines()[-1])
            assert (again["next_step"], again["skipped"]) == (following, [str(certs / "foreign.pem")]), again
        assert contents(certs) == done
        check_clients(certs / "node.pem", previous / "ci.pem")
        check_clients(previous / "node.pem", certs / "ci.pem")
        previous = shutil.copytree(certs, tree.path / step)

    last = show(certs / "ci.pem")
    assert all(last[field] == first[field] for field in ("name", "roles", "cluster", "hosts", "expires")), last
    assert (certs / "node.pem").stat().st_mode & 0o777 == 0o640
    assert (certs / "foreign.pem").read_text() == (tree.path / "other/node.pem").read_text()
    with server(tree.path / "start/node.pem") as port:
        curl(certs / "ci.pem", port, status=60)
    assert round(days_left(json.loads(cert("issue", certs, "ci", "--role", "read", "--replace", "--json")))) == 90


def sign(name, issuer, extensions, key=EC, flags=()):
    """Writes NAME.key and NAME.crt, and returns both. Without an issuer, the certificate is self-signed."""
    fake.run(["openssl", "req", "-new", *key, "-nodes", "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", "request"])
    signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"] if issuer else ["-signkey", f"{name}.key"]
    fake.run(["openssl", "x509", "-req", "-in", "request", *signer, "-days", 400, "-extfile", write("extensions", extensions), *flags,
              "-out", f"{name}.crt"])
    return read(f"{name}.crt") + read(f"{name}.key")


def company(tree):
    def check(text, status=0):
        return fake.run([fake.BUILD / "maroon-node", "--check-config", "--identity-file", write("test.pem", text)], status)

    def trusted(path):
        shown = show(path)
        assert shown["ca"] and not shown["warnings"], shown
        return [ca["subject"] for ca in shown["trusted_cas"]]

    def convert(name, *flags):
        return fake.run(["openssl", "pkey", "-in", f"{name}.key", *flags])

    os.chdir(tree.path)
    sign("root", None, CA, ["-newkey", "rsa:2048"])
    page = (fake.ROOT / "docs/reference/identities.md").read_text()
    recipe = re.search(r"```sh\n(umask.*?)```", page, re.S).group(1)
    fake.run(["sh", "-ec", re.search(r"```sh\n(openssl req -x509.*?)```", page, re.S).group(1) + f'PATH="{fake.BUILD}:$PATH"\n{recipe}'])
    check_clients("node.pem", "node.pem")
    sign("maroon-ca", "root", CA)
    assert "roles    node" in fake.run(["sh", "-ec", f'PATH="{fake.BUILD}:$PATH"\n{recipe}'])
    root, ca, leaf, key, node = map(read, ("root.crt", "maroon-ca.crt", "node.crt", "node.key", "node.pem"))
    check(node)
    assert trusted("node.pem") == ["CN=maroon-ca"] and trusted(write("all.pem", root + key + ca + leaf)) == ["CN=root"]
    check_clients(write("full.pem", node + root), "full.pem")
    assert "missing CA or intermediate" in show(write("gap.pem", leaf + root + key))["warnings"][0]

    rsa = sign("rsa", "maroon-ca", NODE, ["-newkey", "rsa:2048"])
    described = fake.run(["openssl", "x509", "-in", "node.crt", "-text"])
    for text in (rsa + ca, read("rsa.crt") + convert("rsa", "-traditional") + ca,
                 fake.run(["openssl", "ecparam", "-name", "prime256v1"]) + convert("node", "-traditional") + leaf + ca,
                 sign("ed", "maroon-ca", NODE, ["-newkey", "ed25519"]) + ca,
                 "\ufeff" + node.replace("\n", "\r\n"), f"Bag Attributes\n{key}\n{described}# the CA\n{ca}{ca.strip()}"):
        check(text)

    for name, text in (("tls.key", key), ("tls.crt", leaf + ca), ("ca.crt", root)):  # as a mounted Secret
        tree.write(f"secret/..2026/{name}", text)
        tree.link(f"secret/{name}", f"..data/{name}")
    tree.link("secret/..data", "..2026")
    assert trusted("secret") == ["CN=root"]
    write("secret/ca.crt", ca)
    assert trusted("secret") == ["CN=maroon-ca"]

    def issued(extensions, issuer="maroon-ca", **options):
        return sign("bad", issuer, extensions, **options) + ca

    assert "lacks the DNS name" in cert("show", write("nameless.pem", issued("subjectAltName = URI:maroon://main/node/n")), status=1)
    assert not show(write("week.pem", issued(NODE, flags=["-days", 7])))["warnings"]
    write("old.pem", issued(NODE, flags=["-days", 0]))
    time.sleep(1.1)  # it is valid in the second of its issue
    assert "expired at" in cert("show", "old.pem", status=1) and not json.loads(cert("show", "old.pem", "--json", status=1))["usable"]
    said = fake.run([fake.BUILD / "maroon-node", "--preflight", "--identity-file", "old.pem"], 1)
    assert re.search(r"^fail +identity .* expired at", said, re.M), said
    assert re.search(rf"^ok +trusted ca +{show('node.pem')['ca'][:8]},", said, re.M), said
    cert("init", "certs")
    shutil.copy("node.pem", "certs")
    assert "add --days" in cert("issue", "certs", "node", "--role", "node", "--replace", status=1)

    many = "".join(sign(f"ca{i}", None, CA).split("-----BEGIN PRIVATE")[0] for i in range(4))
    check(node + many[many.index("-----BEGIN", 1):])
    for cause, text in (
            ("key is encrypted", leaf + ca + convert("node", "-aes256", "-passout", "pass:secret")),
            ("key is encrypted", leaf + ca + convert("node", "-traditional", "-aes256", "-passout", "pass:secret")),
            ("does not belong", leaf + ca + read("rsa.key")),
            ("more than one private key", node + read("rsa.key")),
            ("no private key", leaf + ca),
            ('no CA certificate; add that of the issuer, "CN=maroon-ca"', leaf + key),
            ("a CA's key", read("maroon-ca.key")),
            ("the key of a CA", read("maroon-ca.key") + ca + root),
            ("no URI name", issued(f"subjectAltName = DNS:{NODE_NAME}, URI:spiffe://main/node")),
            ("more than one maroon:// URI", issued(f"{NODE}, URI:maroon://main/admin/n")),
            ("does not have the form", issued("subjectAltName = URI:maroon://main/node")),
            ("the ROLES", issued("subjectAltName = URI:maroon://main/root/n")),
            ("lacks the DNS name", issued("subjectAltName = URI:maroon://main/node/n")),
            ("only nodes may have", issued("subjectAltName = URI:maroon://main/read/n, DNS:*.maroon.internal")),
            ("CA:FALSE", issued(f"{NODE}\nbasicConstraints = CA:TRUE")),
            ("is not a CA", issued(NODE, "node") + leaf),
            ("lacks clientAuth", issued(f"{NODE}\nextendedKeyUsage = serverAuth")),
            ("lacks serverAuth", issued(f"{NODE}\nextendedKeyUsage = clientAuth")),
            ("lacks digitalSignature", issued(f"{NODE}\nkeyUsage = keyAgreement")),
            ("too weak", issued(NODE, key=["-newkey", "rsa:1024"])),
            ("SHA-1", issued(NODE, flags=["-sha1"])),
            ("too many for a handshake", issued(f"{NODE}\nnsComment = {'x' * 3000}")),
            ("more than 4 trusted CAs", node + many),
            ("no END line", node[:-40]),
            ("line 1: the certificate is damaged", leaf.replace("\nMI", "\nXX", 1) + ca + key),
            ("UTF-16", node.encode("utf-16")),
            ("not in PEM format", ssl.PEM_cert_to_DER_cert(leaf)),
            ("is empty", ""),
            ("more than 65536 bytes", node + " " * 65536)):
        said = check(text, 2)
        assert said.startswith("maroon-node: identity-file: test.pem: ") and cause in said, (cause, said)
    os.chdir(fake.ROOT)


fake.main(commands, rotation, company)
