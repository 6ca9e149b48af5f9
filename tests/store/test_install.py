"""install.sh with an npm that fails or hangs: it gives up in time, and later tests are skipped without another attempt."""
import os
import pathlib
import subprocess
import tempfile

SCRIPT = pathlib.Path(__file__).with_name("install.sh")


def main():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)

        def program(program_name, text):
            (folder / program_name).write_text(f"#!/bin/sh\necho >>{folder}/attempts\n{text}\n")
            (folder / program_name).chmod(0o755)

        def install():
            """Returns the exit status, and how often npm has run."""
            done = subprocess.run(["sh", SCRIPT, folder / "s3rver"], timeout=100, check=False, stderr=subprocess.DEVNULL,
                                  env={**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "STORE_INSTALL_S": "3"})
            return done.returncode, len((folder / "attempts").read_text())
        program("node", "")
        program("npm", "exec sleep 1000")
        assert install() == install() == (77, 1)
        assert "timed out" in (folder / "s3rver/failed").read_text()
        os.utime(folder / "s3rver/failed", (0, 0))
        program("npm", "echo npm error code E503; exit 1")
        assert install() == install() == (77, 2)
        assert "E503" in (folder / "s3rver/failed").read_text()
        (folder / "s3rver/failed").unlink()
        program("npm", "")
        assert install() == install() == (0, 3)


if __name__ == "__main__":
    main()
