"""Style as a program: what the compiler does not see. Each complaint says what to do instead.
check.py [ROOT]; exit status 1 when there are complaints, 77 when clang-format is missing and all else is well."""
import hashlib
import pathlib
import re
import subprocess
import sys

import layout
import llvm
import repository

ROOT = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ".").resolve()
LAYERS = layout.listed(ROOT, "layers")
COMPONENTS = dict(layout.listed(ROOT, "components"))
LINES_MAX = 900

UPGRADE_PAGES = ("upgrade.md", "open-old-data.md")
# What no other page for users may name.
HISTORY = re.compile(r"\b(levels?|ABI|semantics) \d|maroon\.(semantics|abi)|\b(release|from|before|since|of) 0\.\d+\.\d|"
                     r"\b(older|earlier) (release|gateway|node|program)", re.I)

# The layers of runtime/, lowest first. "" stands for the files directly in runtime/. See engine/runtime/README.md.
RUNTIME_LAYERS = ("state", "tables", "watch", "deploy", "exec", "tasks", "", "snapshot")
# Files that belong to another layer than their folder, which limits what they may include and call.
RUNTIME_LAYER_OF = {"legacy.c": "tables", "legacy.h": "tables", "runtime.h": "state", "deployed.h": "state", "reporting.h": "state",
                    "observer.h": "state", "choice.h": "state", "replay.h": "state", "tracing.h": "state",
                    "crash.h": "exec", "crash.c": "exec", "names.h": "exec",
                    "stored_rows.h": "exec", "stored_rows.c": "exec", "stored_archive.h": "tasks",
                    "internal.h": "exec", "upcalls.h": "tasks", "watch/tracked_read.c": "exec", "deploy/usage.c": "tasks"}
# Headers that lower layers may include as well, and the lowest such layer.
RUNTIME_SHARED = {"internal.h": "state", "upcalls.h": "deploy", "watch/hooks.h": "tables", "tasks/record.h": "deploy"}
# Functions that these headers declare may be called from any layer that can include them.
RUNTIME_INTERFACES = ("runtime.h", "deployed.h", "upcalls.h")
# All other calls from a lower layer to a higher one, by calling file.
RUNTIME_UPWARD_CALLS = {
    # The layout and growth of the region account for everything that is stored in it.
    "state/growth.c": ("runtime_catalogue", "runtime_catalogue_bytes", "runtime_catalogue_holds", "runtime_catalogue_runs",
                       "runtime_context_fit", "runtime_indexes_bytes", "runtime_indexes_trim", "runtime_waste_clean"),
    "state/layout.c": ("runtime_methods_make", "runtime_rows_open"),
    # Watches depend on the entries of indexes.
    "tables/indexes.c": ("change_ring_add_entry",),
    # Controls that change the level or a setting.
    "state/ranges.c": ("runtime_level_raise",),
    "state/settings.c": ("runtime_context_transaction_most",),
    # A deployment checks and rebuilds the method table.
    "deploy/compatibility.c": ("runtime_service_find",),
    "deploy/deployment.c": ("runtime_methods_make",),
    # Declared in exec/read.h, because other modules call it too.
    "exec/report.c": ("runtime_outside_name",),
}

