// A support engineer finds out why an order is stuck. console_search.py starts it.
import assert from "node:assert/strict";
import {
  button,
  checkNarrow,
  finish,
  go,
  labeled,
  link,
  page,
  rows,
  see,
  seeCount,
  settings,
  shot,
  stage,
  step,
} from "./driver.mjs";

const { customer, markup, stuck, order, open, openOrder } = await stage("fill");
const items = (card) => labeled(card).locator("li");
const NOT_A_TASK = /404.*tasks\/(show|outside)/;

async function search(text) {
  await go("search");
  await labeled("Search").fill(text);
  await page.keyboard.press("Enter");
  await page.locator(".skeleton").waitFor({ state: "detached" });
}

await page.goto(`${settings.url}/console/cluster`);

await step(
  "failing calls are marked",
  async () => {
    await see(/1 failing/, labeled("Durable calls"));
    await shot("cluster-failing");
    await link("1 failing").click();
    await see(new RegExp(`${stuck}.*retrying.*Payments/Pay`, "s"), labeled("Failing calls"));
    await seeCount(items("Failing calls"), 1);
    await shot("search-failing");
    await link("Durable calls").click();
    await see(new RegExp(`${stuck}.*retrying.*Payments/Pay`, "s"), rows("Durable calls"));
    await seeCount(page.locator(".problem"), 1);
    await shot("calls-marked");
  },
  /401.*gateway\/v1\/status/, // the gateway has an auth-file
);

await step(
  "from a name to the reason in two clicks",
  async () => {
    await search("Lovelace");
    await shot("search-name");
    await link(`shop.Customer ${customer}`, labeled("Rows")).click();
    await see("Shop/Register", labeled(`Calls that wrote shop.Customer ${customer}`));
    await see(`shop.Order ${order}`, labeled("Rows with its key"));
    await shot("search-customer", true);
    await checkNarrow("search-customer");
    await items("Durable or failed calls with its key in their request").first().locator("a").first().click();
    await see(/retrying.*the bank is down/s, page.locator(".notice"));
    await see(/"sku": "tea".*"count": 2/s, labeled("Request"));
    await button("Copy", labeled("Replay")).click();
    assert.match(await page.evaluate(() => navigator.clipboard.readText()), new RegExp(`^maroonctl replay ${stuck} `));
    await shot("search-call", true);
    await checkNarrow("search-call");
  },
  NOT_A_TASK,
);

await step(
  "from a key",
  async () => {
    await search(`order ${order}`);
    await see(new RegExp(`${stuck}.*retrying`, "s"), labeled(`Calls that wrote shop.Order ${order}`));
    await shot("search-order");
    await checkNarrow("search-order");
    await search(openOrder);
    await see(open, labeled(`Calls that wait for shop.Order ${openOrder}`));
    await search("checkout-7");
    await see(stuck, labeled("Calls with this idempotency key"));
    await search(await stage("payment_key"));
    await see(stuck, labeled("The call with this ID"));
    await search("key:till");
    await see(stuck, labeled("Calls by this caller"));
    await link(stuck).click();
    await link("key:till", labeled("Details")).click();
    await see(stuck, labeled("Calls by this caller"));
  },
  NOT_A_TASK,
);

await step(
  "from a row of a table, with older calls",
  async () => {
    await go("tables/shop_item");
    await shot("tables-calls");
    await link("calls", rows("Rows of shop_item").first()).click();
    await seeCount(items("Calls that wrote shop.Item tea"), 50);
    await button("Older calls").click();
    await see("Shop/Stock", items("Calls that wrote shop.Item tea").last());
    await seeCount(items("Calls that wrote shop.Item tea"), 63);
  },
  NOT_A_TASK,
);

await step(
  "text stays text",
  async () => {
    await search(markup);
    await see(markup, labeled("Rows"));
    await labeled("Rows").locator("a").first().click();
    await see(markup, page.locator("section").first());
    assert.equal(await page.locator("main img, main b").count(), 0);
    for (const text of ["' or 1=1 --", "%", "99999999999999999999", "order x", "-5", "18446744073709551615"]) {
      await search(text);
      await see("Nothing found");
    }
    await go("search/shop_order?key=x");
    await see("no valid key");
  },
  /400.*v1\/calls\?table/,
);

await step(
  "a history that is too short",
  async () => {
    await stage("outrun_history");
    await search(`order ${order}`);
    await see("no call that wrote it", labeled(`Calls that wrote shop.Order ${order}`));
    await see(new RegExp(`${stuck}.*retrying`, "s"), labeled("The call with this ID"));
    await see(/history starts at 2\d\d\d-/, page.locator("[role=note]"));
    await search(customer);
    await see(new RegExp(`${stuck}.*retrying`, "s"));
    await shot("search-short", true);
    await link(stuck).click();
    await see('"sku": "tea"', labeled("Request"));
  },
  NOT_A_TASK,
);

await step(
  "a held payment is resolved",
  async () => {
    await stage("hold_payment", stuck);
    await go("search");
    await see(new RegExp(`${stuck}.*Payments/Pay.*"cents": "900"`, "s"), labeled("Held external calls"));
    await button("Resolve", labeled("Held external calls")).click();
    const dialog = page.locator("dialog");
    await dialog.locator("select").selectOption("done");
    await dialog.locator("input").fill('{"reference": 5}');
    await button("Resolve", dialog).click();
    await see("reference", dialog.locator(".dialog-status"));
    await dialog.locator("input").fill('{"reference": "r&17"}');
    await shot("search-resolve");
    await button("Resolve", dialog).click();
    assert.equal(await stage("receipt", customer), "r&17");
  },
  /400.*tasks\/encode|404.*tasks\/outside/, // the list may refresh while the call is being resolved
);

await step(
  "one node cannot be lost",
  async () => {
    await go("cluster");
    await see(/no.*Every voter is needed/s, labeled("Can I lose a server now?"));
    await see(/127\.0\.0\.1.*gateway, key range 1/s, labeled("Flows"));
    await shot("cluster-loss");
  },
  /401.*gateway\/v1\/status/,
);

await finish();
