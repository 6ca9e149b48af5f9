import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Failure, start, Status } from "../gen/testing";

const DAY_MS = 24 * 3600_000;
const declined = new Failure(Code.FailedPrecondition, "card declined");

test("charges every month for ten years, on the same day or the month's last", async (t) => {
  const { billing, payments, sandbox } = await start(t);
  await payments.charge.mock({ reference: "ch_1" });
  await sandbox.skip(16 * DAY_MS);
  await billing.subscribe({ customer: "ada", plan: "basic" });
  await billing.subscribe({ customer: "bob", plan: "pro" });
  await sandbox.skip(13 * DAY_MS);
  assert.deepEqual(await payments.charge.requests(), []);

  await sandbox.skip(3650 * DAY_MS);
  const { invoices: newer, nextPageToken } = await billing.listInvoices({ customer: "ada" });
  const older = (await billing.listInvoices({ customer: "ada", pageToken: nextPageToken })).invoices;
  assert.deepEqual([newer.length, older.length], [100, 20]);
  assert.ok([...newer, ...older].every(({ amount, receipt }) => amount === "9.99" && receipt === "ch_1"));
  assert.deepEqual(
    older.slice(-3).map(({ issued }) => issued?.toISOString().slice(0, 10)),
    ["2026-03-31", "2026-02-28", "2026-01-31"],
  );
});

test("retries a declined card", async (t) => {
  const { billing, payments, sandbox } = await start(t, { crash: true });
  await payments.charge.mock(declined);
  await billing.subscribe({ customer: "ada", plan: "basic" });
  await sandbox.skip(16 * DAY_MS);
  await payments.charge.mock({ reference: "ch_3" });
  await sandbox.skip(10 * DAY_MS);

  assert.equal((await payments.charge.requests()).length, 3);
  const { invoices } = await billing.listInvoices({ customer: "ada" });
  assert.deepEqual(invoices.map(({ receipt, declineReason }) => [receipt, declineReason]), [["ch_3", undefined]]);
});

test("cancels the subscription after four declined charges", async (t) => {
  const { billing, payments, sandbox } = await start(t);
  await payments.charge.mock(declined);
  const { id } = await billing.subscribe({ customer: "ada", plan: "basic" });
  await sandbox.skip(365 * DAY_MS);

  assert.equal((await payments.charge.requests()).length, 4);
  assert.equal((await billing.getSubscription({ id })).status, Status.Canceled);
  const { invoices } = await billing.listInvoices({ customer: "ada" });
  assert.deepEqual(invoices.map(({ declineReason }) => declineReason), ["card declined"]);
});

test("prorates a plan change, and stops charging after a cancellation", async (t) => {
  const { billing, payments, sandbox } = await start(t);
  await payments.charge.mock({ reference: "ch_1" });
  const { id } = await billing.subscribe({ customer: "ada", plan: "basic" });
  await sandbox.skip((14 + 15.5) * DAY_MS); // half of the first paid month
  await billing.changePlan({ id, plan: "pro" });
  await sandbox.skip(60 * DAY_MS);
  await billing.cancel({ id });
  await sandbox.skip(365 * DAY_MS);

  assert.deepEqual((await payments.charge.requests()).map(({ amount }) => amount), ["9.99", "39.99", "29.99"]);
  await assert.rejects(billing.changePlan({ id, plan: "basic" }), { code: Code.FailedPrecondition });
});

test("refuses an unknown plan", async (t) => {
  const { billing } = await start(t);
  await assert.rejects(billing.subscribe({ customer: "ada", plan: "gold" }), { code: Code.InvalidArgument });
});
