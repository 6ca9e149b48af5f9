"""Follows docs/how-to/production.md: production.py ROOT CGROUP [STEP...]
`make test-production` runs it with a root that has the packages.
With --download, it only fetches the npm packages, which it cannot do from its own network.

The operator's machine also runs an S3 server, and Caddy's local CA as the ACME server. The domain leads to the first server only, so
that one must pass on the others' challenges."""
import datetime
import json
import pathlib
import re
import shutil
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import containers  # noqa: E402
from lib import typescript  # noqa: E402
from lib.paths import BUILD, ROOT, absolute  # noqa: E402
from lib.process import wait_until  # noqa: E402

PAGE = (ROOT / "docs/how-to/production.md").read_text()
S3 = absolute(BUILD) / "s3rver"
CONFIG = "export MAROON_CONFIG=$PWD/prod/maroonctl.conf\n"
ACME_SERVER = "https://10.0.0.9:8443 {\n\ttls internal\n\tacme_server\n}\n"
ACME_CLIENT = """{
    cert_issuer acme {
        dir https://10.0.0.9:8443/acme/local/directory
        trusted_roots /etc/caddy/root.crt
        disable_tlsalpn_challenge
    }
}
"""
SCHEMA = """
service Mailer { rpc Send(Tally) returns (Tally) { option (maroon.durable) = true; } }
service Actions { option (maroon.actions) = true; rpc Deliver(Tally) returns (Tally) { option idempotency_level = IDEMPOTENT; } }
"""
METHOD = 'import { actions } from "../gen";\nexport const send = (tally: Tally) => actions.deliver(tally);\n'
ACTION = """import type { Context, Tally } from "../gen/actions";
export async function deliver(tally: Tally, { app, key }: Context) {
  return { ...(await app.counter.add(tally, { key })), name: process.env.STRIPE_KEY!.slice(0, 7) };
}
"""


def blocks(heading):
    return re.findall(r"^```sh\n(.*?)^```", PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0], re.M | re.S)


def command_count(block):
    return len(block.replace("\\\n", "").splitlines())


class Site:
    def __init__(self, base, group):
        self.base, self.group, self.hosts = base, group, {}
        self.operator = self.add(9)

    def add(self, number):
        host = self.hosts[number] = containers.Host(self.base, self.group, number)
        if number != 9:
            shutil.copy(self.operator.root / "usr/local/share/ca-certificates/acme.crt", host.root / "etc/caddy/root.crt")
            (host.root / "etc/caddy/Caddyfile").write_text(ACME_CLIENT + (self.base / "etc/caddy/Caddyfile").read_text())
        return host.boot()

    def shell(self, script, check=True):
        print(f"$ {script.strip()}", flush=True)
        output = self.operator.run(script, "ann", check)
        print(output, flush=True)
        return output

    def ctl(self, arguments):
        return self.operator.run(f"{CONFIG}maroonctl {arguments}", "ann")

    def call(self, number, method="Counter/Add", value=0):
        """Returns the response, once the host serves."""
        command = (f"curl -sSf -m 20 https://api.example.com/counter.v1.{method} --connect-to ::10.0.0.{number}: "
                   f"--oauth2-bearer $(cat prod/api-key) -H 'Idempotency-Key: {time.time_ns()}' "
                   f"""--json '{{"name":"a","value":"{value}"}}'""")
        return wait_until(lambda: json.loads(self.operator.run(command, "ann", check=False)), 120, f"host {number} serves", interval=0.5)

    def expect(self, value, *numbers):
        for number in numbers:
            assert (response := self.call(number)) == {"name": "a", "value": str(value)}, response
            query = f"{CONFIG}maroonctl sql --reader 10.0.0.{number}:5100 --format csv 'select name, value from counter_tally'"
            wait_until(lambda query=query: f"a,{value}" in self.operator.run(query, "ann", check=False), 180,
                       f"the reader of host {number} has the row", interval=0.5)

    def point_domain(self, number):
        self.operator.run(f"sed -i 's/.* api/10.0.0.{number} api/' /etc/hosts; systemctl restart caddy")

    def follow_printed(self, output):
        self.shell("\n".join(line for line in output.splitlines() if line.startswith("  ")))


