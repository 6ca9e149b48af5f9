"""Follows docs/how-to/production.md: production.py ROOT CGROUP [STEP...]
`make test-production` runs it with a root that has the packages installed, and the package maroon of this tree and of the last
release in /opt/new and /opt/old.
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
        """Returns a new server, which takes the place of any earlier one with this number."""
        if number in self.hosts:
            self.hosts[number].erase()
        host = self.hosts[number] = self.hosts.get(number) or containers.Host(self.base, self.group, number)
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

    def expect_spare_server(self):
        assert self.ctl("status --check --wait-s 300").endswith("can lose a server now: yes")

    def point_domain(self, number):
        self.operator.run(f"sed -i 's/.* api/10.0.0.{number} api/' /etc/hosts; systemctl restart caddy")

    def follow_printed(self, output):
        self.shell("\n".join(line for line in output.splitlines() if line.startswith("  ")))


def prepare_root(base):
    (base / "usr/sbin/policy-rc.d").unlink()
    (base / "etc/resolv.conf").write_text("")
    containers.run("chroot", base, "systemctl", "disable", "--quiet", "prometheus")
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
    direct = json.loads((project / "package.json").read_text())["devDependencies"]  # npm would hang here if one were missing
    for name in (*direct, "@esbuild", "@typescript", "undici-types"):
        shutil.copytree(packages / name, project / "node_modules" / name, symlinks=True)
    for name, text in {"counter.proto": SCHEMA, "src/index.ts": METHOD, "src/actions.ts": ACTION}.items():
        with open(project / name, "a") as file:
            file.write(text)


def scrape(site):
    site.operator.run("""cp /home/ann/prod/prometheus/* /etc/prometheus; chown -R prometheus: /etc/prometheus
        systemctl restart prometheus""")
    query = "curl -sS 127.0.0.1:9090/api/v1/query --data-urlencode 'query=sum(up)'"
    wait_until(lambda: '"9"]' in site.operator.run(query, check=False), 300, "Prometheus reaches all nine targets", interval=1)
    site.operator.run("systemctl stop prometheus")


def create(site):
    block, = blocks("Create the cluster")
    assert command_count(block) <= 10
    for number in (1, 2, 3):
        site.add(number)
    assert site.shell(block.replace("https://s3.example.com", "http://10.0.0.9:9000")).endswith('{"name":"a","value":"5"}')
    site.expect(5, 1, 2, 3)

    site.ctl("security --check")
    site.expect_spare_server()
    assert site.hosts[1].run("systemctl is-active etcd", check=False) == "inactive", "Debian's own etcd is disabled"
    scrape(site)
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


def unattended(block):
    return CONFIG + re.sub(r"^maroonctl (restore|task (resume|resolve|release)).*", r"\g<0> --yes", block, flags=re.M)


def fill_disk(site):
    host, folders = site.hosts[2], "maroon maroon-etcd maroon-reader"
    units = "maroon-etcd maroon-node maroon-gateway maroon-reader"
    host.run(f"""systemctl stop maroon.target {units}; mount -t tmpfs -o size=1G none /mnt; cd /var/lib
        for folder in {folders}; do cp -a $folder /mnt; mount --bind /mnt/$folder $folder; done
        rm -r /mnt/maroon-reader/*; cat /dev/zero >/mnt/runaway.log || true
        systemd-run -u runaway sh -c 'while sleep 0.02; do cat /dev/zero >>/mnt/runaway.log 2>/dev/null; done' # etcd frees some room
        systemctl start --no-block maroon.target""")
    wait_until(lambda: max(map(int, host.run("systemctl show --value -p NRestarts maroon-etcd maroon-node maroon-reader").split())) > 6,
               300, "a service fails again and again", interval=1)
    site.expect(8, 1)
    host.run("systemctl stop runaway; rm /mnt/runaway.log")
    site.expect(8, 2)
    wait_until(lambda: not re.search("etcd|no voter|no answer", site.shell(CONFIG + "maroonctl status", check=False)), 300,
               "the node and the etcd member are back", interval=2)
    host.run(f"""systemctl stop maroon.target {units}; cd /var/lib
        for folder in {folders}; do umount $folder; rm -r $folder; cp -a /mnt/$folder .; done
        umount /mnt; systemctl start --no-block maroon.target""")
    site.expect_spare_server()


def lose_etcd(site):
    def damage(number):
        site.hosts[number].run("systemctl stop maroon-etcd; for file in /var/lib/maroon-etcd/member/wal/*.wal; do echo >$file; done")

    damage(4)
    wait_until(lambda: "no etcd member can be spared" in site.shell(CONFIG + "maroonctl status", check=False), 120, "the risk", interval=2)
    assert "has a quorum" in site.shell("ssh 10.0.0.4 sudo maroonctl install - --rebuild-etcd <prod/10.0.0.4.bundle", check=False)
    site.shell("ssh 10.0.0.4 sudo maroonctl install - <prod/10.0.0.4.bundle")
    site.expect_spare_server()

    block, = blocks("Rebuild etcd's quorum")
    assert command_count(block) <= 4
    for number in (1, 2):  # systemd keeps restarting these, and they must not revive the old etcd
        site.hosts[number].run("systemctl stop maroon-etcd; rm -r /var/lib/maroon-etcd/member; systemctl start --no-block maroon-etcd")
    site.shell(CONFIG + block)
    site.expect_spare_server()

    # Two members return with their data after the rebuild has begun, and have a quorum of their own.
    rebuild, rest = block.split("\n", 1)
    damage(1)
    for number in (2, 4):
        site.hosts[number].run("systemctl stop maroon-etcd")
    site.shell(rebuild)
    for number in (2, 4):
        site.hosts[number].run("systemctl start maroon-etcd")
    site.shell(CONFIG + rest)
    site.expect_spare_server()
    site.hosts[1].power_off()
    site.expect(8, 2, 4)
    site.hosts[1].boot()
    site.expect_spare_server()


def restore(site):
    time.sleep(2)  # the page's time has whole seconds
    moment = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M:%S")
    time.sleep(1)
    assert site.call(1, "Mailer/Send", 100)["value"] == "108"
    block, = blocks("Restore to a time")
    assert command_count(block) <= 5
    site.shell(unattended(block), check=False)  # no backup is as old as the page's time
    assert site.hosts[1].run("ls -d /var/lib/maroon/abandoned-* 2>/dev/null", check=False) == "", "a failed restore moves no data"
    site.expect_spare_server()
    said = site.shell(unattended(block).replace("2026-01-31 14:05:00", moment))
    assert "1  counter.v1.Actions/Deliver, done" in said and "released: 1 call" in said
    site.expect(8, 1, 2, 4)


def lose_all_servers(site):
    block, = blocks("Recover from the loss of all servers")
    assert command_count(block) <= 10
    site.ctl("dump now")
    for number in (1, 2, 4):
        site.hosts[number].power_off()
    for number in (1, 2, 4):
        site.add(number)
    site.point_domain(1)  # Caddy waits for minutes if its first challenge reaches a server that is not installed yet
    site.shell(unattended(block))
    site.expect(8, 1, 2, 4)
    site.expect_spare_server()
    site.point_domain(4)


def grow(site):
    for number in (5, 6):
        site.add(number)
    site.follow_printed(site.shell(blocks("Add servers")[0]))
    for number in (1, 2):
        site.hosts[number].power_off()
    site.expect(8, 5, 6)


def upgrade(site):
    """A cluster of the last release is upgraded under load, and then gets the same package again. No call is retried."""
    for number, host in site.hosts.items():
        if number != 9:
            host.power_off()
    site.point_domain(1)
    for number in (1, 2, 3):
        site.add(number).run("""dpkg --purge maroon-typescript maroon-dev maroon; dpkg -i /opt/old/*.deb; cp /opt/new/*.deb /home/ann""")
    site.shell("""rm -rf prod tally; dpkg-deb -x /opt/old/*.deb old; maroonctl app new tally --lang c""")
    init, *installs = blocks("Create the cluster")[0].replace("\\\n", "").splitlines()[:4]
    init = init.replace("https://s3.example.com", "http://10.0.0.9:9000").replace("/main", "/upgraded")
    site.shell(f"old/usr/bin/{init}\n" + "\n".join(installs))
    site.ctl("app deploy tally --yes")
    site.shell(blocks("Change the configuration")[0])
    site.ctl("status --check --wait-s 300")

    call = ("curl -sS -m 60 https://api.example.com/tally.v1.Tally/Add --connect-to ::10.0.0.$number: "
            """--oauth2-bearer $(cat prod/api-key) --json '{"name":"a","value":"1"}' -w '\\n%{http_code}\\n' 2>&1""")
    for number in (1, 2, 3):
        wait_until(lambda number=number: site.operator.run(f"number={number}; {call}", "ann", check=False).endswith("200"), 120,
                   "it serves")
    block, = blocks("Upgrade the packages")
    for flags in ("-y --reinstall --allow-downgrades", "-y --reinstall"):
        before = [site.hosts[number].run("systemctl show --value -p InvocationID maroon-node maroon-gateway") for number in (1, 2, 3)]
        site.shell(f"""{CONFIG}rm -f done
            for number in 1 2 3; do (while [ ! -e done ]; do {call} | tail -n 1; sleep 0.1; done >calls.$number) & done
            {block.replace("install -y", "install --no-install-recommends " + flags)}
            touch done; wait; sort calls.* | uniq -c; [ "$(sort -u calls.*)" = 200 ]""")
        for number, started in zip((1, 2, 3), before):
            host = site.hosts[number]
            assert host.run("systemctl is-active maroon-etcd maroon-node maroon-gateway maroon-reader").split() == ["active"] * 4
            assert not set(host.run("systemctl show --value -p InvocationID maroon-node maroon-gateway").split()) & set(started.split())
            assert not host.run("find /etc/maroon -name '*.dpkg-*'")
    site.ctl("upgrade")
    site.expect_spare_server()


def remove_package(site):
    """Follows `upgrade`, whose servers have only the package maroon."""
    host = site.hosts[3]
    running = "systemctl list-units --plain --no-legend --state=active,activating,deactivating 'maroon*'"
    data = "ls -d /var/lib/maroon /var/lib/maroon-etcd /var/lib/maroon-reader 2>/dev/null || true"
    host.run("""umask 022; mkdir -p /srv/maroon/idle/dist
        echo 'setInterval(() => {}, 1000);' >/srv/maroon/idle/dist/worker.mjs
        systemctl enable --now maroon-worker@idle; dpkg --remove maroon""")
    assert not (left := host.run(running)), left
    assert len(host.run(data).split()) == 3, "a removal keeps the data"

    host.run("dpkg -i /opt/new/*.deb; systemctl start --no-block maroon.target")
    site.expect_spare_server()
    host.run("dpkg --purge maroon")
    assert not (left := host.run(f"{running}; {data}")), left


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
        for step in (create, run_worker, reboot, replace, fill_disk, lose_etcd, restore, lose_all_servers, grow, upgrade, remove_package,
                     grow_one_server):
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
