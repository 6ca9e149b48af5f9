import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Code, Failure, type Init, Payment, type PaymentIntent, start, State } from "../gen/testing";

const TIMEOUT_MS = 15 * 60_000;
const PAYMENT = "pi_1";
const cart = { lines: [{ sku: "tea", quantity: 2 }], paymentMethod: "pm_card_visa" };

/** Opens a store with 10 teas. The charge gets no response until the test gives it one. */
async function open(t: TestContext) {
  const app = await start(t, { crash: true });
  const { store, stripe, sandbox } = app;
  const as = async (id: string, ...roles: string[]) => {
    await sandbox.actAs(id, { roles });
    return store;
  };
  await (await as("login:sam", "staff")).putProduct({ sku: "tea", name: "Green tea", cents: 450, stock: 10n });
  await stripe.getPaymentIntent.mock({ status: "succeeded" });
  await stripe.cancelPaymentIntent.mock({});
  await stripe.createRefund.mock({});

  const checkout = async (customer = "login:ann") => {
    const call = await (await as(customer)).checkout.begin(cart);
    await sandbox.skip(1);
    return call;
  };

  const webhook = async (type: string, order: bigint, fields: Init<PaymentIntent> = {}) => {
    const metadata = new Map(Object.entries({ store: "orders-example", order_id: String(order) }));
    const object = { id: PAYMENT, amountReceived: 900n, currency: "usd", metadata, ...fields };
    await (await as("webhook:stripe")).receiveEvent({ id: "evt_1", type: `payment_intent.${type}`, data: { object } });
  };

  /** Lets background calls run, and returns what has become of an order, the stock and the money. */
  const outcome = async (id: bigint) => {
    await sandbox.skip(1);
    const { state, payments } = await (await as("login:sam", "staff")).getOrder({ id });
    const { products } = await store.listProducts({});
    const refunds = (await stripe.createRefund.requests()).map(({ paymentIntent }) => paymentIntent);
    return { state, payment: payments.get(PAYMENT), stock: products[0].stock, refunds };
  };

  return { ...app, as, checkout, webhook, outcome };
}

const pending = { state: State.Pending, payment: undefined, stock: 8n, refunds: [] };
const paid = { state: State.Paid, payment: Payment.Accepted, stock: 8n, refunds: [] };
const refunded = (state: State) => ({ state, payment: Payment.Refunded, stock: 10n, refunds: [PAYMENT] });

test("the webhook completes a checkout, and its duplicate changes nothing", async (t) => {
  const { stripe, checkout, webhook, outcome } = await open(t);
  await stripe.createPaymentIntent.mock({ id: PAYMENT, status: "succeeded" });
  const call = await checkout();
  const [{ amount, metadata }] = await stripe.createPaymentIntent.requests();
  assert.deepEqual([amount, metadata.get("order_id")], [900n, String(call.id)]);
  assert.deepEqual(await outcome(call.id), { ...pending, payment: Payment.Open });

  await webhook("succeeded", call.id);
  assert.equal((await call.result()).state, State.Paid);
  await webhook("succeeded", call.id);
  assert.deepEqual(await outcome(call.id), paid);
});

test("the webhook may arrive before the charge's response", async (t) => {
  const { stripe, checkout, webhook, outcome } = await open(t);
  const call = await checkout();
  await webhook("succeeded", call.id);
  assert.equal((await call.result()).state, State.Paid);
  await stripe.createPaymentIntent.respond(0, { id: PAYMENT, status: "processing" });
  assert.deepEqual(await outcome(call.id), paid);
});

test("only the message of a card error reaches the customer", async (t) => {
  const { stripe, sandbox, checkout, outcome } = await open(t);
  await stripe.createPaymentIntent.mock(new Failure(Code.FailedPrecondition, "Your card was declined."));
  const call = await checkout();
  await assert.rejects(call.result(), { code: Code.FailedPrecondition, message: "PAYMENT_FAILED: Your card was declined." });
  assert.deepEqual(await outcome(call.id), { ...pending, state: State.Failed, stock: 10n });

  await stripe.createPaymentIntent.mock(new Failure(Code.Unauthenticated, "Invalid API key sk_live_123"));
  await assert.rejects((await checkout()).result(), { message: "PAYMENT_FAILED: the payment could not be processed" });
  assert.match(await sandbox.log(), /Invalid API key/);
});

test("a failure that is reported after the success is ignored", async (t) => {
  const { checkout, webhook, outcome } = await open(t);
  const call = await checkout();
  await webhook("succeeded", call.id);
  await webhook("payment_failed", call.id);
  assert.deepEqual(await outcome(call.id), paid);
});

test("a payment that succeeds after its failure is refunded once", async (t) => {
  const { checkout, webhook, outcome } = await open(t);
  const call = await checkout();
  await webhook("payment_failed", call.id, { lastPaymentError: { message: "Try again later." } });
  await assert.rejects(call.result(), { message: "PAYMENT_FAILED: Try again later." });
  await webhook("succeeded", call.id);
  await webhook("payment_failed", call.id);
  assert.deepEqual(await outcome(call.id), refunded(State.Failed));
});

