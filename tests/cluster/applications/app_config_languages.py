"""config() in each language, and setting it in `maroonctl app test`. usage: app_config_languages.py c|rust|ts"""
import sys

from lib import cluster as c
from lib import maroonctl, rust, scenario, typescript

PROTO = """syntax = "proto3";
package shop.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Config { option (maroon.config) = true; optional uint32 fee = 1; repeated string admins = 2; }
message Cart { uint32 cents = 1; }
service Shop {
  // Adds the fee, which is 25 by default, and a cent for each admin.
  rpc Price(Cart) returns (Cart) { option idempotency_level = NO_SIDE_EFFECTS; }
}
"""

FILES = {"ts": {"src/index.ts": """import { config, type Cart } from "../gen";

export function price({ cents }: Cart) {
  const { fee = 25, admins, ...others } = config();
  return { cents: cents + fee + admins.length + Object.keys(others).length };
}
""", "test/shop.test.ts": """import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "../gen/testing";

test("configuration", async (t) => {
  const { shop, sandbox } = await start(t, { crash: true });
  assert.equal((await shop.price({ cents: 100 })).cents, 125);
  await sandbox.seed({ config: { fee: 0, admins: ["ann"] } });
  assert.equal((await shop.price({ cents: 100 })).cents, 101);
  await sandbox.seed({ config: {} });
  assert.equal((await shop.price({ cents: 100 })).cents, 125);
});
"""}, "rust": {"src/lib.rs": """mod generated;
#[cfg(test)]
mod tests;

use generated::maroon::{App, Result};
use generated::*;

impl Shop for App {
    fn price(cart: Cart) -> Result<Cart> {
        Ok(Cart { cents: cart.cents + config().fee.unwrap_or(25) + config().admins.len() as u32 })
    }
}
""", "src/tests.rs": """use super::maroon::test::Sandbox;
use super::*;

#[test]
fn configuration() -> Result<()> {
    let mut app = Sandbox::new();
    assert_eq!(app.call(shop::PRICE, &Cart { cents: 100 })?.cents, 125);
    app.seed(&Config { fee: Some(0), admins: vec!["ann".into()], ..Default::default() });
    assert_eq!(app.call(shop::PRICE, &Cart { cents: 100 })?.cents, 101);
    Ok(())
}
"""}, "c": {"shop.c": """#include "shop.h"

enum mrn_code shop_price(const struct shop_cart *cart, struct shop_cart *price) {
    const struct shop_config config = shop_config();
    price->cents = cart->cents + (config.has_fee ? config.fee : 25) + (uint32_t)config.admins.count;
    return MRN_CODE_OK;
}
""", "shop_test.c": """#include "shop.h"

#include <maroon/test.h>

MRN_TEST(configuration) {
    struct shop_cart cart = {.cents = 100}, price;
    mrn_check(mrn_call(shop_price, &cart, &price) == MRN_CODE_OK && price.cents == 125);
    mrn_seed(shop_config, &(struct shop_config){.has_fee = true, .fee = 1});
    mrn_check(mrn_call(shop_price, &cart, &price) == MRN_CODE_OK && price.cents == 101);
}
"""}}


def run(cluster):
    if LANGUAGE == "ts":
        (cluster.workdir / "node_modules").symlink_to(PACKAGES)
    maroonctl.run("app", "new", "shop", "--lang", LANGUAGE, cwd=cluster.workdir)
    for name, text in {"shop.proto": PROTO, **FILES[LANGUAGE]}.items():
        (cluster.workdir / "shop" / name).write_text(text)
    report = maroonctl.output("app", "test", "shop", cwd=cluster.workdir)
    assert "configuration" in report, report


if __name__ == "__main__":
    LANGUAGE = sys.argv[1]
    if LANGUAGE == "ts":
        PACKAGES = typescript.download(c.BUILD)
    if LANGUAGE == "rust":
        rust.need_toolchain()
    scenario.main(run, programs=(c.CTL,), root=False)
