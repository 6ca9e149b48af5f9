"""Self-signed certificates for localhost, and TLS clients that trust them."""
import ssl
import subprocess


def make_certificate(directory, name, days=30, key=("ec", "-pkeyopt", "ec_paramgen_curve:P-256")):
    """Returns the paths of the certificate and of its key."""
    paths = directory / f"{name}.crt", directory / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", *key, "-nodes", "-days", str(days), "-subj", f"/CN={name}", "-addext",
                    "subjectAltName=DNS:localhost,IP:127.0.0.1", "-out", paths[0], "-keyout", paths[1]], check=True, capture_output=True)
    return paths


def client_context(*certificates, alpn=()):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for certificate in certificates:
        context.load_verify_locations(certificate)
    if alpn:
        context.set_alpn_protocols(alpn)
    return context
