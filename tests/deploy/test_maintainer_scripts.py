"""Each action of dpkg, on a host whose services are running. A stand-in plays systemd; production.py uses the real one."""
import os
import subprocess
import sys

import fake

DATA = ("maroon", "maroon-reader", "maroon-etcd")
SINK = {"maroon-sink.service"}
RESTARTED = {"maroon-node.service", "maroon-gateway.service", "maroon-reader.service"}
# One instance stands for each template. A new unit is included by itself.
UNITS = {path.name.removesuffix(".in").replace("@", "@a") for pattern in ("*.service.in", "*.target")
         for path in (fake.ROOT / "deploy/systemd").glob(pattern)}
# A file in running/ is an active unit. Restarting it writes to the file.
SYSTEMCTL = """#!/bin/sh
verb=
for word; do
    case $word in -*) continue ;; esac
    [ -n "$verb" ] || { verb=$word; continue; }
    for unit in running/$word; do
        [ -e "$unit" ] || continue
        case $verb in
        stop) rm "$unit" ;;
        try-restart) echo restarted >"$unit" ;;
        list-units) echo "${unit#*/} loaded active running" ;;
        esac
    done
done
"""
HOST = """mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc
mount --bind lib /var/lib
mount --bind run /run
mount -t tmpfs -o ro none /proc/sys
exec "$@"
"""


def prepare(tree):
    for name in ("systemctl", "deb-systemd-invoke"):
        tree.write(f"bin/{name}", SYSTEMCTL).chmod(0o755)
    for name in ("adduser", "chown", "journalctl"):
        tree.write(f"bin/{name}", "#!/bin/sh").chmod(0o755)
    for name in ("etc", "work", "run/systemd/system"):
        (tree.path / name).mkdir(parents=True)
    for name in DATA:
        tree.write(f"lib/{name}/data", "")
    for unit in UNITS:
        tree.write(f"running/{unit}", "")


def script(tree, name, *arguments, status=0):
    return fake.run(["unshare", "-mn", "sh", "-ec", HOST, "sh", "env", f"PATH={tree.path}/bin:{os.environ['PATH']}",
                     "sh", fake.ROOT / "debian" / name, *arguments], status, cwd=tree.path)


def running(tree):
    return {path.name for path in (tree.path / "running").iterdir()}


def kept(tree):
    return tuple(name for name in DATA if (tree.path / "lib" / name / "data").exists())


def upgrade_restarts_only_its_programs(tree):
    prepare(tree)
    for package, restarted in (("maroon", RESTARTED), ("maroon-sink", RESTARTED | SINK)):
        script(tree, f"{package}.prerm", "upgrade", "2")
        script(tree, "maroon.postrm", "upgrade", "2")
        script(tree, f"{package}.postinst", "configure", "1")
        assert running(tree) == UNITS and kept(tree) == DATA
        assert {unit for unit in UNITS if tree.read(f"running/{unit}")} == restarted


def failed_upgrade_changes_nothing(tree):
    prepare(tree)
    for name, action in (("prerm", "failed-upgrade"), ("postrm", "failed-upgrade"), ("postrm", "abort-upgrade"),
                         ("postrm", "abort-install"), ("postinst", "abort-upgrade")):
        script(tree, f"maroon.{name}", action, "1")
    assert running(tree) == UNITS and kept(tree) == DATA and not any(tree.read(f"running/{unit}") for unit in UNITS)


def removal_stops_the_services_and_purge_deletes_the_data(tree):
    prepare(tree)
    enabled = "etc/systemd/system/multi-user.target.wants/maroon-worker@a.service"
    tree.link(enabled, "/lib/systemd/system/maroon-worker@.service")
    script(tree, "maroon.prerm", "remove")
    assert running(tree) == SINK, running(tree)
    script(tree, "maroon.postrm", "remove")
    assert kept(tree) == DATA
    script(tree, "maroon.postrm", "purge")
    assert running(tree) == SINK and not kept(tree) and not (tree.path / enabled).is_symlink()
    script(tree, "maroon-sink.prerm", "remove")
    assert not running(tree)


def purge_refuses_while_the_data_is_in_use(tree):
    prepare(tree)
    for unit in ("maroon-node.service", "maroon-etcd.service", "maroon-reader.service"):
        script(tree, "maroon.prerm", "remove")
        tree.write(f"running/{unit}", "")
        assert f"systemctl stop {unit}`" in script(tree, "maroon.postrm", "purge", status=1)
        assert kept(tree) == DATA


if os.geteuid() != 0 or subprocess.run(["unshare", "-mn", "true"]).returncode != 0:
    print("skipped: needs root")
    sys.exit(77)
fake.main(upgrade_restarts_only_its_programs, failed_upgrade_changes_nothing, removal_stops_the_services_and_purge_deletes_the_data,
          purge_refuses_while_the_data_is_in_use)
