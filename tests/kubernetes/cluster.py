"""A Kubernetes cluster of three hosts in three zones, made of plain processes. It runs only inside confine.sh, which also ends it.

Each host is a kubelet and a containerd with their own mount namespace. All hosts share one network namespace."""
import concurrent.futures
import hashlib
import io
import json
import os
import pathlib
import platform
import secrets
import shutil
import subprocess
import tarfile
import time

WORK = pathlib.Path("/run/test")
LOGS = WORK / "logs"
ADDRESS = "10.199.0.1"  # of the control plane, DNS and all hosts
POD_NETWORK = "10.200.0.0/16"
SERVICE_NETWORK = "10.96.0.0/16"
API_SERVICE_ADDRESS = "10.96.0.1"
ZONES = {"host-0": "zone-a", "host-1": "zone-b", "host-2": "zone-c"}
VOLUMES_PER_HOST = 8
IMAGE = "localhost/maroon:test"
WORKER_IMAGE = "localhost/worker:test"
PAUSE_IMAGE = "localhost/pause:test"
TIMEOUT_S = 600

daemons = {}


def run(*command, stdin=None, check=True):
    done = subprocess.run([str(word) for word in command], input=stdin or "", capture_output=True, text=True, timeout=2 * TIMEOUT_S)
    assert not check or done.returncode == 0, f"{' '.join(done.args)} failed:\n{done.stdout}{done.stderr}"
    return done


def kubectl(*words, **options):
    return run("kubectl", *words, **options)


def get(*words):
    return json.loads(kubectl("get", *words, "-o", "json").stdout)


def apply(*objects):
    kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def wait_until(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        for name, process in list(daemons.items()):
            assert process.poll() is None, f"{name} exited with status {process.returncode}; see {name}.log"
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(1)
    return result


def start_daemon(name, *command):
    with open(LOGS / f"{name}.log", "w") as log:
        daemons[name] = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    return daemons[name]


def write(name, content):
    path = WORK / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return path


def make_certificate(name, *alternative_names):
    """Returns the paths of a new self-signed certificate and its key."""
    certificate, key = WORK / f"{name}.crt", WORK / f"{name}.key"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/O={name}", "-keyout", key, "-out", certificate,
        "-addext", "subjectAltName=" + ",".join(alternative_names))
    return certificate, key


def start_etcd(name, url, peer_port, *flags):
    peer = f"http://127.0.0.1:{peer_port}"
    start_daemon(name, "etcd", "--data-dir", WORK / name, "--unsafe-no-fsync", "--listen-client-urls", url, "--advertise-client-urls", url,
                 "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}", *flags)


def check_confinement():
    assert pathlib.Path("/proc/self/uid_map").read_text().split()[1] != "0", "not in the user namespace of confine.sh; use run.sh"
    assert not json.loads(run("ip", "-json", "route").stdout), "the network namespace is not empty"
    for path in ["/proc/sys/kernel", "/proc/sys/vm", "/sys", "/sys/fs/cgroup", *pathlib.Path("/sys/fs/cgroup").iterdir()]:
        assert os.statvfs(path).f_flag & os.ST_RDONLY, f"{path} is writable"


def start_network():
    run("ip", "-batch", "-", stdin=f"""link set lo up
        link add hosts type veth peer name hosts-peer
        address add {ADDRESS}/24 dev hosts
        link set hosts up
        link set hosts-peer up
        route add {SERVICE_NETWORK} dev hosts
        """)
    write("cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": {
        "type": "host-local", "subnet": POD_NETWORK, "dataDir": str(WORK / "addresses"), "routes": [{"dst": "0.0.0.0/0"}]}}]})


def start_control_plane():
    certificate, key = make_certificate("kubernetes", f"IP:{ADDRESS}", f"IP:{API_SERVICE_ADDRESS}")
    token = secrets.token_hex(16)
    kubeconfig = write("kubeconfig", {
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(certificate)}}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]})
    kubeconfig.chmod(0o600)
    start_etcd("kubernetes-etcd", "http://127.0.0.1:12379", 12380)
    start_daemon("kube-apiserver", "kube-apiserver", "--etcd-servers=http://127.0.0.1:12379", f"--advertise-address={ADDRESS}",
                 f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", f"--service-cluster-ip-range={SERVICE_NETWORK}",
                 f"--token-auth-file={write('tokens.csv', f'{token},admin,admin,system:masters')}", "--authorization-mode=RBAC",
                 f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
                 "--service-account-issuer=https://kubernetes.default.svc", "--kubelet-preferred-address-types=InternalIP")
    wait_until("the API server is ready", lambda: kubectl("get", "--raw", "/readyz", check=False).returncode == 0)
    common = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0"]
    start_daemon("kube-controller-manager", "kube-controller-manager", *common, f"--root-ca-file={certificate}",
                 f"--service-account-private-key-file={key}", "--node-monitor-grace-period=10m", f"--flex-volume-plugin-dir={WORK}/plugins")
    start_daemon("kube-scheduler", "kube-scheduler", *common)
    start_daemon("kube-proxy", "kube-proxy", "--config", write("kube-proxy.json", {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", "mode": "iptables",
        "hostnameOverride": "host-0", "clientConnection": {"kubeconfig": str(kubeconfig)}, "clusterCIDR": POD_NETWORK, "oomScoreAdj": 0,
        "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"}}))
    # Records live for 30 s, as in a cluster that kubeadm sets up.
    start_daemon("coredns", "coredns", "-conf", write("Corefile", f""". {{
        bind {ADDRESS}
        kubernetes cluster.local {{
            kubeconfig {kubeconfig} test
            ttl 30
        }}
        cache 30
    }}"""))


