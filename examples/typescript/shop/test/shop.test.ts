import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Code, Failure, Stage, start, type StartOptions } from "../gen/testing";

/** Starts a shop with one customer and 100 packs of tea. */
async function openShop(t: TestContext, options?: StartOptions) {
  const app = await start(t, options);
  await app.shop.stock({ sku: "tea", stock: 100n, cents: 450 });
  const customer = (await app.shop.register({ email: "ada@example.com" })).id;
  const tea = (count: number) => ({ customer, sku: "tea", count });
  const firstOrder = async () => (await app.shop.orders({ customer })).orders[0];
  return { ...app, customer, tea, firstOrder };
}

test("an email address registers once", async (t) => {
  const { shop } = await openShop(t);
  await assert.rejects(shop.register({ email: "ada@example.com" }), { code: Code.AlreadyExists });
});

test("buying takes from the stock", async (t) => {
  const { shop, tea } = await openShop(t);
  assert.equal((await shop.buy(tea(60))).cents, 27_000n);
  await assert.rejects(shop.buy(tea(41)), { code: Code.FailedPrecondition, message: "not in stock" });
  await assert.rejects(shop.buy(tea(0)), { code: Code.InvalidArgument });
  await assert.rejects(shop.buy({ ...tea(1), customer: 1n }), { code: Code.NotFound });
});

test("orders come in pages of 20", async (t) => {
  const { shop, customer, tea } = await openShop(t);
  const ids: bigint[] = [];
  for (let i = 0; i < 25; i++) ids.push((await shop.buy(tea(1))).id);
  const first = await shop.orders({ customer });
  const second = await shop.orders({ customer, pageToken: first.nextPageToken });
  assert.deepEqual([first.orders.length, second.nextPageToken], [20, ""]);
  assert.deepEqual(new Set([...first.orders, ...second.orders].map((order) => order.id)), new Set(ids));
});

test("a checkout pays after ten seconds, even if the cluster crashes", async (t) => {
  const { shop, payments, sandbox, tea, firstOrder } = await openShop(t, { crash: true });
  const checkout = await shop.checkout.begin(tea(2));
  await sandbox.skip(9_000);
  assert.deepEqual(await payments.pay.requests(), []);
  await sandbox.skip(2_000);
  await assert.rejects(shop.cancel(await firstOrder()), { message: "too late to cancel" });

  await payments.pay.mock(({ cents }) => ({ reference: `paid ${cents}` }));
  const order = await checkout.result();
  assert.equal(order.stage, Stage.Paid);
  assert.equal(order.receipt, "paid 900");
  assert.equal((await payments.pay.requests()).length, 1);
});

test("cancelling ends the checkout and returns the stock", async (t) => {
  const { shop, payments, tea, firstOrder } = await openShop(t);
  const checkout = await shop.checkout.begin(tea(100));
  await shop.cancel(await firstOrder());
  await assert.rejects(checkout.result(), { code: Code.Aborted });
  assert.deepEqual(await payments.pay.requests(), []);
  await shop.buy(tea(100));
  await assert.rejects(shop.buy(tea(1)), { message: "not in stock" });
});

test("a refused card returns the stock", async (t) => {
  const { shop, payments, tea, firstOrder } = await openShop(t);
  await payments.pay.mock(new Failure(Code.FailedPrecondition, "card refused"));
  await assert.rejects(shop.checkout(tea(100)), { code: Code.FailedPrecondition, message: /card refused/ });
  assert.deepEqual(await payments.refund.requests(), []);
  assert.equal((await firstOrder()).stage, Stage.Cancelled);
  await shop.buy(tea(100));
});

test("a payment that succeeds after a cancellation is refunded", async (t) => {
  const { shop, payments, sandbox, tea } = await openShop(t);
  await payments.refund.mock({});
  const call = await shop.checkout.begin(tea(1));
  await sandbox.skip(11_000);
  await call.cancel();
  assert.equal(await call.waits(), true);

  await payments.pay.mock({ reference: "r-1" });
  await assert.rejects(call.result(), { code: Code.Canceled });
  assert.deepEqual(await payments.refund.requests(), [{ order: call.id, paymentId: "r-1" }]);
});