test("a timeout cancels the payment", async (t) => {
  const { stripe, sandbox, checkout, outcome } = await open(t);
  await stripe.createPaymentIntent.mock({ id: PAYMENT });
  await stripe.getPaymentIntent.mock({ status: "requires_action" });
  const call = await checkout();
  await sandbox.skip(TIMEOUT_MS - 1000);
  assert.equal(await call.waits(), true);
  await assert.rejects(call.result(), { code: Code.Aborted });
  assert.deepEqual(await outcome(call.id), { state: State.TimedOut, payment: Payment.Canceled, stock: 10n, refunds: [] });
  assert.deepEqual(await stripe.cancelPaymentIntent.requests(), [{ id: PAYMENT }]);
});

test("a payment that succeeds while it is being canceled is refunded", async (t) => {
  const { stripe, sandbox, checkout, outcome } = await open(t);
  let status = "requires_action";
  await stripe.createPaymentIntent.mock({ id: PAYMENT });
  await stripe.getPaymentIntent.mock(() => ({ status }));
  await stripe.cancelPaymentIntent.mock(() => {
    status = "succeeded";
    throw new Failure(Code.InvalidArgument, "This PaymentIntent has succeeded.");
  });
  const call = await checkout();
  await sandbox.skip(TIMEOUT_MS + 5000);
  assert.deepEqual(await outcome(call.id), refunded(State.TimedOut));
  assert.match(await sandbox.log(), /cannot reverse payment pi_1 yet/);
});

for (const first of ["response", "webhook"]) {
  test(`the checkout times out while Stripe is silent, and the late ${first} causes one refund`, async (t) => {
    const { stripe, checkout, webhook, outcome } = await open(t);
    const call = await checkout();
    await assert.rejects(call.result(), { code: Code.Aborted });
    const late = [() => stripe.createPaymentIntent.respond(0, { id: PAYMENT }), () => webhook("succeeded", call.id)];
    for (const arrive of first === "response" ? late : late.reverse()) {
      await arrive();
      assert.deepEqual(await outcome(call.id), refunded(State.TimedOut));
    }
  });
}

test("a payment of another amount or currency is refunded, and the order keeps waiting", async (t) => {
  const { checkout, webhook, outcome } = await open(t);
  const call = await checkout();
  await webhook("succeeded", call.id, { id: "pi_less", amountReceived: 899n });
  await webhook("succeeded", call.id, { id: "pi_yen", currency: "jpy" });
  assert.deepEqual(await outcome(call.id), { ...pending, refunds: ["pi_less", "pi_yen"] });

  await webhook("succeeded", call.id);
  await webhook("succeeded", call.id, { id: "pi_second" });
  assert.deepEqual(await outcome(call.id), { ...paid, refunds: ["pi_less", "pi_yen", "pi_second"] });
});

test("events for unknown orders, other stores and other types are accepted and ignored", async (t) => {
  const { checkout, webhook, outcome } = await open(t);
  const call = await checkout();
  await webhook("succeeded", call.id + 1000n);
  await webhook("succeeded", 2n ** 70n);
  await webhook("succeeded", call.id, { metadata: new Map([["order_id", String(call.id)]]) });
  await webhook("created", call.id);
  assert.deepEqual(await outcome(call.id), pending);
});

test("an operator's cancellation returns the stock and the money", async (t) => {
  const { stripe, checkout, outcome } = await open(t);
  await stripe.createPaymentIntent.mock({ id: PAYMENT });
  await stripe.createRefund.mock(new Failure(Code.InvalidArgument, "charge_already_refunded"));
  const call = await checkout();
  await call.cancel();
  assert.deepEqual(await outcome(call.id), refunded(State.Canceled));
});

test("an order that cannot be filled reserves nothing", async (t) => {
  const { as, stripe } = await open(t);
  const store = await as("login:ann");
  const six = { sku: "tea", quantity: 6 };
  await assert.rejects(store.checkout({ ...cart, lines: [six, six] }), { message: /^OUT_OF_STOCK: / });
  await assert.rejects(store.checkout({ ...cart, lines: [six, { sku: "rum", quantity: 1 }] }), { code: Code.NotFound });
  await assert.rejects(store.checkout({ ...cart, lines: [{ sku: "tea", quantity: 0 }] }), { code: Code.InvalidArgument });
  assert.equal((await store.listProducts({})).products[0].stock, 10n);
  assert.deepEqual(await stripe.createPaymentIntent.requests(), []);
});

test("customers see their own orders, and staff see all", async (t) => {
  const { as, checkout } = await open(t);
  const [first, bobs, second] = [await checkout(), await checkout("login:bob"), await checkout()].map(({ id }) => id);
  const list = async (id: string, ...roles: string[]) => (await (await as(id, ...roles)).listOrders({})).orders.map((order) => order.id);
  assert.deepEqual(await list("login:ann"), [second, first]);
  assert.deepEqual(await list("login:sam", "staff"), [second, bobs, first]);
  await assert.rejects((await as("login:ann")).listOrders({ pageToken: "guessed" }), { code: Code.InvalidArgument });
  await assert.rejects((await as("login:ann")).getOrder({ id: bobs }), { code: Code.NotFound, message: `no order ${bobs}` });
});

test("anyone may read the catalog, only staff may change it, and only Stripe may send events", async (t) => {
  const { as } = await open(t);
  assert.equal((await (await as("")).listProducts({})).products.length, 1);
  await assert.rejects((await as("")).checkout(cart), { code: Code.Unauthenticated });
  await assert.rejects((await as("login:ann")).putProduct({ sku: "tea", name: "Free tea", cents: 1 }), { code: Code.PermissionDenied });
  await assert.rejects((await as("login:sam", "staff")).receiveEvent({}), { code: Code.PermissionDenied });
});
