"""Runs maroonctl. It inherits the admin identity of a secured cluster from the environment."""
import os
import subprocess

from .paths import CTL, absolute


def run(*words, admin=None, status=0, program=CTL, environment=None, **options):
    """Returns the finished process, which must have this exit status unless that is None. `admin` is an address or a list of them.
    `environment` adds variables, and `options` go to subprocess.run."""
    flags = ["--admin", admin if isinstance(admin, str) else ",".join(admin)] if admin else []
    defaults = {"stdin": None if "input" in options else subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE,
                "text": True, "timeout": 900, "env": {**os.environ, **(environment or {})}}
    done = subprocess.run([absolute(program), *flags, *map(str, words)], **{**defaults, **options})
    assert status in (None, done.returncode), done
    return done


def output(*words, **options):
    """Like run, but returns the standard output followed by the standard error."""
    done = run(*words, **options)
    return (done.stdout or "") + done.stderr


def deploy(application, *flags, **options):
    """Deploys a folder or a module, and returns the standard output."""
    return run("app", "deploy", application, "--yes", *flags, **options).stdout