# (pattern, what to do instead, pattern of paths it holds for)
RULES = (
    (r"^\s*typedef\s+(struct|enum|union)\b[^(]*$", "name it with its tag: struct x", r"\.[ch]$"),
    (r"[ \t]+$", "no blanks at the end of a line", r"\.(c|h|def|py|sh|md|build)$"),
    (r"\t", "indent with spaces", r"\.(c|h|def|py|build)$"),
    (r"\b(sprintf|vsprintf|gets|strcat|atoi|atol)\s*\(", "use snprintf, strtoul",
     r"^(?!include/maroon/wasm/|tests/unit/wasm/library/).*\.[ch]$"),
    (r"\bs?rand\s*\(", "use a seeded generator of one's own: libc's has one state for the whole process",
     r"^(?!tests/).*\.[ch]$"),
    (r"^\s*default:(?!.*/\*)", "list every value of an enum; over something else, say so in a comment on this line",
     rf"^({'|'.join(COMPONENTS)})/.*\.[ch]$"),
    (r"\bassert\(!\w+ [&|=<>]", "assert(!(a op b)): the ! binds to the first operand only", r"\.[ch]$"),
    (r"(?<=\w)(?<!facts)(\.|->)(children(?!\[)|answered|outside_place)\b|(?<!sizeof )\bexternal(\.|->)(method|code|room_bytes)\b|"
     r"(compensation|schedule)(\.|->)later|\b(task|child|parent)(\.|->)(code|cluster)\b|\bRECORD_(STAGE|TURN|WOKEN)_",
     "use the accessors of tasks/record.h", r"^engine/runtime/(?!tasks/(record\.h|transitions\.c)|leases\.c).*\.[ch]$"),
    (r"(?<!event)(?<!line)(?<!response)(?<=\w)(\.|->)(turn|stage|result|free_us) [-+|]?= |maroon_(task|outside)_(save|insert|delete)\(",
     "change the state with a function of tasks/transitions.h", r"^engine/runtime/tasks/(?!transitions\.c).*\.[ch]$"),
    (r"#pragma once", "an include guard MAROON_…_H", r"\.h$"),
)


def files():
    for room in sum(LAYERS, []):
        for path in sorted((ROOT / room).rglob("*")):
            frozen = path.suffix != ".md" and path.is_relative_to(ROOT / "tests/released")
            if path.is_file() and not path.name.endswith((".pb-c.c", ".pb-c.h")) and not frozen:
                yield path


def check_lines(path, name, text):
    for pattern, instead, where in RULES:
        if not re.search(where, name) or path.name == "check.py":
            continue
        for number, line in enumerate(text.splitlines(), 1):
            if re.search(pattern, line):
                yield f"{name}:{number}: {line.strip()[:60]!r}: {instead}"


def check_file(path, name, text):
    if path.suffix in (".c", ".h") and len(text.splitlines()) > LINES_MAX:
        yield f"{name}: more than {LINES_MAX} lines: a file has one purpose; split it"
    if path.suffix == ".h":
        if not re.search(r"^#ifndef MAROON_\w+_H$", text, re.M):
            yield f"{name}: needs an include guard MAROON_…_H"
        if not text.startswith("/*"):
            yield f"{name}: a header begins with its contract: what it is, threads, ownership, errors, invariants"
    if text and not text.endswith("\n"):
        yield f"{name}: needs a newline at its end"


def check_rooms():
    for component in (*COMPONENTS, "deploy", "tests"):
        if not any((folder / "README.md").exists() for folder in {ROOT / component, (ROOT / component).parent} - {ROOT}):
            yield f"{component}/README.md: missing: state the folder's purpose and invariants"


def check_exempt():
    for name in sorted(repository.exempt_files(ROOT)):
        if not (ROOT / name).is_file():
            yield f"{repository.EXEMPT}: {name} does not exist; list the file's new name, or remove the line"


def runtime_folder(name):
    """The first folder of a path relative to runtime/, or "". A subfolder belongs to the layer of its parent."""
    return name.partition("/")[0] if "/" in name else ""


def runtime_layer(name):
    """The index in RUNTIME_LAYERS of a path relative to runtime/."""
    return RUNTIME_LAYERS.index(RUNTIME_LAYER_OF.get(name, runtime_folder(name)))


def runtime_upward_calls(sources):
    """Yields (caller, function, defining file) for each use of a function of a higher layer."""
    ignored = re.compile(r'/\*.*?\*/|__attribute__\(\(.*?\)\)+\s*|"(?:\\.|[^"\\\n])*"', re.S)
    code = {name: ignored.sub("", text) for name, text in sources.items()}
    interface = set(re.findall(r"(\w+)\(", "".join(code[name] for name in RUNTIME_INTERFACES)))
    defined = {}
    for name, text in code.items():
        for prefix, function in re.findall(r"^(?![\s#}])([^;{}=#]*?)\b(\w+)\([^;{}]*\) \{$", text, re.M):
            exported = "static" not in prefix if name.endswith(".c") else name not in RUNTIME_SHARED
            if exported and function not in interface:
                defined[function] = name
    for name, text in code.items():
        bodies = "\n".join(re.findall(r"^ .*", text, re.M))
        for function in sorted(defined.keys() & set(re.findall(r"(?<![.>])(?<!struct )\b\w+", bodies))):
            if runtime_layer(defined[function]) > runtime_layer(name):
                yield name, function, defined[function]


