"""Builds the examples and SDK tests of the previous release with today's tools, and runs their tests unedited.

    test_sources.py MAROONCTL LANGUAGE [PROJECT...]

The sources come from git history, and no old program is built. Every failure is a break, unless exceptions.txt lists it."""
import os
import pathlib
import re
import resource
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
from lib import released, scenario, typescript  # noqa: E402

TEMPLATE = "counter"
EXAMPLES = {"c": "examples", "ts": "examples/typescript", "rust": "examples/rust"}
FIXTURES = {"ts": "tests/unit/typescript", "rust": "tests/unit/rust"}
# These find the tests that passed and those that failed: in the output of `app test`, in its TAP file, or in that of unittest.
# The latter quotes the output of a failed `app test`, so that an exception for a script does not hide its other failures.
RESULTS = {"c": (r"^ok +(\w+)", r"^FAILED +(\w+)"), "rust": (r"^test (\S+) \.\.\. ok", r"^    (\w+::[\w:]+)$"),
           "ts": (r"^ *ok \d+ - (.*)", r"^ *not ok \d+ - (.*)"),
           "python": (r"^(\w+) .* \.\.\. ok$", r"^(?:FAIL:|ERROR:|FAILED) +(\w+)")}


class Release:
    def __init__(self, language, work):
        commit = released.RELEASE
        self.language, self.source, self.projects = language, work / "source", work / "projects"
        self.source.mkdir()
        if released.git("archive", "--output", work / "source.tar", commit, "examples", "tests/unit", "tests/cluster/lib").returncode != 0:
            scenario.skip(f"git does not know commit {commit} here (a clone without its history?)")
        subprocess.run(["tar", "-C", self.source, "-xf", work / "source.tar"], check=True)

    def folders(self):
        """Returns the folder of each project by its name, such as examples/shop or sdk/kinds."""
        index = (self.source / "examples/index.txt").read_text()
        folders = {f"examples/{name}": self.source / EXAMPLES[self.language] / name
                   for name in re.findall(rf"^{self.language} +(\w+)", index, re.M)}
        if self.language == "c":  # The tests of its SDK need several versions of a project, which this script derives.
            return {**folders, "sdk/depot": self.source / "tests/unit/ctl/test_app_versions.py"}
        return folders | {f"sdk/{path.parent.name}": path.parent for path in sorted((self.source / FIXTURES[self.language]).glob("*/src"))}

    def create(self, name, folder):
        """Completes the folder with the release's template, as its `app example` and its own test scripts did."""
        project, template = self.projects / name, self.source / EXAMPLES[self.language] / TEMPLATE
        shutil.copytree(folder, project)
        for path in (*template.iterdir(), *template.glob("test/tsconfig.json")):
            copy = project / path.relative_to(template)
            if path.is_file() and TEMPLATE not in path.name and not copy.exists():
                copy.write_text(path.read_text().replace(TEMPLATE, project.name))

        if not any(project.glob("*.proto")):  # it shares the schema with other languages
            shutil.copy(next(self.source.glob(f"tests/unit/*/{project.name}/*.proto")), project)
        for shared in self.source.glob("tests/unit/common/secrets.tsv") if project.name == "acting" else ():
            shutil.copy(shared, project / "test")
        if name.startswith("examples/"):  # This check would take a third of the time, and the SDK tests use the same types.
            (project / "test/tsconfig.json").unlink(missing_ok=True)
        return project

    def run(self, name, folder):
        """Returns the names of the tests that passed, those that failed, and the output."""
        if folder.is_file():
            done = execute(self.source, sys.executable, "-B", folder, CTL, "-v", "C")
            return judge(done, done.stdout, "python")

        project = self.create(name, folder)
        done = execute(project, CTL, "app", "test")
        tap = project / "build/test/results.tap"
        return judge(done, tap.read_text() if tap.exists() else done.stdout, self.language)


def execute(directory, *command):
    # Debug information, incremental state and full optimization would only cost time here.
    environment = {**os.environ, "MAROONCTL": str(CTL), "CARGO_PROFILE_DEV_DEBUG": "0", "CARGO_PROFILE_RELEASE_OPT_LEVEL": "1",
                   "CARGO_INCREMENTAL": "0", "CARGO_TERM_COLOR": "never"}
    return subprocess.run(command, cwd=directory, env=environment, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False)


def judge(done, results, language):
    passed, failed = (set(re.findall(pattern, results, re.M)) for pattern in RESULTS[language])
    if not failed and (done.returncode != 0 or not passed):
        failed.add("(the build)")
    return passed, failed, done.stdout


def read_exceptions(language):
    """Returns pairs of a project and a test."""
    entries = re.findall(r"^(\w+) +(\S+): (.+)\n +\S", (HERE / "exceptions.txt").read_text(), re.M)
    return {(project, test) for listed, project, test in entries if listed == language}


def cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main(work, language, *chosen):
    release, problems = Release(language, work), []
    if language == "ts":
        (work / "node_modules").symlink_to(typescript.download(CTL.parent, release.source / "tests/unit/typescript/npm"))
    if language == "rust" and subprocess.run(["sh", typescript.ROOT / "deploy/rust.sh", "--find"], check=False).returncode != 0:
        scenario.skip("there is no Rust toolchain; `make rust` installs one")

    folders, exceptions = release.folders(), read_exceptions(language)
    problems += [f"{name}: exceptions.txt lists this unknown project" for name, _ in exceptions if name not in folders]
    for name in chosen or folders:
        started_s = cpu_s()
        passed, failed, output = release.run(name, folders[name])
        listed = {test for project, test in exceptions if project == name}
        print(f"{name}: {len(passed)} passed, {len(failed)} failed, {cpu_s() - started_s:.0f} s of CPU", flush=True)
        if failed - listed:
            print(output, flush=True)
        problems += [f"{name}: {test}: fails with today's tools" for test in sorted(failed - listed)]
        problems += [f"{name}: {test}: does not fail; remove it from exceptions.txt" for test in sorted(listed - failed)]
    return "\n".join(problems) or 0


if __name__ == "__main__":
    CTL = pathlib.Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory(prefix="maroon-sources.") as directory:
        sys.exit(main(pathlib.Path(directory), *sys.argv[2:]))
