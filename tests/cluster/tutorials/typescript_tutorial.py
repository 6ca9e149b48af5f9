"""Runs the commands of docs/tutorial/typescript.md and compares their output with the page."""
import tempfile

from lib import cluster, tutorial, typescript

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as parent:
        typescript.prepare(cluster.absolute(cluster.BUILD), parent)
        tempfile.tempdir = parent  # the reader has no network, and finds the packages above the home directory
        counts = tutorial.follow("typescript.md")
    assert counts["commands"] > 6 and counts["edits"] == 3 and counts["reports"] == 2, counts
