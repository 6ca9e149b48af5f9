"""Runs the commands of docs/tutorial/first-workflow.md and compares their output with the page."""
import tempfile

from lib import cluster, tutorial, typescript

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as parent:
        typescript.prepare(cluster.absolute(cluster.BUILD), parent)
        tempfile.tempdir = parent  # the reader has no network, and finds the packages above the home directory
        counts = tutorial.follow("first-workflow.md")
    assert counts["commands"] > 10 and counts["edits"] == 5, counts
