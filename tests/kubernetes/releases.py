"""What all Helm releases of the test share: a namespace, an etcd, an API key and most values."""
import hashlib
import secrets
import time

import cluster
from cluster import ADDRESS, TIMEOUT_S, WORK, get, kubectl, run, wait_until

CHART = "deploy/helm/maroon"
NAMESPACE = "shop"
CLUSTERS = ("main", "vault0", "vault1")
ETCD = f"https://{ADDRESS}:2379"
API_KEY = secrets.token_hex(24)
SMALL = {"requests": {"cpu": "10m", "memory": "64Mi"}}
# All pods share this machine's cores with Kubernetes.
NODE_CONFIG = {"heartbeat-interval-us": 20000, "election-timeout-max-us": 2000000, "publish-tick-us": 1000000}
COMMON = {
    "image": dict(zip(("repository", "tag"), cluster.IMAGE.split(":")), pullPolicy="Never"),
    "etcd": {"endpoints": [ETCD], "caSecret": "etcd-ca", "clientCertificateSecret": "etcd-client", "credentialsSecret": "etcd-user"},
    "nodes": {"resources": SMALL, "config": NODE_CONFIG},
    "scaler": {"timeoutSeconds": TIMEOUT_S},
}
STARTED = time.monotonic()


def report(text):
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def create_secret(name, *flags):
    kubectl("create", "secret", "generic", name, *flags)


def start_etcd():
    """Starts maroon's etcd, which requires TLS, a client certificate and a user."""
    certificate, key = cluster.make_certificate("etcd", f"IP:{ADDRESS}")
    cluster.start_etcd("maroon-etcd", ETCD, 2380, "--cert-file", certificate, "--key-file", key, "--client-cert-auth",
                       "--trusted-ca-file", certificate, "--bcrypt-cost=4")
    etcdctl = ["etcdctl", "--endpoints", ETCD, "--cacert", certificate, "--cert", certificate, "--key", key]
    wait_until("etcd is ready", lambda: run(*etcdctl, "endpoint", "health", check=False).returncode == 0)
    password = secrets.token_hex(16)
    grants = [f"role grant-permission maroon --prefix=true readwrite /maroon/{name}/" for name in CLUSTERS]
    for command in ["role add maroon", *grants, f"user add maroon:{password}", "user grant-role maroon maroon",
                    f"user add root:{secrets.token_hex(16)}", "user grant-role root root", "auth enable"]:
        run(*etcdctl, *command.split())
    create_secret("etcd-ca", f"--from-file=ca.crt={certificate}")
    create_secret("etcd-client", f"--from-file=tls.crt={certificate}", f"--from-file=tls.key={key}")
    create_secret("etcd-user", "--from-literal=username=maroon", f"--from-literal=password={password}")


def prepare_namespace():
    kubectl("create", "namespace", NAMESPACE)
    kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    kubectl("config", "set-context", "--current", "--namespace", NAMESPACE)
    start_etcd()
    create_secret("gateway-auth", f"--from-literal=auth.conf=[key load]\nsha256 = {hashlib.sha256(API_KEY.encode()).hexdigest()}\n")


def create_identities(name, fullname):
    """Creates a CA for the cluster `name`, and the Secrets of its release. Returns the directory."""
    certs = WORK / f"certs-{name}"
    run("maroonctl", "cert", "init", certs, "--cluster", name)
    run("maroonctl", "cert", "issue", certs, "scaler", "--role", "read,operate")
    run("maroonctl", "cert", "issue", certs, "reader", "--role", "data", "--host", f"{fullname}-reader.{NAMESPACE}.svc,localhost")
    for component in ("node", "gateway", "scaler", "reader"):
        create_secret(f"{fullname}-{component}-identity", f"--from-file=identity.pem={certs}/{component}.pem")
    return certs


def helm(*words, **options):
    return run("helm", *words, "--wait", f"--timeout={TIMEOUT_S}s", **options)


def pods(component):
    return {pod["metadata"]["name"]: pod for pod in get("pods", "-l", f"app.kubernetes.io/component={component}")["items"]}


def wait_for_pods(component, count):
    def settled():
        found = pods(component)
        return len(found) == count and all(map(cluster.is_ready, found.values())) and found
    return wait_until(f"exactly {count} {component} pods exist and are ready", settled)
