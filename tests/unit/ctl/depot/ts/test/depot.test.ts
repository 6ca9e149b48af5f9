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
