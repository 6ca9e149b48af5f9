"""Runs the commands of docs/tutorial/first-workflow.md and compares their output with the page."""
from lib import tutorial

if __name__ == "__main__":
    counts = tutorial.follow("first-workflow.md")
    assert counts["commands"] > 10 and counts["edits"] == 5, counts
