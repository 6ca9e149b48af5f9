"""Selects tests by subject: a word in the name of a test, or in the path of its program or script."""
import pathlib
import re

# These folders and files belong to too many tests to be a subject.
GENERAL = {"README", "apps", "cluster", "common", "index", "internal", "lib", "main", "meson", "src", "test", "tests", "unit"}


def matching(definitions, word):
    """Returns the names of the tests that have the word. `definitions` come from meson's introspection."""
    pattern = re.compile(rf"(?<![a-z]){re.escape(word.strip('/'))}(?![a-z])")
    return {test["name"] for test in definitions
            if any(pattern.search(text) for text in (test["name"], *(path.partition("/tests/")[2] for path in test["cmd"][:2])))}


def of_file(definitions, name):
    """A test's own script selects only that test. Any other file selects by its name, and by the innermost folder that has tests."""
    path = pathlib.PurePosixPath(name)
    own = {test["name"] for test in definitions if any(word.endswith(f"/{name}") for word in test["cmd"])}
    if own:
        return own

    stem = path.stem.removeprefix("test_").replace("-", "_")
    by_name = set() if stem in GENERAL else matching(definitions, stem)
    folders = [] if path.suffix == ".md" else [folder for folder in reversed(path.parts[:-1]) if folder not in GENERAL]
    return by_name | next(filter(None, (matching(definitions, folder) for folder in folders)), set())


def of_files(definitions, names):
    return set().union(*(of_file(definitions, name) for name in names))
