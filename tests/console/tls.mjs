// Client certificates, and the end of a session. console_tls.py starts it.
import assert from "node:assert/strict";
import {
  button,
  context,
  field,
  finish,
  labeled,
  newContext,
  page,
  rows,
  see,
  seeCount,
  settings,
  stage,
  step,
} from "./driver.mjs";

const ECHO = `${settings.url}/console/try/echo.v1.Echo/Echo`;
const body = (tab) => tab.locator("body");

async function openWithCertificate(role) {
  const path = await stage("identity", role);
  const own = await newContext({ clientCertificates: [{ origin: settings.url, certPath: path, keyPath: path }] });
  const tab = await own.newPage();
  await tab.goto(ECHO);
  return tab;
}

async function signIn() {
  await field("Admin token").fill(settings.token);
  await page.keyboard.press("Enter");
}

await step("a certificate without the role data reads nothing", async () => {
  const tab = await openWithCertificate("read");
  await see("Sign in", tab.locator("h1"));
  await seeCount(tab.locator("nav"), 0);
  await tab.context().close();
});

const certified = await openWithCertificate("data");

await step("a certificate reads, and the token changes", async () => {
  await see("Epoch", certified.locator(".reader-state"));
  await button("Send", certified).click();
  await see("Sign in with the admin token to make changes", body(certified));
  await button("Sign in", certified).click();
  await certified.locator("dialog input").fill(settings.token);
  await certified.keyboard.press("Enter");
  await button("Sign out", certified).waitFor();
  await button("Send", certified).click();
  await see("HTTP 200", body(certified));
});

await step(
  "a session lasts 12 hours",
  async () => {
    await page.goto(`${settings.url}/console/sql`);
    await signIn();
    await labeled("SQL statement").fill("select 7 as seven");
    const [{ secure, httpOnly }] = await context.cookies();
    assert.deepEqual([secure, httpOnly], [true, true]);

    await stage("advance_clock", 11);
    await button("Run").click();
    await see("7", rows("Result"));
    await labeled("SQL statement").fill("select 8 as eight");
    await stage("advance_clock", 12);
    await see("Your session has ended");
    await seeCount(page.locator("nav"), 0);
    await signIn();
    assert.equal(await labeled("SQL statement").inputValue(), "select 8 as eight");
    await see("Epoch", page.locator(".reader-state"));
  },
  /40[13]|50[23]/,
);

await step("after its session, a certificate still reads", async () => {
  await button("Sign in", certified).waitFor();
  await button("Send", certified).click();
  await see("Sign in with the admin token to make changes", body(certified));
});

await finish();
