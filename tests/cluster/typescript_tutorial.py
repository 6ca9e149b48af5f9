"""Runs the commands of docs/tutorial/typescript.md and compares their output with the page.
    typescript_tutorial.py [SHELL...]
SHELL is the command that starts the reader's shell, for example in a root that has only the packages installed."""
import sys
import tempfile

from lib import cluster, tutorial, typescript

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as parent:
        if not sys.argv[1:]:  # the reader's home has no network, and finds its packages one level up
            typescript.prepare(cluster.absolute(cluster.BUILD), parent)
            tempfile.tempdir = parent
        counts = tutorial.follow("typescript.md", sys.argv[1:])
    assert counts["commands"] > 6 and counts["edits"] == 3 and counts["reports"] == 2, counts