def check_runtime_layers(texts):
    """A file of runtime/ uses only its own layer and lower ones. Calls are checked as well as includes, because
    runtime/internal.h makes the declarations of several layers visible to all of them."""
    sources = {name.removeprefix("engine/runtime/"): text for name, text in texts.items() if re.fullmatch(r"engine/runtime/.*\.[ch]", name)}
    unknown = {runtime_folder(name) for name in sources} - set(RUNTIME_LAYERS)
    if unknown:
        yield from (f"engine/runtime/{folder}: not a layer; add it to RUNTIME_LAYERS in tests/style/check.py" for folder in sorted(unknown))
        return
    for name, text in sources.items():
        for header in re.findall(r'^\s*#\s*include "runtime/([^"]+)"', text, re.M):
            if header not in sources:  # generated
                continue
            lowest = RUNTIME_LAYERS.index(RUNTIME_SHARED[header]) if header in RUNTIME_SHARED else runtime_layer(header)
            if lowest > runtime_layer(name) or (name, header) == ("internal.h", "upcalls.h"):
                yield f"engine/runtime/{name}: includes runtime/{header}, which is in a higher layer; see engine/runtime/README.md"
    unused = {(name, function) for name, functions in RUNTIME_UPWARD_CALLS.items() for function in functions}
    for name, function, home in runtime_upward_calls(sources):
        if (name, function) not in unused:
            yield f"engine/runtime/{name}: calls {function} of runtime/{home}, which is in a higher layer; see engine/runtime/README.md"
        unused.discard((name, function))
    for name, function in sorted(unused):
        yield f"engine/runtime/{name}: no longer calls {function}; remove it from RUNTIME_UPWARD_CALLS in tests/style/check.py"


def check_operations():
    """Every metric that a page names exists."""
    names = set(re.findall(r"^(?:METRIC|DIAGNOSTIC)(?:_SERIES)?\((\w+)", (ROOT / "lib/common/metrics.def").read_text(), re.M))
    names |= set(re.findall(r'\{"maroon_(\w+)"', (ROOT / "engine/sql/system_tables.c").read_text()))  # not metrics, but named like them
    for path in sorted((ROOT / "docs").rglob("*.md")):
        for metric in re.findall(r"\bmaroon_([a-z_]+[a-z])\b(?!-)", path.read_text()):
            if re.sub(r"_(bucket|sum|count)$", "", metric) not in names and metric not in (*names, "sink", "client"):  # a table and a crate
                yield f"{path.name}: there is no metric maroon_{metric}"


def check_sections(texts):
    """Sections of the protocol that are cited exist."""
    sections = re.findall(r"^## (\d+)\.", (ROOT / "docs/internals/protocol.md").read_text(), re.M)
    for name, text in texts.items():
        for cited in re.findall(r"(?<!RFC \d{4} )§(\d+)", text):
            if cited not in sections:
                yield f"{name}: docs/internals/protocol.md has no section {cited}"


def check_scenarios(texts):
    """Cluster scenarios share code only through tests/cluster/lib."""
    scenarios = {name for name in texts if re.fullmatch(r"tests/cluster/(?!lib/|helpers/)\w+/\w+\.py", name)}
    modules = {part for name in scenarios for part in name.removesuffix(".py").split("/")[2:]}
    for name in sorted(scenarios - set((ROOT / "tests/style/exempt.txt").read_text().splitlines())):
        imported = re.findall(r"^ *(?:from|import) (\w+)(?:[\w.]* import |[\w.]*$| as )", texts[name], re.M)
        for module in sorted(modules.intersection(imported)):
            yield f"{name}: imports from {module}; move what scenarios share to tests/cluster/lib"
        if "HTTPServer" in texts[name]:
            yield f"{name}: has its own HTTP server; use tests/cluster/lib/mock.py"


