"""The throughput of the workflow of durable_peers.py with actions, as a ratio to that with plain external calls.

    python3 perf/actions.py [--seconds 4] [--repeat 3]

Each variant gets three nodes on disk and a gateway, with default settings. `external` calls the mock. In `forwarded`, each action
calls the mock, and in `actions` it returns the receipt itself, so the worker takes the mock's place. Needs root."""
import argparse
import pathlib
import secrets
import statistics

import apps
import durable_peers
from site_setup import Site
from lib import http
from lib.process import wait_until

PROVIDER = "workflow.v1.Provider"
FLIGHT = 64


def measure(module: pathlib.Path, variant: str, seconds: float, repeat: int) -> float:
    """Returns the median of workflows per second."""
    with Site() as site:
        mock = site.start_mock("mock")
        outside = site.outside_file(PROVIDER, mock)
        if variant != "external":
            secret = secrets.token_hex(16)
            environment = {"MAROON_WORKER_LISTEN": f"0.0.0.0:{durable_peers.PORT}", "MAROON_WORKER_SECRET": secret, "VARIANT": variant}
            worker = f"{durable_peers.start_service(site, module.parent / 'dist/worker.mjs', mock, **environment)}:{durable_peers.PORT}"
            wait_until(lambda: http.request(worker, "/").status, 60, "the worker responds", alive=site.others)
            outside.write_text(f"[{PROVIDER}]\nurl = http://{worker}\nheader = Authorization: Bearer {secret}\n")
        site.start_maroon(gateway_keys={"outside-file": outside})
        site.deploy_optimized(module, durable_peers.SERVICE)
        rates = [site.http_load(site.gateway, path=f"/{durable_peers.SERVICE}/Run", body=durable_peers.BODY, expect=durable_peers.EXPECTED,
                                keys=10 ** 7, flight=FLIGHT, warm_up=FLIGHT, seconds=seconds)["per_s"] for _ in range(1 + repeat)]
        return float(statistics.median(rates[1:]))  # the first round warms up the JIT compiler


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--repeat", type=int, default=3)
    options = parser.parse_args()
    plain, with_actions = apps.typescript("perf/durable/workflow"), apps.typescript("perf/durable/actions")
    rates = {variant: measure(plain if variant == "external" else with_actions, variant, options.seconds, options.repeat)
             for variant in ("external", "actions", "forwarded")}
    for variant, rate in rates.items():
        print(f"{variant:10} {rate:8.0f} workflows/s  {rate / rates['external']:.2f}")


if __name__ == "__main__":
    main()
