import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "../gen/testing";

const tea = { sku: "tea", stock: 5n, shelf: 1 };

test("seeds replace rows, and obey the schema", async (t) => {
  const { depot, sandbox } = await start(t);
  await sandbox.seed({ items: [tea, { ...tea, note: "green" }] });
  assert.deepEqual(await depot.find(tea), { ...tea, note: "green" });
  await assert.rejects(sandbox.seed({ items: [{ sku: "mate", shelf: 1 }] }), /cannot store the row: .*by_shelf/);
  // @ts-expect-error There is no such table.
  await assert.rejects(sandbox.seed({ things: [] }), /no table things/);
});

for (const crash of [false, true])
  test(`a deployment checks and migrates rows (crash: ${crash})`, async (t) => {
    const { depot, sandbox } = await start(t, { version: "versions/old", crash });
    await sandbox.seed({ items: [{ ...tea, note: "unknown to this version" }, { sku: "mate", shelf: 1 }] });
    await assert.rejects(sandbox.deploy(), /nothing was changed: .*by_shelf/);
    await sandbox.seed({ items: [{ sku: "mate", shelf: 2 }] });
    assert.match(await sandbox.deploy(), /\+ note/);
    assert.deepEqual(await depot.find(tea), { ...tea, note: "" });
  });

test("the plan can refuse a version", async (t) => {
  const { sandbox } = await start(t, { version: "versions/released.wasm" });
  await assert.rejects(sandbox.deploy("versions/rekeyed"), /the plan cannot be carried out/);
  await assert.rejects(sandbox.deploy("versions/moved"), /needs allow "package"/);
  await sandbox.deploy("versions/moved", { allow: ["package"] });
  await assert.rejects(sandbox.deploy("package.json"), /package\.json: /);
});

const DAY = 86_400_000;
const WAITING = { allow: ["waiting-calls"] } as const; // for the new unique index

for (const crash of [false, true])
  test(`a paused child fails the wait, and can be repaired (crash: ${crash})`, async (t) => {
    const { depot, sandbox } = await start(t, { version: "versions/old", crash });
    await sandbox.seed({ items: [tea] });
    const call = await depot.swap.begin(tea);
    assert.equal(await sandbox.paused(call), undefined);
    await assert.rejects(call.result(), /Depot\/Ship is paused: SyntaxError: [^]*at ship \(src\/index\.ts:10:/);
    const other = await depot.ship.begin(tea);
    assert.deepEqual([await sandbox.paused(other), await sandbox.paused()], [undefined, await sandbox.paused(call)]);
    await sandbox.deploy(".", WAITING);
    await sandbox.repair(call);
    await sandbox.repair(other); // It has not reached the bug yet.
    assert.deepEqual([(await call.result()).stock, (await other.result()).stock].sort(), [4n, 5n]);
  });

test("calls are repaired together, or at a method", async (t) => {
  const { depot, sandbox } = await start(t, { version: "versions/old" });
  await sandbox.seed({ items: [{ ...tea, stock: 150n }] });
  const [stored, given, ...rest] = await Promise.all(Array.from({ length: 152 }, () => depot.ship.begin(tea)));
  await sandbox.skip(4 * DAY);
  await sandbox.deploy(".", WAITING);
  await assert.rejects(sandbox.repair(stored, { at: depot.find }), /must be a durable method/);
  await sandbox.repair(stored, { at: depot.recover });
  await sandbox.repair(given, { at: depot.recover, request: { stock: 77n } });
  assert.deepEqual([(await stored!.result()).stock, (await given!.result()).stock], [5n, 77n]);
  await sandbox.repair();
  await Promise.all(rest.map((call) => call.result()));
  assert.equal((await depot.find(tea)).stock, 0n);
  await assert.rejects(sandbox.repair(), /no call is paused/);
});

test("a repair says why it skips a call", async (t) => {
  const { depot, sandbox } = await start(t, { version: "versions/old" });
  const call = await depot.swap.begin(tea);
  await assert.rejects(sandbox.repair(call), /already runs in the active version/);
  await assert.rejects(sandbox.deploy(), /needs allow "waiting-calls"/);
  await sandbox.deploy(".", WAITING);
  const plan = await sandbox.repairDryRun();
  assert.match(plan, /1 +move +depot.v1.Depot\/Ship of version 1/);
  assert.match(plan, /1 +skip +depot.v1.Depot\/Swap of version 1, .*whose response has the new or retyped field note/);
  await assert.rejects(sandbox.repair(call, { at: depot.recover }), /only a paused call/);
  await assert.rejects(sandbox.repair(call), /new or retyped field note/);
});

test("a call that is queued behind a paused one names the bug", async (t) => {
  const { depot, sandbox } = await start(t, { version: "versions/queued" });
  await sandbox.seed({ items: [tea] });
  const [first, second] = [await depot.ship.begin(tea), await depot.ship.begin(tea)];
  await assert.rejects(second.result(), new RegExp(`does not finish: .*; call ${first.id} of .* is paused: SyntaxError`));
  await sandbox.deploy(".", { allow: ["waiting-calls"] });
  await sandbox.repair();
  assert.deepEqual([(await first.result()).stock, (await second.result()).stock].sort(), [3n, 4n]);
});

// A scan remembers 2,000 of these keys, and 222 of rows that left its range.
test("a scan returns each row that the call moves once, or pauses the call", async (t) => {
  const { depot } = await start(t);
  for (const sweep of [
    { rows: 20, batch: 1, raise: 250 },
    { rows: 20, batch: 1, raise: -250 },
    { rows: 20, batch: 3, raise: 5000 },
    { rows: 20, batch: 1, raise: 250, detour: true },
    { rows: 20, batch: 10, raise: 5000, detour: true },
    { rows: 20, batch: 10, raise: -5000, detour: true },
    { rows: 600, batch: 200, raise: 100000, detour: true },
    { rows: 300, batch: 1, chain: true },
    { rows: 2100, batch: 500, raise: 0 },
    { rows: 2100, batch: 2, raise: 350 },
    { rows: 2100, batch: 2100, raise: 1000000 },
    { rows: 2100, batch: 100, raise: 2000000 }, // beyond the scan's end
  ])
    assert.equal((await depot.reprice(sweep)).rows, sweep.rows);
  for (const sweep of [
    { rows: 2100, batch: 100, raise: 1000000 },
    { rows: 300, batch: 250, raise: 100000, detour: true },
  ])
    await assert.rejects(depot.reprice(sweep), /is paused: .*prices.byCents: the call has moved/);
});
