"""Chromium with connect-web calls a gateway from another origin, by gRPC-Web and Connect, over HTTP/2 and TLS. A page of an origin that
is not allowed executes nothing."""
import queue
import shutil
import ssl
import subprocess
import tempfile
import urllib.request

from lib import clients, local, mock, scenario, stock
from lib.process import Process, wait_until
from lib.solo import Solo


def serve_page(script, seen):
    def respond(request):
        if request.command == "POST":
            seen.put(request.json())
            request.reply(204)
        elif request.path == "/page.js":
            request.reply(200, script, {"Content-Type": "text/javascript"})
        else:
            request.reply(200, '<!doctype html><script src="/page.js"></script>')
    return mock.Server(respond).server_port


def run(cluster, scripts):
    solo = Solo(cluster, local.free_port())
    stock.deploy(solo)
    stock.generate(scripts)
    script = subprocess.run([scripts / "node_modules/.bin/esbuild", "--bundle", scripts / "browser_page.mjs"], check=True,
                            stdout=subprocess.PIPE).stdout
    allowed_seen, foreign_seen = queue.Queue(), queue.Queue()
    allowed, foreign = (f"http://127.0.0.1:{serve_page(script, seen)}" for seen in (allowed_seen, foreign_seen))
    certificate, key = cluster.workdir / "certificate.pem", cluster.workdir / "key.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=gateway",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    gateway, port = stock.add_gateway(cluster, solo, 2, "--http-certificate-file", certificate, "--http-key-file", key,
                                      "--http-allowed-origins", allowed)
    url, trust = f"https://127.0.0.1:{port}", ssl.create_default_context(cafile=certificate)
    wait_until(lambda: urllib.request.urlopen(f"{url}/readyz", context=trust).status == 200, 300, "it is ready", alive=[gateway])

    def visit(origin, seen):
        # The resolver rule keeps Chromium's own background requests on this machine.
        browser = Process("chromium", [
            "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--ignore-certificate-errors", "--remote-debugging-port=0",
            f"--user-data-dir={tempfile.mkdtemp(dir=scripts)}", f"{origin}/?gateway={url}"], cluster.workdir)
        cluster.others.append(browser.start())
        wait_until(lambda: not seen.empty(), 240, "the page has finished", alive=[browser, gateway])
        browser.kill()
        cluster.others.remove(browser)
        return seen.get()

    assert "Failed to fetch" in visit(foreign, foreign_seen)["failed"]
    assert solo.call(stock.SERVICE, "Look", {"id": 1}, {"maroon-read": "latest"}).json()["count"] == "0"
    expected = {"intact": True, "count": 1, "encoding": "gzip", "hasIds": True, "errors": [[9, "OUT_OF_STOCK"], [12, "NOT_FOUND"]]}
    seen = visit(allowed, allowed_seen)
    assert seen == {"web": expected, "connect": expected, "health": 1}, seen


if __name__ == "__main__":
    if not shutil.which("chromium"):
        scenario.skip("needs chromium (deploy/install-deps.sh browser)")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as parent:
        directory = clients.prepare(parent)
        scenario.application(lambda cluster: run(cluster, directory), root=False)
