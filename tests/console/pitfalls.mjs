// What a hurried user does, and what the console shows when things are stuck or down. console_pitfalls.py starts it.
import assert from "node:assert/strict";
import {
  button,
  checkNarrow,
  dialog,
  download,
  field,
  finish,
  go,
  labeled,
  link,
  page,
  rows,
  see,
  seeCount,
  seeToast,
  seeUnknown,
  settings,
  shot,
  stage,
  step,
} from "./driver.mjs";

const { emails, customer, buyer } = await stage("fill");
const advice = labeled("What to do next");
const headButtons = page.locator(".page-head button");
const ANSWERED = /404.*tasks\/outside/;

/** Returns a function that counts the POST requests to this path from now on. */
function countPosts(path) {
  let count = 0;
  page.on("request", (request) => (count += request.method() === "POST" && request.url().endsWith(path)));
  return () => count;
}

async function addFilter(column, operator, value) {
  await field("Column").selectOption(column);
  await field("Operator").selectOption(operator);
  await field("Value").fill(value);
  await button("Filter").click();
}

await page.goto(`${settings.url}/console/calls`);
const call = await stage("unclaimed_payment");

await step("a call that no gateway takes", async () => {
  await go(`calls/${call}`);
  await see("Add it with its url to the gateways' outside-file, as the section [shop.v1.Payments]", advice);
  await see(/Payments\/Refundonly if shop.v1.Payments\/Pay succeeds/, labeled("Compensations"));
  assert.equal((await page.locator(".notice").innerText()).match(/no gateway may call/g).length, 1);
  assert.deepEqual(await headButtons.allTextContents(), ["Cancel…", "Move…", "Pause"]);
  const printed = await stage("printed", call);
  assert.match(printed, /as the section \[shop.v1.Payments\].*Refund, only if shop.v1.Payments\/Pay succeeds/s);
  await shot("call-unclaimed", true);
  await checkNarrow("call-unclaimed");
});

await step("names in alarms keep their case", async () => {
  await go("cluster");
  await see(/Durable calls wait for an external service.*its url: shop\.v1\.Payments/s, labeled("Alarms"));
  const pattern = "**/console/api/nodes/*/v1/status";
  const alarms = ["a service fails: shop.v1.Payments; check it", "the store fails: http://store/a; journal-bytes is low"];
  await page.route(pattern, async (route) => {
    const { alarms: own, ...status } = await (await route.fetch()).json();
    await route.fulfill({ json: { ...status, alarms: [...own, ...alarms] } });
  });
  await see(/shop\.v1\.PaymentsCheck it.*http:\/\/store\/ajournal-bytes is low/s, labeled("Alarms"));
  assert.doesNotMatch(await labeled("Alarms").innerText(), /Shop\.v1|Http:/);
  await shot("alarms");
  await page.unrouteAll({ behavior: "wait" });
});

await step(
  "a held payment is repeated only after a warning",
  async () => {
    await stage("add_service", call);
    const changes = countPosts("/v1/tasks/change");
    await go(`calls/${call}`);
    await see(/held since.*Ask the service.*Resolve.*Retry.*twice/s, advice);
    assert.deepEqual((await headButtons.allTextContents()).slice(0, 2), ["Resolve…", "Retry…"]);
    await shot("call-held", true);
    await button("Retry…").dblclick();
    await see(/Payments\/Pay is held.*the customer may pay twice/s, dialog);
    await shot("retry");
    await button("Close").click();

    await go("calls");
    await labeled("Retry all matching calls").click();
    await see("the customer may pay twice", dialog);
    await button("Close").click();
    assert.deepEqual([changes(), await stage("charges")], [0, 1]);

    await go(`calls/${call}`);
    await button("Retry…").click();
    await button("Retry call").click();
    await seeToast("Retried");
    await stage("wait_held", call, 2);
  },
  ANSWERED,
);

