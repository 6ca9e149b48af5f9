"""Identities for secured test clusters. maroonctl makes the valid ones, and openssl makes those that maroonctl would not issue.

    identities = Identities(ctl, directory, "test")        # ca.key, node.pem, gateway.pem, admin.pem
    identities.issue("ci", "read,deploy")                  # returns the path of ci.pem
    http.request(admin, "/v1/status", tls=identities.client("ci"))

Cluster(secure=True) and Solo(..., secure=True) make theirs as `cluster.identities`."""
import datetime
import functools
import pathlib
import re
import ssl
import subprocess
import tempfile

from .http import Tls

OPENSSL_CA = """
[ca]
default_ca = test
[test]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
basicConstraints = critical,CA:FALSE
keyUsage = critical,digitalSignature
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = @names
[names]
"""


def certificates(path):
    """The PEM certificates in a file. An identity has its own certificate first, and then the CAs."""
    return re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", path.read_text(), re.S)


def write_private(path, text):
    """Replaces the file atomically, because a running program may read it at any time."""
    new = path.with_name(f".{path.name}.new")
    new.touch(mode=0o600)
    new.write_text(text)
    return new.replace(path)


@functools.lru_cache(maxsize=64)
def _context(trusted, path, _content):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=trusted)
    if path:
        context.load_cert_chain(path)
    return context


def client(path, cluster):
    """TLS settings for the admin ports of a cluster, with the identity in this file."""
    return Tls(_context("".join(certificates(path)[1:]), path, path.read_text()), f"{cluster}.maroon.internal")


class Identities:
    def __init__(self, ctl, directory, cluster):
        """Runs `maroonctl cert init`, unless the directory already has a CA."""
        self.ctl, self.directory, self.cluster = ctl, pathlib.Path(directory), cluster
        self.node, self.gateway, self.admin = map(self.path, ("node", "gateway", "admin"))
        if not (self.directory / "ca.key").exists():
            self._cert("init", "--cluster", cluster)

    def _cert(self, command, *words):
        done = subprocess.run([self.ctl, "cert", command, self.directory, *map(str, words)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def path(self, name):
        return self.directory / f"{name}.pem"

    def issue(self, name, roles, *flags):
        self._cert("issue", name, "--role", roles, *flags)
        return self.path(name)

    def rotate(self, step):
        return self._cert("rotate", "--step", step)

    def client(self, identity="admin"):
        """For http.request(tls=...). `identity` is a name in this directory, a path, or None for TLS without a certificate.
        The client always trusts this CA, so that it is the server that refuses a bad identity."""
        path = self.path(identity) if isinstance(identity, str) else identity
        trusted = "".join(certificates(self.admin)[1:])
        return Tls(_context(trusted, path, path and path.read_text()), f"{self.cluster}.maroon.internal")

    # Invalid identities. They are stored beside the directory, where `cert rotate` does not see them.

    def _beside(self, name):
        return self.directory.with_name(f"{self.directory.name}-{name}")

    def foreign(self, name, roles):
        """An identity with this cluster's name from another CA. It trusts both CAs, so only its peer refuses."""
        other = Identities(self.ctl, self._beside("foreign"), self.cluster)
        issued = other.path(name) if other.path(name).exists() else other.issue(name, roles)
        return write_private(self._beside(f"foreign-{name}.pem"), issued.read_text() + "".join(certificates(self.admin)[1:]))

    def expired(self, name, roles):
        return self.sign(name, roles, valid_s=(-7200, -3600))

    def sign(self, name, roles, cluster=None, valid_s=(-3600, 86400)):
        """An identity that openssl signs with this CA, for any cluster name. `valid_s` is its validity in seconds from now.
        Not for use in the middle of a rotation."""
        cluster = cluster or self.cluster
        ca = certificates(self.admin)[-1]
        names = f"URI = maroon://{cluster}/{roles}/{name}\n" + (f"DNS = {cluster}.maroon.internal\n" if roles == "node" else "")
        now = datetime.datetime.now(datetime.timezone.utc)
        start, end = ((now + datetime.timedelta(seconds=offset)).strftime("%y%m%d%H%M%SZ") for offset in valid_s)
        with tempfile.TemporaryDirectory() as work:
            work = pathlib.Path(work)
            for file, text in (("ca.cnf", OPENSSL_CA + names), ("ca.crt", ca), ("index", "")):
                (work / file).write_text(text)
            for command in (["req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                             "-keyout", "key", "-out", "request"],
                            ["ca", "-batch", "-notext", "-config", "ca.cnf", "-cert", "ca.crt", "-keyfile",
                             (self.directory / "ca.key").resolve(), "-startdate", start, "-enddate", end, "-in", "request", "-out", "crt"]):
                done = subprocess.run(["openssl", *command], cwd=work, capture_output=True, text=True, check=False)
                assert done.returncode == 0, done
            return write_private(self._beside(f"{name}.pem"), (work / "key").read_text() + (work / "crt").read_text() + ca)