def anchors(page):
    """The names that a page's headings get on GitHub."""
    for heading in re.findall(r"^#+ (.*)$", re.sub(r"^```.*?^```", "", page.read_text(), flags=re.M | re.S), re.M):
        yield re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def check_links():
    """Pages that are linked exist, and so do their headings."""
    for path in (*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(path for path in files() if path.suffix == ".md")):
        for target, anchor in re.findall(r"\]\((?!\w+:)([^)#\s]*)#?([^)\s]*)\)", path.read_text()):
            page = path.parent / target if target else path
            if not page.exists() or (anchor and anchor not in anchors(page)):
                yield f"{path.relative_to(ROOT)}: links to {target}{'#' * bool(anchor)}{anchor}, which is not there"


def check_manual():
    """Users' pages describe only the current release. They may link to the pages on upgrades."""
    pages = [ROOT / "README.md", *(page for folder in ("docs", "examples", "sdk", "deploy") for page in (ROOT / folder).rglob("*.md"))]
    for page in sorted(pages):
        if page.name in UPGRADE_PAGES or page.is_relative_to(ROOT / "docs/internals") or "node_modules" in page.parts:
            continue
        for number, line in enumerate(page.read_text().splitlines(), 1):
            line = re.sub(r"\[([^]]*)\]\(([^)#]*)[^)]*\)", lambda link: "" if link[2].endswith(UPGRADE_PAGES) else link[1], line)
            if found := HISTORY.search(line):
                yield f"{page.relative_to(ROOT)}:{number}: {found[0]!r}: describe the current release; move the rest to CHANGELOG.md"


def check_format(paths):
    """Complaints of clang-format, one a file; None when CI's version is not installed. Files that passed before are skipped."""
    program = llvm.find("clang-format")
    if not program:
        return None
    settings, passed = f"{program}\0".encode() + (ROOT / ".clang-format").read_bytes(), repository.passed_checks()
    marks = {path: passed / hashlib.sha256(settings + f"{path.name}\0".encode() + path.read_bytes()).hexdigest() for path in paths}
    paths = [path for path in paths if not marks[path].exists()]
    complaints = {}
    for begin in range(0, len(paths), 64):
        done = subprocess.run([program, "--dry-run", "-Werror", *map(str, paths[begin:begin + 64])],
                              capture_output=True, text=True, cwd=ROOT)
        for path, line in re.findall(r"^(/.*?):(\d+):\d+: error", done.stderr, re.M):
            complaints.setdefault(path, f"{pathlib.Path(path).relative_to(ROOT)}:{line}: not formatted; run make format")
        if done.returncode != 0 and not complaints:
            complaints[""] = f"clang-format: {done.stderr.strip()[:200]}"
    for mark in [] if complaints else marks.values():
        mark.touch()
    return list(complaints.values())


def main():
    complaints = list(check_rooms()) + list(check_exempt()) + list(check_operations()) + list(check_links()) + list(check_manual())
    code, texts = [], {path.name: path.read_text() for path in (ROOT / "docs").rglob("*.md")}
    for path in files():
        if path.suffix not in (".c", ".h", ".def", ".py", ".sh", ".md") and path.name != "meson.build":
            continue
        name = path.relative_to(ROOT).as_posix()
        text = texts[name] = path.read_text(errors="replace")
        complaints += check_lines(path, name, text)
        complaints += check_file(path, name, text)
        if path.suffix in (".c", ".h"):
            code.append(path)
    complaints += list(check_sections(texts)) + list(layout.check_includes(ROOT, texts)) + list(check_runtime_layers(texts))
    complaints += check_scenarios(texts)
    exempt = repository.exempt_files(ROOT)
    formatted = check_format([path for path in code if path.relative_to(ROOT).as_posix() not in exempt])
    complaints += formatted or []
    for complaint in complaints:
        print(complaint)
    if complaints:
        print(f"{len(complaints)} complaints")
        return 1
    if formatted is None:
        print(f"skipped: clang-format {llvm.VERSION} is not installed; all other checks passed")
        return 77
    print(f"{len(code)} C files")
    return 0


if __name__ == "__main__":
    sys.exit(main())