def make_pause_image():
    """Returns the archive of an image that only sleeps, which holds each pod's namespaces."""
    def archive(files):
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            for name, content in files.items():
                entry = tarfile.TarInfo(name)
                entry.size, entry.mode = len(content), 0o755
                tar.addfile(entry, io.BytesIO(content))
        return buffer.getvalue()

    layer = archive({"busybox": pathlib.Path(shutil.which("busybox")).read_bytes()})
    config = {"os": "linux", "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
              "config": {"Entrypoint": ["/busybox", "sleep", "inf"]},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": [PAUSE_IMAGE], "Layers": ["layer.tar"]}]
    path = WORK / "pause.tar"
    path.write_bytes(archive({"layer.tar": layer, "config.json": json.dumps(config).encode(),
                              "manifest.json": json.dumps(manifest).encode()}))
    return path


def start_host(number, name, images):
    directory = WORK / name
    socket = directory / "containerd.sock"
    config = write(f"{name}/containerd.toml", f"""version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        grpc.address = "{socket}"
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE_IMAGE}"
        disable_cgroup = true
        disable_apparmor = true
        restrict_oom_score_adj = true
        netns_mounts_under_state_dir = true
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{WORK}/cni"}}
        """)
    (directory / "lib").mkdir()
    (LOGS / name).mkdir()
    os.makedirs("/run/containerd", exist_ok=True)
    containerd = start_daemon(f"{name}-containerd", "unshare", "--mount", "sh", "-ec", f"""
        mount --bind {directory}/lib /var/lib
        mount --bind {LOGS / name} /var/log
        mount -t tmpfs tmpfs /run/containerd
        mount --make-rshared /
        exec containerd --config {config}""")
    wait_until(f"containerd on {name} is ready", socket.exists)
    enter = ["nsenter", "--mount", "--target", containerd.pid]
    for image in images:
        run(*enter, "ctr", "--address", socket, "--namespace", "k8s.io", "images", "import", image)
    config = write(f"{name}/kubelet.json", {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "port": 10260 + number, "healthzPort": 0,
        "containerRuntimeEndpoint": f"unix://{socket}", "featureGates": {"KubeletInUserNamespace": True},
        "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failSwapOn": False, "oomScoreAdj": 0,
        "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100, "localStorageCapacityIsolation": False,
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "resolvConf": "", "makeIPTablesUtilChains": False,
        "volumePluginDir": "/var/lib/kubelet/volume-plugins"})
    start_daemon(f"{name}-kubelet", *enter, "kubelet", f"--kubeconfig={WORK}/kubeconfig", f"--hostname-override={name}",
                 f"--node-ip={ADDRESS}", f"--node-labels=topology.kubernetes.io/zone={ZONES[name]}", "--housekeeping-interval=1m",
                 "--config", config)


def create_volumes():
    """Creates the default storage class, and local volumes for it. A volume is never reused after its claim is deleted."""
    objects = [{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
                "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
                "volumeBindingMode": "WaitForFirstConsumer"}]
    for host in ZONES:
        on_host = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [host]}]}
        for number in range(VOLUMES_PER_HOST):
            path = WORK / host / f"volume-{number}"
            (path / "lost+found").mkdir(parents=True)
            objects.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"{host}-{number}"}, "spec": {
                "storageClassName": "local", "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": str(path)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [on_host]}}}})
    apply(*objects)


def is_ready(item):
    return "deletionTimestamp" not in item["metadata"] and any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in item["status"].get("conditions", []))


def start():
    check_confinement()
    start_network()
    start_control_plane()
    images = [make_pause_image(), WORK / "image.tar"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda number, name: start_host(number, name, images), range(len(ZONES)), ZONES))
    create_volumes()
    wait_until("all hosts are ready", lambda: sum(is_ready(host) for host in get("nodes")["items"]) == len(ZONES))
