// The Methods screen, opened after the load of method_costs.py has ended.
import assert from "node:assert/strict";
import { checkNarrow, field, finish, labeled, link, page, rows, see, settings, shot, step } from "./driver.mjs";

const cells = async (method) =>
  (await rows("Cost per method").filter({ hasText: `Lab/${method}` }).locator("td").allInnerTexts()).map((text) => text.trim());

await step("the slow method leads", async () => {
  await page.goto(settings.url);
  await link("Methods").click();
  await see("Lab/Write", labeled("Most execution time"));
  await see("Lab/Cheap", labeled("Most errors"));
  await see("most often not_found", labeled("Most errors"));
  await see("Lab/Write", rows("Cost per method").first());
  for (const [method, counts] of Object.entries(settings.counts)) assert.deepEqual((await cells(method)).slice(2, 4), counts, method);
  assert.match((await cells("Write")).join("|"), /\|[\d.]+ m?s\|< [\d.]+ m?s\|[\d.]+ m?s\|[\d.]+ m?s$/);
  assert.match((await cells("Background")).join("|"), /\|–\|–$/, "no client waited for it");
  await shot("methods", true);
  await checkNarrow("methods");
});

await step("the period is in the URL", async () => {
  await Promise.all([page.waitForResponse(/api\/methods\?seconds=900/), field("Period").selectOption("900")]);
  await page.reload();
  await see("Lab/Write", rows("Cost per method").first());
  assert.equal(await field("Period").inputValue(), "900");
});

await finish();