await step(
  "Search drops a resolved call",
  async () => {
    const other = await stage("held_payment");
    const listed = (card, id) => labeled(card).locator("li").filter({ has: page.locator(`a:text-is("${id}")`) });
    await go("search");
    await see("held", listed("Failing calls", call));
    await button("Resolve", listed("Held external calls", call)).click();
    await dialog.locator("select").selectOption("done");
    await button("Resolve", dialog).click();
    await seeCount(listed("Held external calls", call), 0);
    await seeCount(listed("Failing calls", call), 0);
    await seeCount(listed("Held external calls", other), 1);
  },
  ANSWERED,
);

await step("the next attempt", async () => {
  const postponed = await stage("postponed_payment");
  const [attempt] = /next attempt at .*? UTC/.exec(await stage("printed", postponed));
  await go(`calls/${postponed}`);
  await see(attempt, advice);
  await shot("call-postponed", true);
});

await step("Send sends once", async () => {
  const sent = countPosts("/shop.v1.Shop/Buy");
  const answered = () => see("shop.Order", labeled("Changed rows"));
  await go("try/shop.v1.Shop/Buy");
  await labeled("Request body").fill(JSON.stringify({ customer: buyer, sku: "tea", count: 1 }));
  await button("Send").dblclick();
  await answered();
  // The second click, or a repetition of the key, may also come after the response.
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  assert.deepEqual([sent(), await stage("orders", buyer)], [1, 1]);

  const { promise: released, resolve: release } = Promise.withResolvers();
  await page.route("**/shop.v1.Shop/Buy", (route) => released.then(() => route.continue()));
  await button("Send").press("Enter");
  await page.keyboard.press("Control+Enter");
  await page.keyboard.down("Enter");
  release();
  await answered();
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await page.unrouteAll({ behavior: "wait" });
  assert.deepEqual([sent(), await stage("orders", buyer)], [2, 2]);
});

await step("Try lists new methods, and keeps its response", async () => {
  await stage("deploy_mail");
  await see("mail.v1.Mail", labeled("Methods"));
  await see("shop.Order", labeled("Changed rows"));
});

await step("filters take the names that the screens show", async () => {
  for (const name of ["Shop/Register", "Register", "Shop", "shop"]) {
    await go(`logs?method=${name}`);
    await seeCount(rows("Log lines"), emails.length);
  }
  await page.setViewportSize({ width: 390, height: 800 });
  const message = await rows("Log lines").first().locator("td").last().boundingBox();
  assert.ok(message.x + message.width <= 390, "a message fits a phone");
  await checkNarrow("logs");
  await go("calls");
  await field("Method").fill("Shop/Checkout");
  await button("Filter").click();
  await page.waitForURL(/method=/);
  await seeCount(rows("Durable calls"), 2);
  await labeled("Cancel all matching calls").click();
  await see(/Cancel 2 calls.*of shop\.v1\.Shop\/Checkout/s, dialog);
  await button("Close").click();
  await shot("calls");
  await go("calls?method=Shop/Check");
  await see("No such method");
  await stage("deploy_namesake");
  await go("calls?method=Mail/Send");
  await see(/may mean (mail|post)\.v1\.Mail\/Send or (mail|post)\.v1\.Mail\/Send/);
});

await step("text in tables and searches", async () => {
  const customers = rows("Rows of shop_customer");
  await go("tables/shop_customer");
  await seeCount(customers, 3);
  assert.deepEqual((await customers.locator("td:nth-child(3)").allInnerTexts()).sort(), emails.toSorted());
  await shot("tables-text");
  for (const [operator, value, email] of [
    ["=", `${emails[0]} `, emails[0]],
    ["contains", "éMILE ", emails[0]],
    ["contains", "?*[", emails[2]],
    ["=", emails[2], emails[2]],
  ]) {
    await addFilter("email", operator, value);
    await seeCount(customers, 1);
    await link("Open in SQL").click();
    await see(email, rows("Result"));
    await seeCount(rows("Result"), 1);
    await page.goBack();
    await page.locator(".chip").press("Enter");
    await seeCount(customers, 3);
    await seeCount(field("Value").and(page.locator(":focus")), 1);
  }
  await addFilter("id", "=", "18446744073709551616");
  await seeToast("needs a whole number from 0 to 18446744073709551615");
  await addFilter("id", "<", "18446744073709551615");
  await link("Open in SQL").click();
  await seeCount(rows("Result"), 3);
  for (const text of ["émile", "émile@example.com "]) {
    await go(`search?q=${encodeURIComponent(text)}`);
    await see(emails[0], labeled("Rows"));
  }
});

