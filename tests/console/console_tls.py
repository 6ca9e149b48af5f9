"""The console in Chromium on a secured cluster: with and without a client certificate, and when its session expires. tls.mjs drives the
browser."""
from console_browser import TOKEN, browse, main
from lib import wall_clock
from lib.identities import write_private
from lib.local import free_port
from lib.reader import Reader
from lib.solo import Solo


class Stage:
    """The public methods are what tls.mjs may ask for."""

    def __init__(self, cluster):
        self.cluster = cluster
        token_file = write_private(cluster.workdir / "token", TOKEN + "\n")
        solo = Solo(cluster, free_port(), "--admin-token-file", token_file, secure=True)
        self.advance_clock(0)
        self.reader = Reader(cluster, solo, environment={"LD_PRELOAD": str(wall_clock.LIBRARY), "WALL_CLOCK_COARSE": "1",
                                                         "WALL_CLOCK_FILE": str(cluster.workdir / "reader.clock")})

    def identity(self, role):
        return str(self.cluster.identities.issue(f"user-{role}", role))

    def advance_clock(self, hours):
        wall_clock.set_clocks(self.cluster, hours * 3600, ["reader"])


if __name__ == "__main__":
    main(lambda cluster, scripts: browse(Stage(cluster), scripts / "tls.mjs"), root=False)
