"""Debian's nginx with deploy/nginx.conf."""
import os
import shutil

from . import clients, http, scenario, tls
from .process import Process, wait_until

PROGRAM = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")


def require():
    if not PROGRAM:
        scenario.skip("needs nginx (deploy/install-deps.sh servers)")


def start(cluster, port, gateway, more=""):
    """Serves TLS for every host name on 127.0.0.1:port, with `more` in the server block. Returns the http.Tls for requests."""
    certificate, key = tls.make_certificate(cluster.workdir, "nginx")
    server = (clients.ROOT / "deploy/nginx.conf").read_text()
    for old, new in (("listen 443 ssl;", f"listen 127.0.0.1:{port} ssl;"), ("listen [::]:443 ssl;", more), ("127.0.0.1:5000", gateway),
                     ("/etc/maroon/tls/fullchain.pem", str(certificate)), ("/etc/maroon/tls/privkey.pem", str(key))):
        assert old in server, old
        server = server.replace(old, new)
    folders = "".join(f"{name}_temp_path .;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    file = cluster.workdir / "nginx.conf"
    file.write_text(f"daemon off; master_process off; pid nginx.pid; user root; events {{}}\nhttp {{ access_log off; {folders}\n{server}}}")
    nginx = Process("nginx", [PROGRAM, "-e", "stderr", "-p", cluster.workdir, "-c", file], cluster.workdir).start()
    cluster.others.append(nginx)
    trust = http.Tls(tls.client_context(certificate), "localhost")
    wait_until(lambda: http.request(f"127.0.0.1:{port}", "/readyz", tls=trust).status == 200, 120, "nginx is ready", alive=[nginx])
    return trust
