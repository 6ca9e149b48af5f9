"""Runs the commands of docs/tutorial/first-application.md and compares their output with the page.
    first_hour.py [SHELL...]
SHELL is the command that starts the reader's shell, for example in a root that has only the packages installed."""
import sys

from lib import tutorial

if __name__ == "__main__":
    counts = tutorial.follow("first-application.md", sys.argv[1:])
    assert counts["commands"] > 7 and counts["edits"] == 3 and counts["reports"] == 2, counts
