// Uses every screen and button of the console, in the order in which the cluster's story unfolds. console_browser.py starts it.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import {
  button,
  checkNarrow,
  context,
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

const heading = page.locator("h1");
const focused = page.locator(":focus");

async function signIn(token) {
  await field("Admin token").fill(token);
  await page.keyboard.press("Enter");
}

async function openCall(id, state) {
  await go(`calls/${id}`);
  await see(state, heading);
}

await step(
  "sign-in",
  async () => {
    await page.goto(`${settings.url}/console/applications`);
    await signIn("not-the-token-0123456789");
    await see("not the token");
    await shot("sign-in");
    await signIn(settings.token);
    await see("Applications", heading);
    const [{ httpOnly, sameSite }] = await context.cookies();
    assert.deepEqual([httpOnly, sameSite], [true, "Strict"]);
    assert.ok(!(await page.evaluate(() => JSON.stringify([document.cookie, localStorage]))).includes(settings.token));
  },
  /401.*sign-in/,
);

await step("empty states", async () => {
  await see("No application is deployed");
  await shot("empty");
  await link("Durable calls").click();
  await see("No durable calls are in progress");
  await link("Logs").click();
  await see("No log lines yet");
  await go("nowhere");
  await see("No such page");
  await page.goBack();
  await see("Logs", heading);
});

const { customers, markup, waiting, paid, refused } = await stage("deploy");

