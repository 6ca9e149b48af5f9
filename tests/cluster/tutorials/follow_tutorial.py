"""Runs the commands of a page in docs/tutorial and compares their output with the page. deploy/package.sh uses it.
    follow_tutorial.py PAGE SHELL...
SHELL is the command that starts the reader's shell, in a root that has only the packages installed."""
import sys

from lib import tutorial

if __name__ == "__main__":
    counts = tutorial.follow(sys.argv[1], sys.argv[2:])
    assert counts["commands"] > 3 and counts["edits"] > 0, counts
