"""The application tests/cluster/apps/diary, and what scenarios about logging share."""
import shutil

from . import cluster as c
from . import apps, http, maroonctl

SERVICE = "diary.v1.Diary"


def build(workdir):
    """Returns the folder with diary.wasm and diary.so."""
    folder = workdir / "diary"
    shutil.copytree(c.ROOT / "tests/cluster/apps/diary", folder)
    (folder / "Makefile").write_text(apps.makefile("diary"))
    maroonctl.run("app", "build", folder)
    return folder


def call(gateway, method, message, code="ok", **options):
    """Returns the answer, which must have this code."""
    answer = http.call(gateway, SERVICE, method, message, **options)
    assert (answer.json()["code"] if answer.status != 200 else "ok") == code, answer
    return answer


def logs(admin, query="", headers=None):
    answer = http.request(admin, "/v1/logs?" + query, headers=headers, timeout=60)
    assert answer.status == 200, answer
    return answer.json()


def calls(admin, method, code):
    """The value of maroon_calls_total; `method` without a service is one of the diary's."""
    name = method if "/" in method or method == "unknown" else f"{SERVICE}/{method}"
    return http.metrics(admin).get(f'maroon_calls_total{{method="{name}",code="{code}"}}', 0)