await step("pages", async () => {
  const orders = rows("Rows of shop_order");
  const firstId = () => orders.first().locator("td:nth-child(2)").innerText();
  await go("tables/shop_order");
  await addFilter("customer", "=", customer);
  await see(customer, orders.first().locator("td:nth-child(3)"));
  await orders.last().scrollIntoViewIfNeeded();
  await button("Next").click();
  await labeled("Show row 51").waitFor();
  assert.equal(await page.locator(".table-scroll").evaluate((element) => element.scrollTop), 0);
  const second = await firstId();
  await page.keyboard.press("Enter");
  await labeled("Show row 101").waitFor();
  await page.keyboard.press("Tab");
  await see("101", page.locator(".row-number:focus"));
  const [third, address] = [await firstId(), page.url()];
  await shot("tables-page");
  await checkNarrow("tables-page");

  await link("Open in SQL").click();
  await see(third, rows("Result").first());
  await seeCount(rows("Result"), 23);
  for (const reopen of [() => page.goBack().then(() => page.reload()), () => go(address.split("/console/")[1])]) {
    await reopen();
    await labeled("Show row 101").waitFor();
    assert.equal(await firstId(), third);
    await button("Previous").click();
    await labeled("Show row 51").waitFor();
    assert.equal(await firstId(), second);
  }
});

await step(
  "the SQL editor",
  async () => {
    const editor = labeled("SQL statement");
    await go("sql?q=select+*+from+missing");
    await see("no such table", page.locator("[role=alert]"));
    await editor.fill("select 7 as seven");
    await link("Tables").click();
    await page.goBack();
    assert.equal(await editor.inputValue(), "select 7 as seven");

    await go("sql?q=select+*+from+missing");
    await see("no such table", page.locator("[role=alert]"));
    await editor.fill("select 8 as eight");
    assert.match(await download("Download CSV"), /eight\n8/);
    await see("was downloaded");
    await seeCount(page.locator("[role=alert], .skeleton"), 0);
  },
  /400.*v1\/sql/,
);

await step("a version by the digits on the screen", async () => {
  await go(`applications?version=${(await stage("module")).slice(0, 12)}`);
  await see("by_customer", labeled("Schema"));
  await go("applications/shop?version=0123456789ab");
  await see("No such version");
});

await step(
  "nothing looks healthy without the node, or without the reader",
  async () => {
    const lastData = /^StatusUnknownlast data 2\d\d\d-.* UTC$/;
    await go("cluster");
    await page.locator(".reader-state .good").waitFor();
    await stage("kill_node");
    await see(lastData, labeled("Status"));
    await seeUnknown();
    await page.reload();
    await see(lastData, labeled("Status"));
    await shot("cluster-unknown", true);
    await go("search");
    await see("Unknown", labeled("Held external calls"));

    await stage("restart_node");
    await go("cluster");
    await seeCount(page.locator(".banner .notice"), 0);
    await see(/Healthy|Degraded/, labeled("Status"));
    await stage("kill_reader");
    await see(lastData, labeled("Status"));
    await seeCount(labeled("Can I lose a server now?"), 0);
    await see("The reader does not respond", page.locator(".banner"));
    await shot("cluster-no-reader");
    await seeUnknown();
  },
  /50[234]|net::ERR_/,
);

await finish();
