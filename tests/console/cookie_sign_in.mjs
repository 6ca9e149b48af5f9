// Signs in with a cookie, and lets pages of other origins try to use or replace it. cookie_sign_in.py runs it.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const { executablePath, port, passwords } = JSON.parse(process.argv[2]);
const origin = (host) => `https://${host}:${port}`;
const API = origin("api.shop.test");
const LISTED = origin("www.shop.test");
const OTHERS = [origin("blog.shop.test"), origin("other.test")];

// The resolver rule keeps Chromium's own background requests on this machine.
const browser = await chromium.launch({
  executablePath,
  args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND"],
});
const context = await browser.newContext({ ignoreHTTPSErrors: true });
context.setDefaultTimeout(120_000);
const page = await context.newPage();

/** Runs in a page. Returns the JSON of a 200, or else the status, or "unreadable". */
async function send([url, method, body, options]) {
  const json = body ? { headers: { "content-type": "application/json" }, body: JSON.stringify(body) } : {};
  const response = await fetch(url, { method, credentials: "include", ...json, ...options }).catch(() => null);
  if (!response?.status) return "unreadable";
  return response.status === 200 ? response.json().catch(() => 200) : response.status;
}

/** Runs in a page. The body, as text/plain, is valid JSON. */
function submit([url, name, value]) {
  const form = Object.assign(document.createElement("form"), { action: url, method: "POST", enctype: "text/plain" });
  form.append(Object.assign(document.createElement("input"), { name, value }));
  document.body.append(form);
  form.submit();
}

const visit = (site) => page.goto(`${site}/page`);
const call = (method, path, body, options) => page.evaluate(send, [API + path, method, body, options]);
const login = (name) => call("POST", "/login", { name, password: passwords[name] });

async function responseTo(path, action) {
  const [response] = await Promise.all([page.waitForResponse(API + path), action()]);
  return response;
}

await visit(API);
assert.equal(await call("POST", "/visits"), 401);
assert.equal(await call("POST", "/login", { name: "ann", password: "wrong" }), 401);
assert.equal(await login("ann"), 200);
assert.equal(await page.evaluate(() => document.cookie), "");
await page.evaluate(() => (document.cookie = "theme=dark; Secure; SameSite=None"));
const ann = (visits) => ({ id: "user:ann", visits, theme: "dark", session: "" });
assert.deepEqual(await call("POST", "/visits"), ann(1));
const watched = (url) => new Promise((resolve) => (new EventSource(url).onmessage = ({ data }) => resolve(JSON.parse(data))));
assert.deepEqual(await page.evaluate(watched, "/me"), ann(1));
assert.equal(await call("GET", "/session"), 204, "a route action may read the cookie");

await visit(LISTED);
assert.deepEqual(await call("POST", "/visits", {}), ann(2));

for (const site of OTHERS) {
  await visit(site);
  assert.equal(await call("GET", "/me"), "unreadable");
  assert.equal(await call("POST", "/visits", {}), "unreadable");
  assert.equal(await call("POST", "/site.v1.Site/Visit", {}), "unreadable");
  assert.equal(await call("POST", "/visits", null, { mode: "no-cors" }), "unreadable");
  assert.equal(await login("bob"), "unreadable");
  await call("GET", "/logout", null, { mode: "no-cors" });

  // These frames get their own processes, whose first responses Playwright can miss.
  const postFromNullOrigin = (url) => {
    const frame = Object.assign(document.createElement("iframe"), { sandbox: "allow-scripts" });
    const post = `fetch("${url}", { method: "POST", mode: "no-cors", credentials: "include" })`;
    frame.srcdoc = `<script>${post}.finally(() => parent.postMessage("", "*"))</script>`;
    document.body.append(frame);
    return new Promise((resolve) => addEventListener("message", ({ origin }) => resolve(origin)));
  };
  assert.equal(await page.evaluate(postFromNullOrigin, `${API}/visits`), "null");

  const frame = (src) => new Promise((onload) => document.body.append(Object.assign(document.createElement("iframe"), { src, onload })));
  await page.evaluate(frame, `${API}/me`);
  const framed = await page.frameLocator("iframe[src]").locator("pre").textContent();
  assert.deepEqual(JSON.parse(framed), { id: "", visits: 0, theme: "", session: "" });

  const asBob = [`${API}/login`, `{"name":"bob","password":"${passwords.bob}","note":"`, '"}'];
  const forged = await responseTo("/login", () => page.evaluate(submit, asBob));
  assert.ok([403, 415].includes(forged.status()));
  await page.waitForURL(`${API}/login`);

  await visit(site);
  await page.setContent(`<a href="${API}/me">me</a>`);
  const linked = await responseTo("/me", () => page.click("a"));
  assert.deepEqual(await linked.json(), ann(2), `${site} has changed nothing, and its link works`);
  await page.waitForURL(`${API}/me`);
}

await visit(LISTED);
assert.equal(await login("bob"), 200);
assert.equal((await call("GET", "/me")).id, "user:bob");
await call("GET", "/logout");
assert.equal(await call("POST", "/visits"), 401);

await visit(API);
await page.evaluate(() => (document.cookie = "__Host-session=stale; Secure; Path=/"));
assert.equal(await call("POST", "/visits"), 401);
assert.equal(await login("ann"), 200);
assert.deepEqual(await call("POST", "/visits"), ann(3));
await browser.close();
