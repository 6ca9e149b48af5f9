import assert from "node:assert/strict";
import { test } from "node:test";
import type { JsonValue } from "../gen/actions";
import type {} from "../gen/maroon/worker"; // Nothing else checks its types.
import { Code, start } from "../gen/testing";

const CASES: [action: string, steps: string[], outcome: number | RegExp | object][] = [
  ["plain", ["ok"], 1],
  ["plain", ["fail"], { code: Code.NotFound, message: "attempt 1" }],
  ["plain", ["throw", "ok"], /would hold .*Plain\/Act: Error: boom/],
  ["plain", ["app fails"], /would hold .*no counter/],
  ["idempotent", ["app"], 2],
  ["idempotent", ["app keyed"], 1],
  ["idempotent", ["app keyed", "app keyed again"], /would keep retrying .*may have succeeded/],
  ["idempotent", ["ok"], 2],
  ["idempotent", ["fail"], { message: "attempt 1" }],
  ["idempotent", ["throw", "fail", "final"], { message: "attempt 3" }],
  ["idempotent", ["ok", "fail"], /would keep retrying/],
  ["idempotent", ["invalid", "ok"], /would hold .*Report.attempts: expected an integer/],
  ["read", ["invalid", "throw", "ok"], 3],
  ["read", ["throw"], /is paused: .*Error: boom/],
];

for (const [action, steps, outcome] of CASES) {
  test(`${action}: ${steps.join(", ")}`, async (t) => {
    const { app } = await start(t, { actions: true });
    if (typeof outcome === "number") assert.deepEqual(await app.run({ action, steps }), { attempts: outcome });
    else await assert.rejects(app.run({ action, steps }), outcome);
  });
}

test("a mock replaces an action", async (t) => {
  const { app, plain } = await start(t, { actions: true });
  await plain.act.mock({ attempts: 7 });
  assert.deepEqual(await app.run({ action: "plain", steps: ["throw"] }), { attempts: 7 });
});

test("actions run only on request", async (t) => {
  const { app } = await start(t);
  const call = await app.run.begin({ action: "plain", steps: ["ok"] });
  assert.equal(await call.waits(), true);
});

test("an action may return a provider's JSON", async (t) => {
  const { app } = await start(t, { actions: true });
  const empty = { cents: 0n, reports: [], rates: new Map() };
  assert.deepEqual(await app.buy({ detail: null, cents: null, reports: null, rates: null, time: null, extra: null }), { ...empty, extra: null });
  assert.deepEqual(
    await app.buy({ cents: 5, reports: [{ attempts: "2", other: 1 }], rates: { 1: "0.5", 2: null }, time: "1970-01-01T01:00:01+01:00", other: 1 }),
    { cents: 5n, reports: [{ attempts: 2 }], rates: new Map([[1, 0.5]]), time: new Date(1000) },
  );
  assert.deepEqual(await app.buy({ detail: 12, time: 1 }), { ...empty, detail: "12", time: new Date(1000) });
  assert.deepEqual(await app.buy({ fee_cents: 30, brand: "visa", state: "PAID" }), { ...empty, feeCents: 30, brand: 1, state: 0 });
  assert.deepEqual(await app.buy({ fee_cents: 30, feeCents: null }), empty);
});

const INVALID_RESULTS: JsonValue[] = [
  { cents: 2 ** 53 },
  { cents: 1.5 },
  { cents: "" },
  { fee_cents: 2 ** 32 },
  { reports: [null, {}] },
  { time: "2030-01-01T00:00:00" },
  { time: 1.9e12 },
  { brand: "new" },
  null,
];

for (const reply of INVALID_RESULTS) {
  test(`the result ${JSON.stringify(reply)} is invalid`, async (t) => {
    const { app } = await start(t, { actions: true });
    await assert.rejects(app.buy(reply), /would hold/);
  });
}

test("actions have the names of CommonJS, and a Struct takes what JSON does", async (t) => {
  const { app } = await start(t, { actions: true });
  assert.deepEqual(await app.locate({}), { file: "dist/worker.mjs", cut: "\ufffd", time: "1970-01-01T00:00:00.000Z", big: "1", ratio: null });
});
