"""Follows a tutorial as a reader would: types its commands, edits the files that it names, and compares the output.

A fenced block is interpreted by its language and by the line that introduces it:
    console                               each `$ ` line is a command, followed by its output
    text                                  what `app dev` prints after the preceding edit
    ... `DIR/FILE` with:                  the block replaces or creates the file
    Append ... `DIR/FILE`:                the block is appended to the file
    Change ... `DIR/FILE`:                the block is a diff of one hunk, without line numbers
    Add or replace ... `DIR/FILE`:        the block's messages and services are merged into the .proto file
Other blocks are ignored. In expected output, a line `...` matches any number of lines.

With RELEASED_DOCS=1 in the environment, the pages are those of the previous release, from git history."""
import collections
import os
import pathlib
import re
import subprocess
import tempfile
import time

from . import cluster, network, released, scenario

PAGES = pathlib.Path(__file__).resolve().parents[3] / "docs/tutorial"
# Durations, line numbers of generated files, hashes, compiler-dependent sizes, timestamps, epochs,
# and state-bytes, which also changes the width of its column.
VARIES = re.compile(r'\b[0-9.]+(?= s$)|(?<=\.h:)[0-9]+|\b[0-9a-f]{12}\b|[0-9.]+(?= KiB)|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d'
                    r'|(?<=iB of )[0-9.]+ [MGT]iB|(?<=\S) {2,}|(?<=finished in )[0-9.]+|(?<="pi_)[0-9a-f]+|(?<="created":")[^"]+'
                    r'|(?<=, first )[0-9]+|(?<="epoch":")[0-9]+', re.M)
RELEASED_DOCS = os.environ.get("RELEASED_DOCS") == "1"
if RELEASED_DOCS:  # their edits apply to today's templates, whose lines may have moved
    VARIES = re.compile(rf"{VARIES.pattern}|(?<=\.proto:)[0-9]+", re.M)
DECLARED = re.compile(r"^(?:message|service) \w+ \{(?:\}|.*?^\})$", re.M | re.S)
CALL_ID = re.compile(r'^\{"id":"([0-9]+)"')
SERVER = re.compile(r" app dev |^python3 |^node ")  # the reader gives these a terminal of their own
READ_ONLY = re.compile(r" task show | app rows |/v1/tx/")  # safe to retry until the cluster has caught up
SECONDS = 90  # for one step, on a busy machine
OWN_SHELL = ("sh", "-c", "cd; exec sh")
END = "-- end of a command --"


def page_text(page):
    if not RELEASED_DOCS:
        return (PAGES / page).read_text()
    if released.git("cat-file", "-e", released.RELEASE).returncode != 0:
        scenario.skip(f"git does not know commit {released.RELEASE} here (a clone without its history?)")
    return released.git("show", f"{released.RELEASE}:{os.path.normpath(f'docs/tutorial/{page}')}", stdout=subprocess.PIPE, text=True,
                        check=True).stdout


def blocks(page):
    """Yields (introducing line, language, text) for each fenced block."""
    parts = re.split(r"^```", page_text(page), flags=re.M)
    for before, block in zip(parts[::2], parts[1::2]):
        language, text = block.split("\n", 1)
        yield before.strip().split("\n")[-1], language, text


def commands(session):
    """Yields (command, expected output) for each prompt."""
    for step in re.split(r"^\$ ", session, flags=re.M)[1:]:
        command, _, output = step.partition("\n")
        yield command, output.strip()


def merged(old, new):
    """Returns the .proto text `old` with the declarations of `new`, which replace those of the same name."""
    for declaration in DECLARED.findall(new):
        head = declaration.split("{")[0]
        before = [text for text in DECLARED.findall(old) if text.startswith(head)]
        old = old.replace(before[0], declaration) if before else f"{old}\n{declaration}\n"
    return old


def patched(old, diff):
    lines = diff.splitlines()
    before, after = ("".join(line[1:] + "\n" for line in lines if not line.startswith(sign)) for sign in "+-")
    assert old.count(before) == 1, f"the file does not have this once:\n{before}"
    return old.replace(before, after)


