"""External calls trust the system's authorities, in its bundle or its directory, but don't load the bundle for every connection."""
import shutil
import ssl
import subprocess

from lib import http, mock, scenario
from lib.courier import Site
from lib.errand import certificates


def outside_authorities(cluster):
    keys, system = certificates(cluster.workdir / "tls", "127.0.0.1"), cluster.workdir / "system"
    authority, unrelated, bundle = keys / "authority.crt", keys / "gateway.crt", system / "ca-certificates.crt"
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(keys / "shelf.crt", keys / "shelf.key")
    service = mock.Server(lambda request: request.reply(200, {"text": "done"}), tls=context)
    site = Site(cluster, f"[courier.v1.Keyless]\nurl = {service.url}\nidempotency-header = none\nattempts = 1\nwait-for-s = 0\n")
    system.mkdir()
    site.gateway.command[:0] = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/ssl/certs && exec "$@"', str(system)]

    def restart():
        assert site.gateway.stop() == 0
        site.gateway.start()
        site.wait_ready()
        site.wait(lambda: site.service.encode() in http.request(site.address, "/v1/services").body, "the gateway knows the application")

    def outcome():
        result = site.result(site.begin("Call", {"route": "ROUTE_KEYLESS"}))
        return result.get("code") or result["result"]["text"]
    shutil.copy(unrelated, bundle)
    restart()
    assert outcome() == "unavailable"
    link = system / (subprocess.check_output(["openssl", "x509", "-hash", "-noout", "-in", authority], text=True).strip() + ".0")
    link.symlink_to(authority)
    assert outcome() == "done", "an authority that is only in the directory"
    link.unlink()
    assert outcome() == "unavailable"
    shutil.copy(authority, bundle)
    assert outcome() == "done", "an authority that is new in the bundle"
    restart()
    assert outcome() == "done"
    shutil.copy(unrelated, bundle)
    assert outcome() == "done", "the bundle is cached"


if __name__ == "__main__":
    scenario.need_root()
    scenario.application(outside_authorities, root=False)
