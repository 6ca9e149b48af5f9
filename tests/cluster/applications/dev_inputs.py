"""`maroonctl app dev` follows the files outside the project that a build reads: dev_inputs.py ts|rust"""
import json
import sys
from pathlib import Path

from lib import cluster as c
from lib import http, maroonctl, rust, scenario, typescript
from lib.process import Process, wait_until

ADDRESS = "127.0.0.1:5000"
SCHEMA = """syntax = "proto3";
package shop.v1;
import "maroon/options.proto";
import "common/text.proto";
option (maroon.semantics) = 2;
"""
TEXT = 'syntax = "proto3";\npackage shop.v1;\nmessage Text { string text = 1; }\n'
RUST = """mod generated;
#[path = "../../shared/unit.rs"]
mod unit;

use generated::maroon::{App, Result};
use generated::*;

impl Shop for App {
    fn fee(_: Text) -> Result<Text> {
        Ok(Text { text: format!("{} {}", fees::FEE, unit::UNIT) })
    }
}
"""


def save(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_name(".saved").write_text(text)
    path.with_name(".saved").rename(path)


class Dev(Process):
    def __init__(self, cluster: c.Cluster) -> None:
        environment = {"TMPDIR": str(cluster.workdir)}
        super().__init__("dev", [c.absolute(c.CTL), "app", "dev", "shop"], cluster.workdir, environment=environment)
        cluster.others.append(self.start())

    def count(self, text: str) -> int:
        return self.tail(10_000).count(text)

    def wait_for(self, text: str, count: int = 1) -> None:
        wait_until(lambda: self.count(text) >= count, 240, f"app dev prints {text!r}", alive=[self])

    def wait_served(self, method: str, text: str) -> None:
        self.wait_for("is served after")
        wait_until(lambda: text in http.call(ADDRESS, "shop.v1.Shop", method, {}).json().values(), 240, f"{method} returns {text!r}",
                   alive=[self])


def create(root: Path, language: str, services: str) -> Path:
    """The schema imports a file through a link to a directory beside the project."""
    maroonctl.run("app", "new", "shop", "--lang", language, cwd=root)
    save(root / "protos/text.proto", TEXT)
    (root / "shop/common").symlink_to("../protos")
    save(root / "shop/shop.proto", SCHEMA + services)
    return root / "shop"


def follows_the_import(dev: Dev, root: Path) -> None:
    save(root / "protos/text.proto", TEXT + "mistake\n")
    dev.wait_for("common/text.proto:4:1")


def in_typescript(cluster: c.Cluster) -> None:
    root = cluster.workdir
    (root / "node_modules").symlink_to(PACKAGES)
    project = create(root, "ts", """service Actions { option (maroon.actions) = true;
          rpc Name(Text) returns (Text) { option idempotency_level = NO_SIDE_EFFECTS; } }
        service Shop { rpc Fee(Text) returns (Text); rpc Bank(Text) returns (Text) { option (maroon.durable) = true; } }""")
    save(project / "src/index.ts", """import { actions } from "../gen";
        import { FEE } from "../../shared/fee";
        export const fee = () => ({ text: FEE });
        export const bank = () => actions.name({});""")
    save(project / "src/actions.ts", 'import { NAME } from "bank";\nexport const name = () => ({ text: NAME });')
    save(root / "bank/package.json", json.dumps({"name": "bank", "type": "module", "main": "index.js"}))
    save(root / "bank/index.js", 'export const NAME = "first bank";')
    (project / "node_modules").mkdir()
    (project / "node_modules/bank").symlink_to("../../bank")

    dev = Dev(cluster)
    dev.wait_for("Could not resolve")
    save(root / "shared/fee.ts", "export const FEE = ;")
    dev.wait_for("shared/fee.ts:1:20")
    for text in ("first fee", "second fee"):
        save(root / "shared/fee.ts", f'export const FEE = "{text}";')
        dev.wait_served("Fee", text)
    dev.wait_served("Bank", "first bank")
    save(root / "bank/index.js", 'export const NAME = "second bank";')
    dev.wait_served("Bank", "second bank")
    follows_the_import(dev, root)
    assert dev.count("is served after") == 3, f"each edit causes one build:\n{dev.tail(1000)}"


def in_rust(cluster: c.Cluster) -> None:
    root = cluster.workdir
    project = create(root, "rust", "service Shop { rpc Fee(Text) returns (Text); }")
    manifest = (project / "Cargo.toml").read_text()
    save(project / "Cargo.toml", manifest + '\n[dependencies]\nfees = { path = "../fee crate" }\n')
    save(project / "src/lib.rs", RUST)
    package = '[package]\nname = "fees"\nversion = "{}"\nedition = "2021"\n'
    save(root / "fee crate/Cargo.toml", package.format("1.0.0"))
    save(root / "fee crate/src/lib.rs", "mistake")
    save(root / "shared/unit.rs", 'pub const UNIT: &str = "cents";')

    dev = Dev(cluster)
    dev.wait_for("the build failed")
    for fee in (1, 2):
        save(root / "fee crate/src/lib.rs", f'pub const FEE: &str = concat!(env!("CARGO_PKG_VERSION"), " {fee}");')
        dev.wait_served("Fee", f"1.0.0 {fee} cents")
    save(root / "shared/unit.rs", 'pub const UNIT: &str = "pence";')
    dev.wait_served("Fee", "1.0.0 2 pence")
    save(root / "fee crate/Cargo.toml", package.format("1.1.0"))
    dev.wait_served("Fee", "1.1.0 2 pence")
    follows_the_import(dev, root)
    assert dev.count("is served after") == 4, f"each edit causes one build:\n{dev.tail(1000)}"


if __name__ == "__main__":
    if sys.argv[-1] == "rust":
        rust.need_toolchain()
    else:
        PACKAGES = typescript.download(c.absolute(c.BUILD))
    scenario.need_root()
    scenario.main(in_rust if sys.argv[-1] == "rust" else in_typescript, root=False)