def matches(output, expected):
    lines = VARIES.sub("N", expected.strip()).split("\n")
    pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(line) + "\n" for line in lines)
    return re.fullmatch(pattern, VARIES.sub("N", output.strip()) + "\n")


def expect(read, expected, seconds=SECONDS):
    """Calls `read` until its result matches, and returns that result."""
    deadline = time.monotonic() + seconds
    while not matches(output := read(), expected):
        assert time.monotonic() < deadline, f"the output is:\n{output}\nbut the page says:\n{expected}"
        time.sleep(0.1)
    print(output.strip(), flush=True)
    return output


class Reader:
    """The reader's shell and servers. All files are accessed through the shell, which may run in another root."""

    def __init__(self, shell, environment):
        self.process = subprocess.Popen(shell, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                        env=environment)
        self.servers = 0
        self.seen = 0  # length of the last server's output before the last edit
        self.ids = {}  # call IDs on the page -> call IDs of this run

    def run(self, command):
        self.process.stdin.write(f"{{ {command}\n}} </dev/null\necho; echo '{END}'\n")
        self.process.stdin.flush()
        lines = []
        while (line := self.process.stdout.readline()) and line != END + "\n":
            lines.append(line)
        assert line, f"the shell exited during: {command}"
        return "".join(lines).strip()

    def server_output(self):
        return self.run(f'cat "$HOME/server{self.servers}"') if self.servers else ""

    def type(self, command, expected):
        for shown, actual in self.ids.items():
            command, expected = command.replace(shown, actual), expected.replace(shown, actual)
        print(f"$ {command}", flush=True)
        if SERVER.search(command):
            self.servers += 1
            self.run(f'{command} >"$HOME/server{self.servers}" 2>&1 & servers="$servers $!"')
            expect(self.server_output, expected)
        elif READ_ONLY.search(command):
            expect(lambda: self.run(command), expected)
        else:
            output = self.run(command)
            if (shown := CALL_ID.match(expected)) and (actual := CALL_ID.match(output)):
                self.ids[shown[1]] = actual[1]
                expected = expected.replace(shown[1], actual[1])
            expect(lambda: output, expected, seconds=0)

    def edit(self, instruction, path, text):
        if instruction.endswith(" with:"):
            new = text
        else:
            old = self.run(f"cat {path}") + "\n"
            new = (patched(old, text) if "Change `" in instruction else merged(old, text) if "Add or replace" in instruction
                   else f"{old}\n{text}")
        self.seen = len(self.server_output())
        # Renamed into place, so that `app dev` never builds a partly written file.
        self.run(f"cat >\"$HOME/edited\" <<'{END}'\n{new}{END}\nmv \"$HOME/edited\" {path}")

    def close(self):
        self.run('[ -z "$servers" ] || { kill -TERM $servers; wait; }')
        self.process.stdin.close()
        self.process.wait(SECONDS)


def follow(page, shell=(), rewrite=str):
    """Follows the page in an empty directory, and returns the number of "commands", "edits" and "reports" that it checked.

    `shell` is the command that starts the reader's shell. The default is sh with the programs of $BUILD, in a network of its own.
    `rewrite` changes the text of each edit."""
    if not shell:
        scenario.need_root()
        network.enter_own()
    counts = collections.Counter()
    with tempfile.TemporaryDirectory() as home:
        environment = {**os.environ, "PATH": f"{cluster.absolute(cluster.BUILD)}:{os.environ['PATH']}", "HOME": home}
        reader = Reader(shell or OWN_SHELL, environment)
        try:
            for before, language, text in blocks(page):
                if language == "console":
                    for command, expected in commands(text):
                        if not command.startswith("sudo "):  # the programs are already installed
                            reader.type(command, expected)
                            counts["commands"] += 1
                elif language == "text":
                    expect(lambda: reader.server_output()[reader.seen:], text)
                    counts["reports"] += 1
                elif file := re.search(r"`(\S+/\S+)`(?: with)?:$", before):
                    reader.edit(before, file[1], rewrite(text))
                    counts["edits"] += 1
        finally:
            reader.close()
    return counts