def prepare_root(base):
    (base / "usr/sbin/policy-rc.d").unlink()
    (base / "etc/resolv.conf").write_text("")
    (base / "etc/hosts").write_text("127.0.0.1 localhost\n10.0.0.1 api.example.com\n")
    (base / "etc/sudoers.d/ann").write_text("ann ALL=(ALL) NOPASSWD: ALL\n")
    containers.run("chroot", base, "sh", "-ec", """useradd -m -s /bin/bash ann; cd /home/ann; mkdir .ssh
        ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cp .ssh/id_ed25519.pub .ssh/authorized_keys
        printf 'StrictHostKeyChecking no\\nLogLevel error\\n' >.ssh/config; chown -R ann: .""")


def prepare_operator(operator, packages):
    containers.run("cp", "-a", S3 / "node_modules", operator.root / "opt")
    (operator.root / "etc/caddy/Caddyfile").write_text(ACME_SERVER)
    operator.run("""systemctl restart caddy
        cp /var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt /usr/local/share/ca-certificates/acme.crt
        chmod 644 /usr/local/share/ca-certificates/acme.crt; update-ca-certificates
        systemd-run node /opt/node_modules/.bin/s3rver -d /srv -a 0.0.0.0 -p 9000 --silent --configure-bucket backups""")

    operator.run("""printf '[default]\\naws_access_key_id = S3RVER\\naws_secret_access_key = S3RVER\\n' >aws-credentials
        maroonctl app new counter --lang ts""", "ann")
    project = operator.root / "home/ann/counter"
    for name in ("esbuild", "@esbuild", "typescript", "@types/node", "undici-types"):
        shutil.copytree(packages / name, project / "node_modules" / name, symlinks=True)
    for name, text in {"counter.proto": SCHEMA, "src/index.ts": METHOD, "src/actions.ts": ACTION}.items():
        with open(project / name, "a") as file:
            file.write(text)


def create(site):
    block, = blocks("Create the cluster")
    assert command_count(block) <= 10
    for number in (1, 2, 3):
        site.add(number)
    assert site.shell(block.replace("https://s3.example.com", "http://10.0.0.9:9000")).endswith('{"name":"a","value":"5"}')
    site.expect(5, 1, 2, 3)

    site.ctl("security --check")
    for refused, command in {"unauthenticated": "https://api.example.com/counter.v1.Counter/Add --json {}",
                             "unimplemented": "https://api.example.com/bank.v1.Bank/Total --json {} --oauth2-bearer $(cat prod/api-key)",
                             "curl: (7)": "http://10.0.0.1:5000/healthz"}.items():
        assert refused in site.shell(f"curl -sS {command}", check=False)
    for flags, is_admitted in (("", False), ("--cert prod/certs/admin.pem", False), ("--cert prod/etcd-certs/client.pem", True)):
        output = site.shell(f"curl -sS https://10.0.0.1:2479/version --cacert prod/etcd-certs/ca.crt {flags}", check=False)
        assert ("etcdserver" in output) == is_admitted
    if containers.HAS_CGROUP_1:
        state_bytes = int(re.search(r'"state-bytes"\D+(\d+)', site.ctl("settings --json"))[1])
        assert 400 << 20 < state_bytes < 512 << 20, f"{state_bytes} is not for half of the memory"
    key_bytes = int(re.search(r'"idempotency-bytes"\D+(\d+)', site.ctl("settings --json"))[1])
    assert key_bytes < shutil.disk_usage(site.base).free * 0.3, "the reader's keys must fit too"


def run_worker(site):
    edit, copy = blocks("Run a worker")
    started = "systemctl show --value -p InvocationID maroon-etcd maroon-node maroon-gateway maroon-reader caddy"
    before = site.hosts[1].run(started)
    site.shell(edit + blocks("Change the configuration")[0] + copy)
    assert site.call(2, "Mailer/Send", 1) == {"name": "sk_live", "value": "6"}

    certificate = site.hosts[1].run("cat /etc/maroon/node.pem")
    site.shell(blocks("Change the configuration")[0].replace("init prod", "init prod --renew"))
    assert site.hosts[1].run("cat /etc/maroon/node.pem") != certificate
    assert site.hosts[1].run(started) == before, "neither change needs a restart"
    site.expect(6, 1)


