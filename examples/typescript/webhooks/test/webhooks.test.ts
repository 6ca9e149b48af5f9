import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { Webhook } from "standardwebhooks";
import { Code, start, State } from "../gen/testing";

const HOUR_MS = 3600_000;
const verifierOf = (customer: string) => new Webhook(`whsec_${createHmac("sha256", "key").update(customer).digest("base64")}`);

/** A customer's server, which is unavailable for its first requests. */
async function receiver(t: TestContext, failures: number) {
  const events: { headers: Record<string, string>; body: string }[] = [];
  const server = createServer(async (request, response) => {
    events.push({ headers: request.headers as Record<string, string>, body: await text(request) });
    response.writeHead(events.length > failures ? 204 : 503).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { events, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/events` };
}

test("signs an event, and retries until the endpoint accepts it", async (t) => {
  Object.assign(process.env, { WEBHOOK_KEY: "key", WEBHOOK_ALLOW_PRIVATE: "1" });
  const { events, url } = await receiver(t, 2);
  const { webhooks, sandbox } = await start(t, { actions: true });
  await webhooks.setEndpoint({ customer: "ada", url });
  const { id } = await webhooks.publish({ customer: "ada", body: '{"paid":"5 €"}' });
  await sandbox.skip(HOUR_MS);

  assert.equal((await webhooks.getDelivery({ id })).state, State.Delivered);
  assert.ok(events.length > 2);
  for (const { headers, body } of events) {
    assert.equal(headers["webhook-id"], `${id}`);
    assert.deepEqual(verifierOf("ada").verify(body, headers), { paid: "5 €" });
    assert.throws(() => verifierOf("eve").verify(body, headers));
  }
});

test("sends nothing to a private address", async (t) => {
  Object.assign(process.env, { WEBHOOK_KEY: "key", WEBHOOK_ALLOW_PRIVATE: "" });
  const { events, url } = await receiver(t, 0);
  const { webhooks, sandbox } = await start(t, { actions: true });
  for (const host of ["127.0.0.1", "localhost"]) {
    await webhooks.setEndpoint({ customer: "eve", url: url.replace("127.0.0.1", host) });
    const { id } = await webhooks.publish({ customer: "eve", body: "{}" });
    await sandbox.skip(24 * HOUR_MS);
    const { state, attempts, error } = await webhooks.getDelivery({ id });
    assert.deepEqual([state, attempts], [State.Failed, 6]);
    assert.match(error, /not allowed/);
  }
  assert.deepEqual(events, []);
});

test("an endpoint that is down delays only its own customer", async (t) => {
  const { webhooks, actions, sandbox } = await start(t);
  await sandbox.seed({ endpoints: ["down", "up"].map((customer) => ({ customer, url: `https://${customer}.example` })) });
  await actions.post.mock(({ endpoint }) => ({ error: endpoint?.customer === "down" ? "status 503" : "" }));
  for (let i = 0; i < 5; i++) await webhooks.publish({ customer: "down" });
  await sandbox.skip(1000);
  for (let i = 0; i < 1000; i++) await webhooks.publish({ customer: "down" });
  await assert.rejects(webhooks.publish({ customer: "down" }), { code: Code.ResourceExhausted });

  const { id } = await webhooks.publish({ customer: "up" });
  await sandbox.skip(1000);
  assert.equal((await webhooks.getDelivery({ id })).state, State.Delivered);
  assert.equal((await actions.post.requests()).length, 5 + 1);
});
