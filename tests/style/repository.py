"""The files, the cache and the build directory, as the linters see them."""
import contextlib
import os
import pathlib
import subprocess
import time

EXEMPT = "tests/style/exempt.txt"
FORGET_S = 30 * 86400


def git(source, *words):
    """The lines that git prints, or None if it fails."""
    done = subprocess.run(["git", "-c", "safe.directory=*", "-C", source, *words], capture_output=True, text=True)
    return done.stdout.splitlines() if done.returncode == 0 else None


def exempt_files(source):
    return {line for line in (source / EXEMPT).read_text().splitlines() if not line.startswith("#")}


def new_files(source):
    """The files to lint, committed or not, or None outside a clone."""
    names = git(source, "ls-files", "--cached", "--others", "--exclude-standard")
    return names and sorted(name for name in set(names) - exempt_files(source)
                            if not name.startswith("tests/released/") and (source / name).is_file())


def changed_files(source, commit):
    """The files whose contents differ from a commit, or None if the clone lacks it."""
    names = git(source, "diff", "--name-only", "--find-renames=100%", "--diff-filter=dr", commit, "--")
    return None if names is None else names + git(source, "ls-files", "--others", "--exclude-standard")


def newest_first(source, names):
    """Sorts by the last change in git, because all files of a fresh clone have the same modification time."""
    history = changed_files(source, "HEAD") + git(source, "log", "-200", "--name-only", "--no-renames", "--format=")
    wanted = set(names)
    return [name for name in dict.fromkeys([*history, *names]) if name in wanted]


def cache_directory():
    return pathlib.Path(os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon")


def passed_checks():
    """The directory, shared by all clones, with an empty file for each check that passed. Its name is a digest of the inputs."""
    directory = cache_directory() / "lint"
    directory.mkdir(parents=True, exist_ok=True)
    for path in directory.iterdir():
        with contextlib.suppress(FileNotFoundError):  # another clone's linter may remove it first
            if path.stat().st_mtime < time.time() - FORGET_S:
                path.unlink()
    return directory


def ninja(build, *targets):
    """Builds the targets, or exits. Tests that run in parallel share the lock with tests/fuzz/run.sh."""
    done = subprocess.run(["flock", build, "ninja", "-C", build, "--quiet", *targets], capture_output=True, text=True)
    if done.returncode != 0:
        raise SystemExit(f"cannot build what the linter needs in {build}:\n{done.stdout}{done.stderr}")