def reboot(site):
    servers = [site.hosts[number] for number in (1, 2, 3)]
    servers[0].run("systemctl --no-block reboot", check=False)
    servers[0].process.wait(300)
    for host in servers:
        host.power_off()
    for host in servers:
        host.boot()
    site.expect(6, 1, 2, 3)
    assert site.call(3, "Mailer/Send", 1)["value"] == "7"


def replace(site):
    site.hosts[3].power_off()
    assert site.call(1, value=1)["value"] == "8"
    site.add(4)
    site.point_domain(4)
    site.shell(blocks("Replace a server")[0])
    site.hosts[1].power_off()  # the new node and etcd member are needed for a quorum
    site.expect(8, 2, 4)

    site.hosts[1].boot().run("systemctl stop maroon.target; rm -r /var/lib/maroon/* /var/lib/maroon-etcd/* /var/lib/maroon-reader/*")
    site.shell("ssh 10.0.0.1 sudo maroonctl install - <prod/10.0.0.1.bundle")
    site.expect(8, 1)


def restore(site):
    time.sleep(2)  # the page's time has whole seconds
    moment = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M:%S")
    time.sleep(1)
    assert site.call(1, value=100)["value"] == "108"
    block, = blocks("Restore to a time")
    site.shell(CONFIG + block, check=False)  # no backup is as old as the page's time
    assert site.hosts[1].run("ls -d /var/lib/maroon.* 2>/dev/null", check=False) == "", "a failed restore moves no data"
    site.shell(CONFIG + block.replace("maroonctl dump now\n", "").replace("2026-01-31 14:05:00", moment))
    site.expect(8, 1, 2, 4)
    site.ctl("dump now")


def grow(site):
    for number in (5, 6):
        site.add(number)
    site.follow_printed(site.shell(blocks("Add servers")[0]))
    for number in (1, 2):
        site.hosts[number].power_off()
    site.expect(8, 5, 6)


def grow_one_server(site):
    """The operator's machine is the server. It gets a store, a name and two more servers."""
    for number, host in site.hosts.items():
        if number != 9:
            host.power_off()
    block, = blocks("Use one server")
    assert command_count(block) <= 4
    assert site.shell("rm -rf prod\n" + block).endswith('{"name":"a","value":"5"}')
    services = site.shell("""curl -sS https://localhost:5100/console/api/gateway/v1/services --cacert prod/certs/ca.crt \
        --oauth2-bearer $(cat prod/etc/admin-token) -H "Maroon-Gateway-Token: $(cat prod/api-key)" """)
    assert "counter.v1.Counter" in services, "the console reaches the gateway"

    site.follow_printed(site.shell("sudo mkdir /mnt/backups; maroonctl init prod --store-url dir:/mnt/backups"))
    site.ctl("dump now")
    assert site.operator.run("ls /mnt/backups")

    servers = [site.operator, site.add(7), site.add(8)]
    for host in servers:
        host.run("".join(f"echo {other.address} {other.name} >>/etc/hosts\n" for other in servers if other != host))
    site.follow_printed(site.shell("maroonctl init prod --hosts host9,host7,host8 --store-url ''"))
    site.operator.run("systemctl stop maroon.target")
    site.shell("""curl -sSf --retry 5 https://host8:5000/counter.v1.Counter/Add --cacert prod/certs/ca.crt \
        --oauth2-bearer $(cat prod/api-key) --json '{"name":"a"}' | grep '"5"'""")


def main():
    packages = typescript.download(absolute(BUILD))
    containers.run("env", "STORE_INSTALL_S=300", "sh", ROOT / "tests/store/install.sh", S3)
    if sys.argv[1] == "--download":
        return
    base = pathlib.Path(sys.argv[1])
    prepare_root(base)
    containers.start_bridge()
    site = Site(base, sys.argv[2])
    try:
        prepare_operator(site.operator, packages)
        for step in (create, run_worker, reboot, replace, restore, grow, grow_one_server):
            if step.__name__ in sys.argv[3:] or not sys.argv[3:]:
                print(f"=== {step.__name__}", flush=True)
                step(site)
        print("ok")
    except BaseException:
        for host in filter(containers.Host.init_pid, site.hosts.values()):
            print(f"--- {host.name}\n" + host.run("journalctl --no-pager -n 15 -o cat -u 'maroon*' | cut -c 1-300", check=False))
        raise
    finally:
        for host in site.hosts.values():
            host.power_off()


if __name__ == "__main__":
    main()
