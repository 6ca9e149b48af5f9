"""`maroonctl app dev` on a new TypeScript project: it reports type errors, ignores a front end, and keeps its data."""
import os
import signal
import subprocess

from lib import cluster as c
from lib import http, maroonctl, scenario, typescript
from lib.process import Process, wait_until

PORT = 5000
ADDRESS = f"127.0.0.1:{PORT}"
WAITS = "service Waiter { rpc Reach(Tally) returns (Tally) { option (maroon.durable) = true; } }\n"
REACH = "export const reach = async (goal: Tally) => (await tallies.until(goal.name, (row) => row.value >= goal.value, 1e9))!;\n"
# The checker looks at a file's version before the compiler reads it, and again after the check.
FIXES_AFTER_READ = """const fs = require("fs"), stat = fs.statSync;
let count = 0;
fs.statSync = (name, ...rest) => {
  if (`${name}`.endsWith("src/index.ts") && ++count === 2) fs.writeFileSync(name, fs.readFileSync(name, "utf8").replace("mistake", ""));
  return stat(name, ...rest);
};"""


def add(value):
    return int(http.call(ADDRESS, "myapp.v1.Myapp", "Add", {"name": "a", "value": value}).json()["value"])


def save(path, text):
    path.parent.mkdir(exist_ok=True)
    path.with_name(".saved").write_text(text)
    path.with_name(".saved").rename(path)


class Dev(Process):
    def __init__(self, cluster, name, *flags):
        super().__init__(name, [c.absolute(c.CTL), "app", "dev", "my-app", *flags], cluster.workdir,
                         environment={"TMPDIR": str(cluster.workdir)})
        cluster.others.append(self.start())
        self.wait_for("is served after")

    def wait_for(self, text, count=1):
        wait_until(lambda: self.tail(1000).count(text) >= count, 120, f"app dev prints {text!r}", alive=[self])

    def end(self):
        self.signal(signal.SIGINT)
        assert self.popen.wait(60) == 0


def follows_edits(dev, project):
    source = project / "src/index.ts"
    original = source.read_text()
    wait_until((project / "build/checked-inputs.txt").exists, 120, "the first type check ends", alive=[dev])
    save(source, original + 'import type { Name } from "./names";\nexport const name: Name = "a";\n')
    dev.wait_for("src/index.ts:12:27: error TS2307")
    save(project / "src/names.ts", "export type Name = number;\n")
    dev.wait_for("src/index.ts:13:14: error TS2322")
    dev.wait_for("is served after", 3)  # the checker reads the current files, so it can be ahead of the build
    assert add(1) == 3, "a type error does not stop the deployment"

    for name in ("web/main.ts", "vite.config.ts", "dist/bundle.js"):
        save(project / name, "document.title = 'a';\n")
    # This is long enough for a needless build to start, on an idle machine. On a busy one, the test may miss it.
    for _ in range(300):
        add(0)
    save(project / "src/names.ts", "export type Name = boolean;\n")
    dev.wait_for("not assignable to type 'boolean'")
    dev.wait_for("is served after", 4)
    assert dev.tail(1000).count("is served after") == 4, dev.tail(1000)
    save(source, original)


def saved_during_check(project):
    """The checker does not report an error that was fixed while it ran."""
    source, hook = project / "src/index.ts", project.parent / "hook.cjs"
    save(source, source.read_text() + "mistake\n")
    hook.write_text(FIXES_AFTER_READ)
    done = subprocess.run(["node", "--require", hook, c.ROOT / "sdk/typescript/builder/check.mjs", "--follow"], cwd=project, input="\n",
                          capture_output=True, text=True, check=True)
    assert "mistake" not in source.read_text() and not done.stderr, done


def dev_typescript(cluster):
    (cluster.workdir / "node_modules").symlink_to(PACKAGES)
    maroonctl.run("app", "new", "my-app", "--lang", "ts", cwd=cluster.workdir)
    project = cluster.workdir / "my-app"
    for name, text in {"myapp.proto": WAITS, "src/index.ts": REACH}.items():
        save(project / name, (project / name).read_text() + text)
    save(project / "src/index.ts", (project / "src/index.ts").read_text() + "\n")

    dev = Dev(cluster, "first")
    assert add(2) == 2
    follows_edits(dev, project)
    call = http.call(ADDRESS, "myapp.v1.Waiter", "Reach", {"name": "a", "value": 10}, headers={"Prefer": "respond-async"}).json()["id"]
    assert add(0) == 3
    second = subprocess.run([c.absolute(c.CTL), "app", "dev", project, "--reset"], capture_output=True, text=True, timeout=60,
                            env={**os.environ, "PORT": "4000", "GATEWAY_PORT": "6000"})
    assert second.returncode == 1 and "another `maroonctl app dev` is using" in second.stderr, second
    dev.end()
    saved_during_check(project)

    dev = Dev(cluster, "again")
    assert add(7) == 10
    wait_until(lambda: http.request(ADDRESS, f"/v1/tx/{call}").json()["result"] == {"name": "a", "value": "10"}, 60, "the call resumes")
    dev.kill()
    wait_until(lambda: not subprocess.run(["ss", "-Htuln"], capture_output=True).stdout, 60, "its servers exit")
    dev = Dev(cluster, "killed")
    assert add(1) == 11
    dev.end()

    dev = Dev(cluster, "reset", "--reset")
    assert add(1) == 1
    dev.end()
    subprocess.run(["rm", "-r", project / ".maroon-dev"], check=True)
    Dev(cluster, "released").end()
    assert not (project / ".maroon-dev").exists(), "an older project keeps nothing"


if __name__ == "__main__":
    PACKAGES = typescript.download(c.absolute(c.BUILD))
    scenario.need_root()
    scenario.main(dev_typescript, root=False)
