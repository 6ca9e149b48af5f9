"""The interpreter on a real node and gateway, with a REST provider."""
import pathlib
import shutil
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))

from lib import mock  # noqa: E402
from lib.solo import Solo  # noqa: E402
from lib.local import free_port  # noqa: E402

SOURCES = {"c": ("plays.c", "plays_test.c"), "rust": ("src/lib.rs", "src/tests.rs"), "ts": ("src/index.ts", "test/plays.test.ts")}


class Provider(mock.Server):
    requests = {}  # by idempotency key

    def respond(self, request):
        effect, method = request.json(), request.path.split("/")[2]
        self.requests[request.headers["Idempotency-Key"]] = f"{method} {effect['program']} {effect['op']}"
        request.reply(*((402, {"message": "declined"}) if method == "decline" else (200, {})))


class Live(Solo):
    def __init__(self, cluster, language, *node_flags):
        self.provider = Provider(keep_alive=False)
        outside = cluster.workdir / "outside.conf"
        outside.write_text(f"[plays.v1.Provider]\nurl = http://127.0.0.1:{self.provider.server_port}\nprotocol = rest\n")
        super().__init__(cluster, free_port(), *node_flags, gateway_flags=("--outside-file", outside, "--auth-dev-tokens", "on"))
        self.ctl("app", "new", "plays", "--lang", language)
        for name in ("plays.proto", *SOURCES[language]):
            shutil.copy(HERE / "plays" / name, self.workdir / "plays" / name)
        self.ctl("app", "deploy", "plays", "--yes")

    def play(self, method, message, headers=None):
        return self.call("plays.v1.Plays", method, message, headers)

    def run(self, number, program, headers=None):
        return self.play("Run", {"program": number, "ops": [op._asdict() for op in program.ops]},
                         {"Idempotency-Key": f"program-{number}", "Connect-Timeout-Ms": "300000", **(headers or {})})

    def requests(self):
        return sorted(list(self.provider.requests.values()))

    def is_idle(self):
        return "not ended: 0" in self.ctl("task", "list").stdout
