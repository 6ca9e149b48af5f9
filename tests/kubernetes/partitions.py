"""Two partitions of the application vault/, each with a worker, behind Traefik. Both releases share one file of values."""
import json
import secrets

import cluster
from cluster import ADDRESS, WORK, get, kubectl, run, wait_until
from releases import API_KEY, CHART, COMMON, SMALL, create_identities, create_secret, helm, pods, report, wait_for_pods

NUMBERS = range(2)
PORT = 8443
DOMAIN = "vault.example"
TRANSFERS = 10
OUTSIDE = f"""[vault.v1.Partner]
url = http://vault{{partition}}-maroon-gateway:5000
service = vault.v1.Teller
encoding = proto
header = Authorization: Bearer {API_KEY}
"""
VALUES = {
    **COMMON,
    "nodes": {**COMMON["nodes"], "replicas": 1},
    "gateways": {"replicas": 1, "resources": SMALL, "authSecret": "gateway-auth", "outsideSecret": "outside",
                 "ingress": {"hosts": [f"p{{partition}}.{DOMAIN}", DOMAIN], "tlsSecret": "ingress-tls"}},
    "workers": [{"name": "vault", "services": ["vault.v1.Printer", "vault.v1.Statements"], "image": cluster.WORKER_IMAGE,
                 "secret": "worker", "envSecret": "worker-env", "replicas": 1, "resources": SMALL}],
}


def start_ingress_controller():
    certificate, key = cluster.make_certificate("ingress", f"DNS:{DOMAIN}", f"DNS:*.{DOMAIN}")
    kubectl("create", "secret", "tls", "ingress-tls", f"--cert={certificate}", f"--key={key}")
    cluster.start_daemon("traefik", "traefik", "--providers.kubernetesingress", f"--entrypoints.https.address={ADDRESS}:{PORT}",
                         "--entrypoints.https.http.tls", "--global.checknewversion=false", "--log.level=INFO")


def install():
    create_secret("outside", f"--from-literal=outside.conf={OUTSIDE}")
    create_secret("worker", f"--from-literal=secret={secrets.token_hex(16)}\n{secrets.token_hex(16)}\n")
    create_secret("worker-env", f"--from-literal=MAROON_WORKER_API_KEY={API_KEY}")
    values = cluster.write("vault.json", VALUES)
    for number in NUMBERS:
        name = f"vault{number}"
        certs = create_identities(name, f"{name}-maroon")
        helm("install", name, CHART, "--values", values, f"--set=cluster.name={name},cluster.partition={number}")
        node = get("pod", f"{name}-maroon-node-0")["status"]["podIP"]
        cluster.write(f"p{number}.conf", f"admin = {node}:9100\nidentity-file = {certs}/admin.pem\n")


def maroonctl(*words, numbers=NUMBERS, **options):
    return run("maroonctl", *words, "--partitions", ",".join(str(WORK / f"p{number}.conf") for number in numbers), **options)


def post(host, path, request):
    """Returns the status, the headers and the body of a response from the ingress controller."""
    done = run("curl", "--silent", "--max-time", "120", "--cacert", WORK / "ingress.crt", "--resolve", f"{host}:{PORT}:{ADDRESS}",
               "--oauth2-bearer", API_KEY, "--json", json.dumps(request), "--write-out", "%{stderr}%{http_code} %{header_json}",
               f"https://{host}:{PORT}{path}", check=False)
    status, headers = done.stderr.split(" ", 1)
    return int(status), json.loads(headers), done.stdout


def call(number, method, **request):
    status, _, body = post(f"p{number}.{DOMAIN}", method if method.startswith("/") else f"/vault.v1.Teller/{method}", request)
    assert status == 200, f"{method} in partition {number}: status {status}: {body}"
    return json.loads(body)


def balances():
    return [call(number, "Balance", account=f"p{number}.ann").get("balance", 0) for number in NUMBERS]


def deploy():
    command = ("app", "deploy", WORK / "vault/vault.wasm", "--yes")
    assert "partition 0 is missing" in maroonctl(*command, numbers=[1], check=False).stderr
    assert "active in 2 of 2 partitions" in maroonctl(*command).stdout
    maroonctl("set", "partitions", len(NUMBERS))
    for number in NUMBERS:
        wait_until(f"the ingress reaches the application in partition {number}",
                   lambda: post(f"p{number}.{DOMAIN}", "/vault.v1.Teller/Balance", {"account": f"p{number}.ann"})[0] == 200)


def send(number, amount):
    """Sends money to the other partition. Returns the name of the pod that ran the action."""
    receipt = call(number, "Send", **{"from": f"p{number}.ann", "to": f"p{1 - number}.ann", "amount": amount})
    assert receipt["amount"] == amount and receipt["pod"].startswith(f"vault{number}-maroon-worker-vault-"), receipt
    return receipt["pod"]


def transfer():
    call(0, "Deposit", account="p0.ann", amount=1000)
    writers = {send(0, 30) for _ in range(TRANSFERS)} | {send(1, 10) for _ in range(TRANSFERS)}
    assert writers == set(pods("worker-vault")), writers
    assert balances() == [1000 - 20 * TRANSFERS, 20 * TRANSFERS], balances()


def misroute():
    """A host name without a number leads to partition 0."""
    before = balances()
    for host, account in ((f"p0.{DOMAIN}", "p1.ann"), (DOMAIN, "p1.ann"), (f"p1.{DOMAIN}", "p0.ann"), (f"p1.{DOMAIN}", "ann")):
        status, headers, body = post(host, "/vault.v1.Teller/Deposit", {"account": account, "amount": 1})
        assert (status, headers.get("maroon-outcome")) == (421, ["none"]), (host, account, status, headers, body)
    assert balances() == before


def run_route_action():
    """The worker calls back through the gateways of its own partition."""
    assert [call(number, "/statement", name=f"p{number}.ann")["amount"] for number in NUMBERS] == balances()


def replace_worker():
    before, old, sent = balances(), send(0, 0), 0

    def has_moved():
        nonlocal sent
        sent += 1
        return send(0, 1) != old and old not in pods("worker-vault")

    kubectl("rollout", "restart", "deployment/vault0-maroon-worker-vault")
    wait_until("only the new worker is left", has_moved)
    wait_for_pods("worker-vault", len(NUMBERS))
    assert balances() == [before[0] - sent, before[1] + sent], (balances(), before, sent)


def refuse_other_number():
    done = helm("upgrade", "vault1", CHART, "--reuse-values", "--set=cluster.partition=2", check=False)
    assert done.returncode != 0 and "cannot change" in done.stderr, done


def main():
    start_ingress_controller()
    for text, step in (("installed two partitions", install), ("deployed to both", deploy),
                       ("transfers between them ran actions in the workers", transfer), ("misrouted calls are refused", misroute),
                       ("route actions call their own partition", run_route_action), ("replaced a worker", replace_worker),
                       ("a partition's number cannot change", refuse_other_number)):
        step()
        report(text)
    helm("uninstall", *(f"vault{number}" for number in NUMBERS))
    wait_until("the partitions' pods are gone", lambda: not get("pods")["items"])
