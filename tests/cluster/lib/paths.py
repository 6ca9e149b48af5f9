"""The source tree, the build under test, and the cache that outlives a test."""
import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD = (ROOT / os.environ.get("BUILD", "build")).resolve()
CTL = pathlib.Path(os.environ.get("CTL", BUILD / "maroonctl"))


def absolute(path):
    return path if path.is_absolute() else (ROOT / path).resolve()


def cache():
    home = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path(os.environ.get("HOME", "/root"), ".cache"))
    return pathlib.Path(os.environ.get("MAROON_CACHE") or home / "maroon")
