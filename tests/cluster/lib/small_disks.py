"""File systems of a chosen size, which need root."""
import contextlib
import subprocess


def mount(path, options):
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "maroon-test", str(path)], check=True)


@contextlib.contextmanager
def mounted(path, size_mib):
    """Creates the directory `path`, with a file system of its own."""
    path.mkdir()
    mount(path, f"size={size_mib}m")
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", str(path)], check=False)


def resize(path, size_mib):
    mount(path, f"remount,size={size_mib}m")


def alarm(solo):
    """Returns the node's alarm that its disk is too small, or None."""
    return next((text for text in solo.alarms() if "disk is too small" in text), None)
