// The browser, and the helpers that the steps of tour.mjs share. Requests to console_browser.py go over stdout and stdin.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

export const settings = JSON.parse(process.argv[2]);
const replies = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const VIEWPORT = { width: 1360, height: 860 };

// The resolver rule keeps Chromium's own background requests on this machine.
const browser = await chromium.launch({
  executablePath: settings.chromium,
  args: [
    "--disable-gpu",
    "--disable-software-rasterizer",
    "--disable-smooth-scrolling",
    "--disable-quic",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  ],
});

export async function newContext(options = {}) {
  const created = await browser.newContext({
    viewport: VIEWPORT,
    reducedMotion: "reduce",
    ignoreHTTPSErrors: true,
    permissions: ["clipboard-read", "clipboard-write"],
    ...options,
  });
  created.setDefaultTimeout(Number(process.env.STEP_TIMEOUT_MS ?? 120_000));
  return created;
}

export const context = await newContext();
export const page = await context.newPage();

let problems = [];
let failures = 0;
let expectedBefore = /$^/; // a request of one step may fail during the next
page.on("pageerror", (error) => problems.push(`exception: ${error.stack}`));
page.on(
  "console",
  (message) =>
    ["error", "warning"].includes(message.type()) && problems.push(`${message.text()} ${message.location().url}`),
);
page.on("dialog", (alert) => problems.push(`a script opened a dialog: ${alert.message()}`) && alert.dismiss());

/** Calls a method of Stage in console_browser.py. */
export async function stage(...request) {
  console.log(JSON.stringify(request));
  return JSON.parse((await replies.next()).value);
}

/** Runs a step. It fails if the browser's console has any error but the failed requests that match `expected`. */
export async function step(name, body, expected = /$^/) {
  try {
    await body();
    assert.deepEqual(
      problems.filter(
        (text) => !(text.startsWith("Failed to load resource") && (expected.test(text) || expectedBefore.test(text))),
      ),
      [],
    );
    console.error(`ok: ${name} (at ${process.uptime().toFixed(0)} s)`);
  } catch (error) {
    failures++;
    console.error(
      `FAILED: ${name}\n${error.stack}\n${problems.join("\n")}\n${(await page.locator("body").innerText()).slice(0, 1500)}`,
    );
    await page.keyboard.press("Escape");
  }
  [problems, expectedBefore] = [[], expected];
}

export async function finish() {
  await browser.close();
  process.exit(failures ? 1 : 0);
}

export const button = (name, scope = page) => scope.locator("button").filter({ hasText: new RegExp(`^${name}$`) });
export const link = (name, scope = page) =>
  scope
    .locator("a")
    .filter({ hasText: new RegExp(`^${name}`) })
    .first();
export const labeled = (name) => page.locator(`[aria-label="${name}"]`).first();
export const field = (name) => page.locator(`label:has(> span:text-is("${name}")) > :is(input, select)`);
export const dialog = page.locator("dialog");
export const rows = (table) => page.locator(`table[aria-label="${table}"] tbody tr`);

/** Waits until the scope has this text. */
export const see = (text, scope = page.locator("body")) => scope.filter({ hasText: text }).first().waitFor();
export const seeToast = (text) => see(text, page.locator(".toasts"));

export async function seeCount(locator, count) {
  if (count) await locator.nth(count - 1).waitFor();
  await locator.nth(count).waitFor({ state: "detached" });
}

/** Opens a URL as a link does, without loading the page again. */
export const go = (path) =>
  page.evaluate((url) => {
    history.pushState(null, "", url);
    dispatchEvent(new PopStateEvent("popstate"));
  }, `/console/${path}`);

/** Checks that every screen admits that the cluster's state is unknown, and shows nothing green. Ends on Cluster. */
export async function seeUnknown() {
  for (const screen of ["methods", "search", "applications", "try", "tables", "sql", "calls", "logs", "cluster"]) {
    await go(screen);
    await see(/state is unknown\. The last data is from 2\d\d\d-/, page.locator(".banner"));
    await see("Unknown", page.locator(".reader-state"));
    const greenCount = await page.evaluate(() => {
      const green = getComputedStyle(document.body).getPropertyValue("--good");
      const elements = [...document.querySelectorAll(".frame *")];
      return elements.filter((element) => getComputedStyle(element).getPropertyValue("--tone") === green).length;
    });
    assert.equal(greenCount, 0, `${screen} looks healthy`);
  }
}

export async function download(name) {
  const [file] = await Promise.all([page.waitForEvent("download"), button(name).click()]);
  return readFile(await file.path(), "utf8");
}

/** Saves the screen in both themes, if screenshots were asked for. */
export async function shot(name, fullPage = false) {
  if (!settings.shots) return;
  await page.mouse.move(0, 0);
  for (const theme of ["dark", "light"]) {
    await page.evaluate((value) => (document.documentElement.dataset.theme = value), theme);
    await page.screenshot({ path: `${settings.shots}/${name}-${theme}.png`, fullPage });
  }
}

/** Checks that the screen fits a phone. */
export async function checkNarrow(name) {
  await page.setViewportSize({ width: 390, height: 800 });
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  if (settings.shots) await page.screenshot({ path: `${settings.shots}/${name}-narrow.png` });
  await page.setViewportSize(VIEWPORT);
  assert.equal(width, 390, `${name} scrolls sideways in a narrow window`);
}
