"""Checks the Helm chart without a cluster: it passes `helm lint`, passes values on, and refuses bad ones. Needs helm in PATH."""
import json
import pathlib
import subprocess

CHART = pathlib.Path(__file__).resolve().parents[2] / "deploy/helm/maroon"
REQUIRED = ["--set=image.repository=maroon", "--set=etcd.endpoints={http://etcd:2379}"]
EVERYTHING = {
    "image": {"pullSecrets": ["pull"]},
    "cluster": {"name": "123", "partition": 2},
    "security": {"identityKey": "", "tokenSecret": "token"},
    "store": {"url": "s3://bucket/$(prefix)", "pathStyle": True, "credentialsSecret": "s3", "dumpKeySecret": "dump-key"},
    "nodes": {"config": {"state-bytes": 4294967296}, "tolerations": [{"operator": "Exists"}], "extraEnv": [{"name": "A", "value": "b"}],
              "extraVolumes": [{"name": "extra", "emptyDir": {}}], "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}]},
    "gateways": {"config": {"http-import": True}, "outsideSecret": "outside", "antiAffinity": "required",
                 "ingress": {"hosts": ["p{partition}.example", "first.example"], "className": "nginx", "tlsSecret": "tls",
                             "annotations": {"a": "b"}}},
    "reader": {"enabled": True},
    "workers": [{"name": "shop", "services": ["shop.v1.Actions"], "image": "shop:1", "secret": "shop-worker", "envSecret": "keys",
                 "maxReplicas": 5, "resources": {"requests": {"cpu": 1}}, "config": {"timeout-ms": 600000}},
                {"name": "mail", "services": ["mail.v1.Send", "mail.v1.Render"], "image": "mail:1", "secret": "mail-worker"}],
}
EXPECTED = ['"--state-bytes=4294967296"', '"--http-import=on"', '"s3://bucket/$$(prefix)"', 'MAROON_CLUSTER, value: "123"',
            "MAROON_IDENTITY_FILE, value: /etc/maroon/identity}", "MAROON_DUMP_KEY_FILE", "AWS_SECRET_ACCESS_KEY",
            'MAROON_OUTSIDE_FILE, value: "/etc/maroon/outside/outside.conf,/etc/maroon/workers/workers.conf"', "timeout-ms = 600000",
            "[mail.v1.Render]", "${file:/etc/maroon/worker-shop/secret}", "mountPath: /etc/maroon/worker-shop,", "maxReplicas: 5",
            'MAROON_WORKER_GATEWAY_URL, value: "http', '-gateway:5000"}', 'MAROON_PARTITION, value: "2"', 'host: "p2.example"',
            'hosts: ["p2.example"]', 'ingressClassName: "nginx"']
WORKER = "workers[0].name=a,workers[0].services={a.Actions},workers[0].image=a"
# Bad settings, and a part of the error for each.
REFUSED = {
    "image.repository=": "image.repository is empty",
    "etcd.endpoints=null": "etcd.endpoints is empty",
    "etcd.endpoints={etcd:2379}": "endpoints",
    "nodes.replicas=4": "replicas",
    "nodes.replica=5": "replica",
    "cluster.name=Main": "name",
    "store.url=bucket": "url",
    "nodes.config.index=1": "cannot set index",
    "nodes.config.partition=1": "cannot set partition",
    "cluster.partition=16": "partition",
    "cluster.partition=1,gateways.ingress.hosts={first.example}": "no name for partition 1",
    WORKER: "secret",
    WORKER + ",workers[0].secret=a,workers[0].maxReplicas=3": "resources.requests.cpu",
    "reader.enabled=true,security.enabled=false": "security.tokenSecret",
}


def helm(*words, values=None):
    return subprocess.run(["helm", *words, CHART, "--values=-"], input=json.dumps(values or {}), capture_output=True, text=True)


def render(*flags, values=None):
    done = helm("template", *REQUIRED, *flags, values=values)
    assert done.returncode == 0, done.stderr
    return done.stdout


def check_ingress():
    def with_ingress(*settings):
        return render(*(f"--set=gateways.{setting}" for setting in ("ingress.hosts={a.example}", *settings)))
    trust, plain = 'MAROON_HTTP_TLS_PROXIES, value: "10.0.0.0/8', with_ingress()
    assert trust in plain and trust not in render() and "appProtocol" not in plain and "backend-protocol" not in plain
    assert "MAROON_HTTP_TRUSTED_PROXIES" not in plain, "any pod could forge a client's address"
    for setting in ("config.http-trusted-proxies=10.1.0.0/16", "extraEnv[0].name=MAROON_HTTP_TRUSTED_PROXIES", "service.type=NodePort"):
        assert trust not in with_ingress(setting), setting
    grpc, tls, own = "ingress.grpc=true", "tlsSecret=tls", r"ingress.annotations.nginx\.ingress\.kubernetes\.io/backend-protocol=OWN"
    for settings, standard, nginx in (([grpc], "kubernetes.io/h2c", "GRPC"), ([tls], "https", "HTTPS"), ([grpc, tls], "https", "GRPCS"),
                                      ([tls, own], "https", "OWN")):
        manifests = with_ingress(*settings)
        for text in (f"appProtocol: {standard}}}", f"serversscheme: {standard.split('/')[-1]}\n", f"backend-protocol: {nginx}\n"):
            assert manifests.count(text) == 1, (settings, text)


def main():
    check_ingress()
    for values in ({}, EVERYTHING, {"security": {"enabled": False}, "zones": {"enabled": False}}):
        done = helm("lint", "--strict", "--kube-version=1.30.0", *REQUIRED, values=values)
        assert done.returncode == 0, done.stdout + done.stderr
    manifests = render(values=EVERYTHING)
    for text in EXPECTED:
        assert text in manifests, f"{text} is not in the manifests"
    worker = render("--show-only=templates/workers.yaml", values=EVERYTHING)
    assert not any(text in worker for text in ("identity", "maroon/token", "maroon-server")), "a worker has the cluster's credentials"
    assert "first.example" not in manifests and "first.example" in render("--set=cluster.partition=0", values=EVERYTHING)
    plain = render()
    assert "kind: Ingress" not in plain and "MAROON_PARTITION" not in plain
    assert render("--set=cluster.partition=null,gateways.ingress=null") == plain, "the values of an earlier chart give other manifests"
    assert "kind: ClusterRole" not in render("--set=zones.enabled=false")
    for setting, error in REFUSED.items():
        done = helm("template", *REQUIRED, f"--set={setting}")
        assert done.returncode != 0 and error in done.stderr, f"{setting} was not refused with {error!r}: {done.stderr}"
    print("test-kubernetes: the chart passes its static checks")


if __name__ == "__main__":
    main()
