import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { start } from "../gen/testing";

const rows = Array.from({ length: 200 }, (_, id) => ({ id, cents: 100 }));

async function backfillDuringReward(t: TestContext, crash = false) {
  const { bank, sandbox } = await start(t, { version: "versions/old", crash });
  const wallets = rows.slice(0, crash ? 8 : undefined);
  await sandbox.seed({ wallets });
  const call = await bank.reward.begin({});
  await sandbox.deploy();
  await sandbox.seed({ wallets: wallets.map((row) => ({ ...row, tier: 3 })) });
  return { bank, sandbox, call };
}

for (const crash of [false, true])
  test(`a backfill outdates no copy of an older call (crash: ${crash})`, async (t) => {
    const { bank, sandbox, call } = await backfillDuringReward(t, crash);
    await call.result();
    assert.deepEqual(await bank.find({ id: 7 }), { id: 7, cents: 101, tier: 3 });
    assert.equal(JSON.stringify(await sandbox.log()).match(/wallets\.save/g)?.length, 1);
  });

test("a backfill hides no deposit, and the log has the line", async (t) => {
  const { bank, sandbox, call } = await backfillDuringReward(t);
  await sandbox.seed({ wallets: [{ id: 7, cents: 500, tier: 3 }] });
  await assert.rejects(call.result(), /is paused: Wallet id 7 cannot be saved/);
  assert.match(JSON.stringify(await sandbox.log()), /wallets\.save: .*at reward \(src\/index\.ts:10:/);
  assert.deepEqual([(await bank.find({ id: 6 })).cents, (await bank.find({ id: 7 })).cents], [100, 500]);
});

test("a repaired call does not erase the backfill", async (t) => {
  const { bank, sandbox, call } = await backfillDuringReward(t);
  await sandbox.repair(call);
  await assert.rejects(call.result(), /is paused: Wallet id 0 cannot be saved/);
  assert.deepEqual(await bank.find({ id: 0 }), { id: 0, cents: 100, tier: 3 });
});

for (const closing of [{}, { earlierReads: 10_000, savesCopy: true }, { catchesBadSave: true }])
  test(`a delete keeps a deposit that the call has not seen: ${JSON.stringify(closing)}`, async (t) => {
    const { bank, sandbox } = await start(t);
    await sandbox.seed({ wallets: [{ id: 0, cents: 100 }] });
    const call = await bank.close.begin(closing);
    await sandbox.seed({ wallets: [{ id: 0, cents: 500 }] });
    await assert.rejects(call.result(), /is paused/);
    assert.equal(JSON.stringify(await sandbox.log()).includes("deletes are not checked"), "earlierReads" in closing);
    assert.deepEqual([(await bank.close(closing)).cents, (await bank.find({ id: 0 })).cents], [500, 0]);
  });

async function outcome(t: TestContext, removal: object, change: "deposit" | "backfill" | "none", crash = false) {
  const { bank, sandbox } = await start(t, { crash, ...(change === "backfill" && { version: "versions/old" }) });
  await sandbox.seed({ wallets: [{ id: 0 }] });
  const call = await bank.relay.begin(removal);
  if (change === "backfill") await sandbox.deploy();
  if (change !== "none") await sandbox.seed({ wallets: [change === "deposit" ? { id: 0, cents: 500 } : { id: 0, tier: 3 }] });
  const error = await call.result().then(() => "", String);
  const { cents } = await bank.find({ id: 0 });
  if (!error) return cents ? "kept" : JSON.stringify(await sandbox.log()).includes("has not read") ? "warned" : "deleted";

  assert.match(error, /is paused: deletes a row/);
  assert.equal(cents, 500);
  return "paused";
}

// r: read, s: save, d: delete, o: other reads, w: wait, k: checkpoint, c: durable child, t: child transaction,
// p: the parent reads beside its child, f: a child reads, b: background call, e: cleanup
for (const path of ["rwc", "rwt", "rcw", "rpw", "rwk", "rkw", "rskwkk", "rwkt", "rkswct", `rw${"c".repeat(8)}`])
  test(`a delete in another method keeps a deposit: ${path}`, async (t) => {
    assert.equal(await outcome(t, { path }, "deposit", true), "paused");
    assert.equal(await outcome(t, { path }, "none"), "deleted");
    assert.equal(await outcome(t, { path, mustBeEmpty: true }, "deposit"), "kept");
  });

for (const [path, laterReads, expected] of [
  ["w", 0, "deleted"],
  ["rwcst", 0, "deleted"],
  ["rwkrk", 0, "deleted"],
  ["rowkok", 999, "paused"],
  ["rowk", 1000, "warned"],
  ["rwkok", 12, "paused"],
  ["rwkok", 13, "warned"],
  ["rwo", 8000, "paused"],
  ["rwo", 9000, "warned"],
  ["rwcsot", 10_000, "warned"],
  ["rwksok", 10_000, "warned"],
  [`rw${"c".repeat(9)}`, 0, "warned"],
  ["rwck", 0, "warned"],
  ["rdkw", 0, "warned"],
  ["fw", 0, "warned"],
  ["rwbw.", 0, "warned"],
  ["rew.", 0, "warned"],
] as const)
  test(`only the newest read counts, and an unknown one gives a warning: ${path}, ${laterReads}`, async (t) => {
    assert.equal(await outcome(t, { path, laterReads }, "deposit"), expected);
  });

for (const [path, warning] of [
  ["rw", /changed or deleted after this call read it/],
  ["rwc", /changed after a parent call read it/],
  ["rwt", /changed after a parent call read it/],
  ["rwk", /has not read/],
  ["rwbw.", /has not read/],
] as const)
  test(`without strict checks, a stale delete gives a warning: ${path}`, async (t) => {
    const { bank, sandbox } = await start(t, { version: "versions/lax" });
    await sandbox.seed({ wallets: [{ id: 0 }] });
    const call = await bank.relay.begin({ path });
    await sandbox.seed({ wallets: [{ id: 0, cents: 500 }] });
    await call.result();
    assert.match(JSON.stringify(await sandbox.log()), warning);
  });

test("a backfill does not pause the delete of an older child", async (t) => {
  assert.equal(await outcome(t, { path: "rwt" }, "backfill"), "deleted");
});

for (const path of ["rwk", "rwt"])
  test(`a repair without a fix keeps the deposit too: ${path}`, async (t) => {
    const { bank, sandbox } = await start(t, { version: "versions/old" });
    const call = await bank.relay.begin({ path });
    await sandbox.seed({ wallets: [{ id: 0, cents: 500 }] });
    await assert.rejects(call.result(), /is paused/);
    await sandbox.deploy();
    await sandbox.repair();
    await assert.rejects(call.result(), /is paused/);
    assert.equal((await bank.find({ id: 0 })).cents, 500);
  });