await step("tables", async () => {
  await go("tables/shop_customer");
  await see(markup, rows("Rows of shop_customer"));
  await labeled("Show row 11").click();
  await see("<b>bold</b>", dialog);
  assert.equal(await page.locator("main img, main b, dialog img, dialog b").count(), 0);
  await button("Close").click();

  await link("shop_item").click();
  await field("Column").selectOption("stock");
  await field("Value").fill("many");
  await button("Filter").click();
  await seeToast("needs a whole number");
  await field("Value").fill("18446744073709551615");
  await button("Filter").click();
  await seeCount(rows("Rows of shop_item"), 1);
  await page.reload();
  await see(/sugar18446744073709551615/, rows("Rows of shop_item"));
  assert.match(await download("Download CSV"), /^\W?sku,stock,cents\nsugar,'?18446744073709551615,90\n$/);
  await page.locator(".chip").click();
  await seeCount(rows("Rows of shop_item"), 8);
  await stage("call", "Stock", { sku: "vanilla", stock: 7, cents: 990 });
  await see("vanilla", rows("Rows of shop_item"));

  await link("shop_order").click();
  const orders = rows("Rows of shop_order");
  const ids = () => orders.locator("td:nth-child(2)").allTextContents();
  await seeCount(orders, 50);
  await page.getByLabel("Live").uncheck();
  await field("Order").selectOption("by_customer");
  await field("Direction").selectOption("desc");
  await see(customers[6], orders.first().locator("td:nth-child(3)"));
  const firstPage = await ids();
  await shot("tables");
  await checkNarrow("tables");
  await button("Next").click();
  await seeCount(orders, 19);
  assert.equal(new Set([...firstPage, ...(await ids())]).size, 69);
  await button("Previous").click();
  await seeCount(orders, 50);
  assert.deepEqual(await ids(), firstPage);
  await link("Open in SQL").click();
  await seeCount(rows("Result"), 69);
});

await step(
  "SQL",
  async () => {
    const run = async (sql) => {
      await labeled("SQL statement").fill(sql);
      await page.keyboard.press("Control+Enter");
    };
    await go("sql");
    await button("Calls by stage").click();
    await see(/Checkoutwaiting/, rows("Result"));
    await page.locator("summary", { hasText: "shop_item" }).click();
    await button("Select rows", page.locator("details[open]")).click();
    await seeCount(rows("Result"), 9);
    await run(
      "-- The best customers\nselect c.email, count(*) as orders, sum(o.cents) / 100.0 as spent\nfrom shop_order o join shop_customer c on c.id = o.customer\n" +
        "where o.stage != 'STAGE_CANCELLED'\ngroup by c.email order by spent desc limit 10",
    );
    await see("ada@example.com", rows("Result"));
    await shot("sql");
    await checkNarrow("sql");
    await run("select 9007199254740993 as exact, '=1+1' as formula");
    await see("9007199254740993", rows("Result"));
    assert.match(await download("Download CSV"), /9007199254740993,"?'=1\+1/);
    await run("select * from missing");
    await see(/no such table/i, page.locator("[role=alert]"));
    await labeled("SQL statement").fill(
      "with recursive n(i) as (values (1) union all select i + 1 from n) select count(*) from n",
    );
    await button("Run").click();
    await button("Cancel").click();
    await see("The query was canceled");
  },
  /400.*v1\/sql/,
);

await step(
  "try",
  async () => {
    const [body, response] = [labeled("Request body"), labeled("Response")];
    await go("try/shop.v1.Shop/Buy");
    assert.deepEqual(JSON.parse(await body.inputValue()), { customer: "0", sku: "", count: 0, order: "0" });
    await button("Send").click();
    await see("no such customer", response);
    await body.fill(JSON.stringify({ customer: customers[9], sku: "saffron", count: 2 }, null, 2));
    await button("New key").click();
    await button("Send").click();
    await see(/shop.Item.*stock 2/, labeled("Changed rows"));
    await see("sold 2 of saffron", labeled("Log lines"));
    await shot("try");
    await checkNarrow("try");
    const first = await response.locator("pre").innerText();
    await button("Send").click();
    await see("The call changed no rows");
    assert.equal(
      await response.locator("pre").innerText(),
      first,
      "a retry with the same key returns the first result",
    );

    await body.fill(`{"sku": "it's"}`);
    await field("Token").fill("typed-secret");
    await button("Copy as curl").click();
    await seeToast("Copied");
    const curl = await page.evaluate(() => navigator.clipboard.readText());
    assert.match(
      curl,
      /^curl 'http:.*:5000\/shop.v1.Shop\/Buy'.*Bearer \$TOKEN.*idempotency-key.*'\{"sku": "it'\\''s"\}'$/s,
    );
    await field("Token").fill("");
    await button("Reset").click();
    assert.match(await body.inputValue(), /"count": 0/);

    await link("Checkout").click();
    await see("Shop/Checkout", labeled("Request"));
    await body.fill(JSON.stringify({ customer: customers[9], sku: "cocoa", count: 4 }));
    await button("Send").click();
    await see("STAGE_PAID", response);
    await response.locator("a").click();
    await see("Completed", labeled("Timeline"));
  },
  /404.*Shop\/Buy|404.*tasks\/outside/,
);

await step("watch", async () => {
  await go("try/shop.v1.Shop/Orders");
  await labeled("Request body").fill(JSON.stringify({ customer: customers[8] }));
  await button("Watch").click();
  await see("1 response", labeled("Response"));
  await stage("call", "Buy", { customer: customers[8], sku: "honey", count: 1 });
  await see(/honey.*2 responses/s, labeled("Response"));
  await shot("watch");
  await button("Stop").click();
  await see("stopped", labeled("Response"));
});

await step(
  "logs",
  async () => {
    await link("Logs").click();
    await see(markup, rows("Log lines"));
    await shot("logs");
    await checkNarrow("logs");
    await field("Level").selectOption("warning");
    await seeCount(rows("Log lines"), 3);
    await link("Clear").click();
    await field("Method").fill("shop.v1.Shop/Register");
    await button("Filter").click();
    await seeCount(rows("Log lines"), 11);
    await button("Pause").click();
    await stage("call", "Register", { email: "tony@example.com" });
    await button("Resume").click();
    await see("registered tony", rows("Log lines").first());
    await rows("Log lines").first().locator("a[href*=calls]").click();
    await see("shop.Customer", labeled("Timeline"));
    await link("Log lines").click();
    await seeCount(rows("Log lines"), 1);
  },
  /404.*tasks\/show/,
);

await step(
  "timelines",
  async () => {
    await link("Durable calls").click();
    await see("undoing", rows("Durable calls"));
    await seeCount(rows("Durable calls"), 7);
    await shot("calls");
    await checkNarrow("calls");
    await labeled("Search").fill(paid);
    await button("Search").click();
    await link(paid, labeled("The call with this ID")).click();
    await see(/Started.*shop.Order.*Repeated \d+ more times.*Payments\/Pay.*Completed.*rcpt-/s, labeled("Timeline"));
    await shot("call-completed", true);
    const entries = page.locator(".timeline li");
    const folded = await entries.count();
    await page.locator(".fold").click();
    await entries.nth(folded + 8).waitFor();

    await openCall(refused, "undoing");
    await see("card refused", labeled("Timeline"));
    await see("Payments/Refund", labeled("Open external calls"));
    await shot("call-compensating", true);
    await checkNarrow("call");
    await seeCount(button("Retry…"), 0); // the gateway is calling the service
    await button("Skip…").click();
    await see("counts as done", dialog);
    await button("Skip step").click();
    await see("failed_precondition", heading);
    await see(/skip.*STAGE_CANCELLED.*Failed/s, labeled("Timeline"));
    await go("calls/12345");
    await see("No such call");
  },
  /404.*tasks\/(show|outside)/,
);

await step(
  "applications",
  async () => {
    await stage("upload_risky_version");
    await link("Applications").click();
    await see(/v1active.*3 of 36$/, rows("Versions"));
    await see(/^Order7\d/, rows("Tables"));
    await see("index by_customer (customer, id)", labeled("Schema"));
    await link("new", labeled("Versions")).click();
    await see(/Shop\/Stock.*staff/, rows("Methods"));
    await button("Activate…").click();
    await see("STAGE_OPEN", dialog);
    const boxes = dialog.locator("input");
    assert.equal(await boxes.count(), 2);
    await boxes.first().check();
    assert.ok(await button("Activate", dialog).isDisabled(), "each flag needs its own confirmation");
    await shot("activate");
    await boxes.last().check();
    await button("Activate", dialog).click();
    await seeToast("Activated");
    await see("v2active", rows("Versions"));
    await shot("applications", true);
    await checkNarrow("applications");
    await link("Shop/Stock").click();
    await button("Send").click();
    await see("unauthenticated", labeled("Response"));
    assert.equal(await button("Sign out").count(), 1, "the gateway's 401 does not end the session");
  },
  /401.*Shop\/Stock/,
);

await step("a page of another origin", async () => {
  const server = createServer((_, response) =>
    response.writeHead(200, { "content-type": "text/html" }).end(`<iframe src="${settings.url}/"></iframe>`),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const foreign = await context.newPage();
  await foreign.goto(`http://127.0.0.1:${server.address().port}/`);
  const outcomes = await foreign.evaluate(
    ({ url, id }) =>
      Promise.all(
        [
          ...[0, 1, 2].map((node) =>
            fetch(`${url}/console/api/nodes/${node}/v1/tasks/change`, {
              method: "POST",
              mode: "no-cors",
              credentials: "include",
              body: `change=cancel&nonce=7&id=${id}`,
            }),
          ),
          fetch(`${url}/v1/tables`, { credentials: "include" }),
        ].map((request) =>
          request.then(
            (response) => response.status,
            () => 0,
          ),
        ),
      ),
    { url: settings.url, id: waiting[0] },
  );
  assert.deepEqual(outcomes, [0, 0, 0, 0]);
  assert.notEqual(await foreign.frames()[1].title(), "maroon");
  await foreign.close();
  await openCall(waiting[0], "waiting");
});

await step("changing one call, by keyboard", async () => {
  await button("Pause").press("Enter");
  await see("paused", heading);
  await see("Resume", focused);
  await page.keyboard.press("Enter");
  await see("waiting", heading);
  await button("Cancel…").press("Enter");
  await see("Close", focused);
  await page.keyboard.press("Escape");
  await see("Cancel…", focused);
  await page.keyboard.press("Enter");
  await see("Close", focused);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await see("canceled", heading);

  await openCall(waiting[1], "waiting");
  await button("Move…").click();
  await button("Move call").click();
  await see(/was not moved, because its restart would fail.*exists already/s, dialog); // its order ID is taken
  await shot("call-not-moved", true);
  await button("Close").click();
  await button("Cancel…").click();
  await button("Cancel call").click();
  await see("canceled", heading);
});

await step("queues", async () => {
  await stage("fill_queue");
  await go("calls?method=mail.v1");
  await see(/Mail\/Send\s*1\s*4.*80 %/, rows("Queues"));
  await see("queue (key acme)", rows("Durable calls"));
  await shot("queues");
  await link("Show keys").click();
  await see(/acme\s*4\s*1/, page.locator("tbody tr"));
  await stage("remove_queue");
});

await step("shortcuts and themes", async () => {
  await page.reload();
  await heading.waitFor();
  await page.keyboard.press("Tab");
  await see("Skip to content", focused);
  await page.keyboard.press("Enter");
  await page.keyboard.type("gs");
  await see("SQL", focused);
  await page.keyboard.type("/gl");
  assert.match(await labeled("SQL statement").inputValue(), /gl/);
  await page.keyboard.press("Escape");
  await page.keyboard.type("?");
  await see("Go to Logs", dialog);
  await page.keyboard.press("Escape");
  await button("Shortcuts").click();
  await button("Close").click();
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  await button("Switch theme").click();
  assert.notEqual(await background(), light);
  await button("Switch theme").click();
  assert.equal(await background(), light);
});

await step("cluster", async () => {
  await stage("load", true);
  await page.keyboard.type("gc");
  await see("Healthy", labeled("Status"));
  await see(/[1-9][\d.]* tx\/s.*[1-9][\d.]* epochs\/s/, labeled("Flows"));
  await see(/\d [µm]?s/, labeled("Commit latency"));
  await see(/state-bytes[\d.]+ [KM]iB64 MiB/, rows("Capacity"));
  if (settings.shots)
    await page.locator(".chart").first().locator(".readout").nth(12).waitFor({ state: "attached", timeout: 120_000 });
  await shot("cluster");
  await shot("cluster-full", true);
  await checkNarrow("cluster");
  await seeCount(rows("Nodes"), 3);
  await rows("Key ranges").first().waitFor();
  await rows("Recent epochs").first().waitFor();
});

await step("methods, on three nodes", async () => {
  await page.keyboard.type("gm");
  await see("Shop/Buy", rows("Cost per method"));
  await see("Shop/Orders", rows("Cost per method"));
  await shot("methods", true);
  const counts = await page.evaluate(async () => {
    const { costsOf } = await import("/console/static/screens/methods/costs.js");
    const methods = {
      write: { calls: { ok: 24, aborted: 6 }, seconds: { "": 3 } },
      read: { calls: { ok: 24, aborted: 6 }, reads: { "": 30 }, seconds: { "": 1.5 } },
    };
    return costsOf([{ nodes: 3, intervalMs: 5000, methods }]).map((cost) => [cost.calls, cost.errors, cost.busy]);
  });
  assert.deepEqual(counts[0], [10, 2, 0.2], "every node counts a transaction");
  assert.deepEqual(counts[1], [30, 6, 0.1], "one node counts a read");
  await page.keyboard.type("gc");
});

await step(
  "members",
  async () => {
    await stage("add_member");
    await see(/non-voter.*not started/, rows("Members").nth(3));
    await see("Node 3 has not been started", labeled("Alarms"));
    await stage("start_member");
    await see(/Node 3non-voterremoteok[\d,]+ epochs?/, rows("Members"));
    await see(/Node 3follower/, rows("Nodes"));
    await see(/Node 0votereast preferred/, rows("Members"));
    await see(/quorum 2 of 3 · leader prefers zone east/, labeled("Members"));
    await see("Healthy3 of 3 voters ready", labeled("Status"));
    await shot("cluster-members", true);
    await checkNarrow("cluster-members");
    await stage("kill_member");
    await see("Node 3, a non-voter, is down", labeled("Alarms"));
    await see("3 of 3 voters ready", labeled("Status"));
    await stage("remove_member");
    await seeCount(rows("Nodes"), 3);
    await see("Healthy", labeled("Status"));
  },
  /(404|502).*api\/nodes/,
);

// A joint membership lasts milliseconds, and nodes refuse markup in a zone, so this step edits their responses.
await step("a change in progress", async () => {
  const pattern = "**/console/api/nodes/*/v1/status";
  const edit = ({ membership }) => {
    Object.assign(membership, { joint: true, nextQuorum: 2, preferredZone: markup });
    Object.assign(membership.members[2], { role: "demoting", zone: markup });
  };
  await page.route(pattern, async (route) => {
    const json = await (await route.fetch()).json();
    edit(json);
    await route.fulfill({ json });
  });
  await see(/change in progress.*quorum 2 of 3, changing to 2 of 2/, labeled("Members"));
  await see(`demoting${markup} preferred`, rows("Members"));
  assert.equal(await page.locator("main img, main b").count(), 0);
  await shot("cluster-joint", true);
  await page.unrouteAll({ behavior: "wait" });
});

let old;
await step(
  "the leader is killed",
  async () => {
    old = await stage("kill_leader");
    await see(`Node ${old} is down`, labeled("Alarms"));
    await see(new RegExp(`Node [^${old}]leader`), rows("Nodes"));
    await see(/No voter to spare.*2 of 3 voters are ready/, labeled("Alarms"));
    await see("Degraded", labeled("Status"));
    await shot("cluster-degraded");
    await stage("load", false);

    await go("calls?method=shop.v1.Shop");
    for (const label of ["Retry", "Move"]) {
      await labeled(`${label} all matching calls`).click();
      await see(`${label} 4 calls?`, dialog);
      await button("Close").click();
    }
    for (const [label, done, stageAfter] of [
      ["Pause", "Paused", "paused"],
      ["Resume", "Resumed", "waiting"],
      ["Cancel", "Canceled", null],
    ]) {
      await labeled(`${label} all matching calls`).click();
      await see(`${label} 4 calls?`, dialog);
      if (!stageAfter) await shot("bulk");
      await button(`${label} 4 calls`).click();
      await seeToast(`${done} 4 calls`);
      await see(stageAfter ?? "No calls match", stageAfter ? rows("Durable calls") : labeled("Calls"));
    }
    await field("Stage").selectOption("ended");
    await see("canceled", rows("Durable calls"));
    await field("Idle for").selectOption("3600");
    await see("No calls match");
    await stage("ctl", "task", "pause", "--all", "--yes");
    await button("Resume all…").click();
    await button("Resume all", dialog).click();
    await seeCount(button("Resume all…"), 0);
  },
  /502.*api\/nodes/,
);

await step(
  "repairing calls",
  async () => {
    const committed = await stage("pause_by_bugs");
    await go("calls?method=buggy.v1&stage=paused");
    await seeCount(rows("Durable calls"), 3);
    await see(/repairable.*unreachable/, rows("Durable calls"));
    await shot("calls-paused");
    await labeled("Repair all matching calls").click();
    await see(new RegExp(`Skips 1 call: step 1 calls Bank/Pay with another request.count.*${committed}`), dialog);
    await shot("repair");
    await button("Repair 2 calls").click();
    await seeToast("Repaired 2 calls");
    await openCall(committed, "paused");
    await button("Repair…").click();
    await field("Recovery method").selectOption("buggy.v1.Jobs/Finish");
    await shot("repair-at");
    await button("Repair call").click();
    await see(/repair.*Completed/s, labeled("Timeline"));
  },
  /502.*api\/nodes/,
);

await step(
  "two of three nodes are gone",
  async () => {
    await stage("kill_follower", old);
    await seeUnknown();
    await see(/No quorum|No leader/, labeled("Status"));
    await shot("cluster-no-quorum");
  },
  /50[23]/,
);

await step(
  "the nodes and the reader are gone",
  async () => {
    await stage("kill_nodes");
    await go("tables/shop_item");
    await see("are as of epoch", page.locator(".banner"));
    await see(/stale.*vanilla/s, page.locator(".card"));
    await shot("stale");
    await link("Durable calls").click();
    await button("Try again").click();
    await see("does not respond", page.locator("[role=alert]"));
    await stage("kill_reader");
    await see("The reader does not respond", page.locator(".banner"));
    await stage("start_bare_reader");
    await see("Your session has ended");
    await signIn(settings.token);
    await see("are not available", page.locator(".banner"));
    await link("Try").click();
    await see("This reader has no gateway");
    await shot("loading-no-gateway");
    await button("Sign out").click();
    await see("Sign in", heading);
    assert.deepEqual(await context.cookies(), []);
  },
  /50[23]|401|net::ERR_/, // Chromium has several names for a request that the reader's death cuts off
);

await finish();
