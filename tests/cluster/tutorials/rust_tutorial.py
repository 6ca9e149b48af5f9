"""Runs the commands of docs/tutorial/rust.md and compares their output with the page."""
import os

from lib import rust, tutorial

if __name__ == "__main__":
    rust.need_toolchain()
    os.environ.setdefault("RUSTUP_HOME", os.path.expanduser("~/.rustup"))  # the reader gets another home
    counts = tutorial.follow("rust.md")
    assert counts["commands"] > 5 and counts["edits"] == 3, counts
