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

for (const usesCheckpoint of [false, true])
  for (const mustBeEmpty of [false, true])
    test(`a delete in another method depends only on its own condition: ${JSON.stringify({ usesCheckpoint, mustBeEmpty })}`, async (t) => {
      const { bank, sandbox } = await start(t);
      await sandbox.seed({ wallets: [{ id: 0 }] });
      const call = await bank.expire.begin({ usesCheckpoint, mustBeEmpty });
      await sandbox.seed({ wallets: [{ id: 0, cents: 500 }] });
      assert.equal((await call.result()).cents, mustBeEmpty ? 500 : 0);
    });
