// A mock of the four Stripe endpoints that the store calls. It keeps its data in memory, and sends signed webhooks.
//   node mock/stripe.mjs
// STRIPE_PORT and GATEWAY_PORT override the ports.
import { createHmac, randomBytes } from "node:crypto";
import { realpathSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const API_KEY = "sk_test_mock"; // as in outside.conf
const WEBHOOK_SECRET = "whsec_mock_secret_for_development"; // as in auth.conf
const DECLINES = new Map([
  ["pm_card_chargeDeclined", "Your card was declined."],
  ["pm_card_chargeDeclinedInsufficientFunds", "Your card has insufficient funds."],
]);

const newId = (prefix) => `${prefix}_${randomBytes(6).toString("hex")}`;
const refusal = (status, code, message) => ({ status, body: { error: { code, message } } });

/** Stripe's state and API, without the network. Calls `emit` with the JSON text of each event. */
export class MockStripe {
  intents = new Map();
  refunded = new Set();
  responses = new Map(); // by idempotency key

  constructor(emit) {
    this.emit = emit;
  }

  /** Returns a status and a JSON body. A request with a known Idempotency-Key gets the first response again. */
  handle({ method, url, headers }, body) {
    if (headers.authorization !== `Bearer ${API_KEY}`) return refusal(401, "api_key_invalid", "Invalid API key.");
    const key = method === "POST" && headers["idempotency-key"];
    if (this.responses.has(key)) return { ...this.responses.get(key), headers: { "Idempotent-Replayed": "true" } };
    const response = structuredClone(this.route(`${method} ${url}`, new URLSearchParams(body)));
    if (key) this.responses.set(key, response);
    return response;
  }

  route(request, form) {
    if (request === "POST /v1/payment_intents") return this.create(form);
    const intent = this.intents.get(form.get("payment_intent") ?? request.split("/")[3]);
    if (intent && request === `GET /v1/payment_intents/${intent.id}`) return { status: 200, body: intent };
    if (intent && request === `POST /v1/payment_intents/${intent.id}/cancel`) return this.cancel(intent);
    if (intent && request === "POST /v1/refunds") return this.refund(intent);
    return refusal(404, "resource_missing", `No such resource: ${request}`);
  }

  create(form) {
    const amount = Number(form.get("amount"));
    const card = form.get("payment_method");
    if (!(amount > 0) || !form.get("currency") || form.get("confirm") !== "true") {
      return refusal(400, "parameter_missing", "Send an amount, a currency and confirm=true.");
    }
    if (card !== "pm_card_visa" && card !== "pm_card_authenticationRequired" && !DECLINES.has(card)) {
      return refusal(400, "resource_missing", `No such PaymentMethod: '${card}'`);
    }
    const metadata = [...form].filter(([name]) => name.startsWith("metadata[")).map(([name, value]) => [name.slice(9, -1), value]);
    const intent = {
      id: newId("pi"),
      object: "payment_intent",
      status: "requires_action", // until the cardholder authenticates, which never happens here
      amount,
      amount_received: 0,
      currency: form.get("currency"),
      metadata: Object.fromEntries(metadata),
      last_payment_error: null,
    };
    this.intents.set(intent.id, intent);
    if (DECLINES.has(card)) {
      this.fail(intent, DECLINES.get(card));
      return { status: 402, body: { error: { ...intent.last_payment_error, payment_intent: intent } } };
    }
    if (card === "pm_card_visa") this.succeed(intent);
    return { status: 200, body: intent };
  }

  succeed(intent) {
    this.change(intent, "succeeded", { status: "succeeded", amount_received: intent.amount, last_payment_error: null });
  }

  fail(intent, message) {
    const error = { type: "card_error", code: "card_declined", message };
    this.change(intent, "payment_failed", { status: "requires_payment_method", last_payment_error: error });
  }

  cancel(intent) {
    if (intent.status === "succeeded" || intent.status === "canceled") {
      return refusal(400, "payment_intent_unexpected_state", `The status of this PaymentIntent is ${intent.status}.`);
    }
    this.change(intent, "canceled", { status: "canceled" });
    return { status: 200, body: intent };
  }

  refund(intent) {
    if (intent.status !== "succeeded") return refusal(400, "payment_intent_unexpected_state", "Nothing was charged.");
    if (this.refunded.has(intent.id)) return refusal(400, "charge_already_refunded", "The charge has already been refunded.");
    this.refunded.add(intent.id);
    return { status: 200, body: { id: newId("re"), object: "refund", status: "succeeded", amount: intent.amount_received } };
  }

  change(intent, event, fields) {
    Object.assign(intent, fields);
    this.emit(JSON.stringify({ id: newId("evt"), object: "event", type: `payment_intent.${event}`, data: { object: intent } }, null, 2));
  }
}

/** Sends an event until the store has accepted it. */
async function deliver(event) {
  const url = `http://127.0.0.1:${process.env.GATEWAY_PORT ?? 5000}/webhooks/stripe`;
  for (;;) {
    const time = Math.floor(Date.now() / 1000);
    const signature = createHmac("sha256", WEBHOOK_SECRET).update(`${time}.${event}`).digest("hex");
    const headers = { "Content-Type": "application/json; charset=utf-8", "Stripe-Signature": `t=${time},v1=${signature}` };
    const response = await fetch(url, { method: "POST", headers, body: event }).catch(() => undefined);
    console.log(`webhook ${JSON.parse(event).type}: ${response?.status ?? "no connection"}`);
    if (response?.ok) return;
    await sleep(2000);
  }
}

if (realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  const stripe = new MockStripe(deliver);
  const port = process.env.STRIPE_PORT ?? 12111;
  createServer(async (request, response) => {
    const { status, headers, body } = stripe.handle(request, await text(request).catch(() => ""));
    console.log(`${request.method} ${request.url}: ${status}`);
    response.writeHead(status, { "Content-Type": "application/json", ...headers }).end(JSON.stringify(body));
  }).listen(port, "127.0.0.1", () => console.log(`The mock of Stripe is listening on port ${port}`));
}
