"""The version of clang-format and clang-tidy that CI uses. Other versions format differently and have other checks."""
import shutil
import subprocess

VERSION = 22


def find(name):
    """The program in that version, or None."""
    for program in filter(shutil.which, (f"{name}-{VERSION}", name)):
        if f"version {VERSION}." in subprocess.run([program, "--version"], capture_output=True, text=True).stdout:
            return program
    return None
