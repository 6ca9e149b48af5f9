import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Code, start } from "../gen/testing";

function stoppedAt(marker: string, summary = "the call takes too long: the limit is 100000000 .*\\(maroon.work\\)") {
  const line = readFileSync("src/index.ts", "utf8")
    .split("\n")
    .findIndex((text) => text.endsWith(`// line: ${marker}`));
  return { message: new RegExp(`^${summary}.*\\(stopped in src/index\\.ts:${line + 1}\\)$`) };
}

test("the documented amounts of work fit in one call", async (t) => {
  const { work } = await start(t);
  assert.deepEqual(await work.run({ name: "loop", size: 95_000 }), { value: 500 });
  assert.deepEqual(await work.run({ name: "sort", size: 4500 }), { value: 10_006 });
  assert.deepEqual(await work.run({ name: "recurse", size: 1800 }), { value: 1800 });
  for (let i = 0; i < 8; i++) await work.run({ name: "fill", size: 5000 });
  await work.run({ name: "change", size: 9000 });
  await work.run({ name: "sumScan", size: 15_000 });
  await work.run({ name: "sumArray", size: 25_000 });
  const { items } = await work.list({ size: 40_000 });
  assert.deepEqual([items.length, items[8999]?.cents, items[9999]], [40_000, 1, { id: 9999, name: "item 9999", cents: 9999 }]);
});

test("built-in functions take inputs of the documented sizes", async (t) => {
  const { work, sandbox } = await start(t);
  for (const [name, size] of Object.entries({ parse: 1, split: 5130, btoa: 5130 })) await work.run({ name, size });
  assert.equal(await sandbox.log(), ""); // everyday sizes cause no warning
  assert.deepEqual(await work.run({ name: "parse", size: 5 }), { value: 5 }); // 320 KB
  assert.deepEqual(await work.run({ name: "split", size: 35_100 }), { value: 6501 });
  assert.deepEqual(await work.run({ name: "btoa", size: 25_200 }), { value: 33_600 });
});

test("the error names the innermost line of the application", async (t) => {
  const { work, sandbox } = await start(t);
  await assert.rejects(work.run({ name: "loop", size: 1e9 }), { code: Code.ResourceExhausted, ...stoppedAt("loop") });
  assert.match(await sandbox.log(), /trap in src\/index\.ts:\d+: resource_exhausted/);
  await assert.rejects(work.run({ name: "sort", size: 10_000 }), stoppedAt("sort"));
  await assert.rejects(work.run({ name: "inBuiltIn", size: 40 }), stoppedAt("built-in"));
  await assert.rejects(work.run({ name: "inSdk", size: 1e6 }), stoppedAt("sdk"));
  await assert.rejects(work.runAndWait({ name: "loop", size: 1e9 }), stoppedAt("loop", "call .* is paused: the call takes too long"));
  await sandbox.log();
});

test("a method that nears its limit is reported, and can raise it", async (t) => {
  const { work, sandbox } = await start(t);
  await work.run({ name: "loop", size: 90_000 });
  assert.match(await sandbox.log(), /warning work.v1.Work\/Run .* used \d\d% of its work limit of 100000000 units/);
  await work.runLonger({ name: "loop", size: 130_000 });
  assert.equal(await sandbox.log(), "");
});

test("collecting garbage before a wait does not count", async (t) => {
  const { work, sandbox } = await start(t);
  assert.deepEqual(await work.runAndWait({ name: "cycles", size: 60_000 }), { value: 60_000 });
  assert.match(await sandbox.log(), /^[^\n]* used [89]\d% of its work limit[^\n]*\n$/);
});

test("the heap and the changes of a call have their own limits", async (t) => {
  const { work } = await start(t);
  await assert.rejects(work.run({ name: "hoard", size: 1e6 }), stoppedAt("hoard", "out of memory: .* limited to 44 MiB"));
  await assert.rejects(work.runLongest({ name: "fill", size: 1e6 }), { message: /^the call changes too much at once/ });
  assert.deepEqual(await work.list({ size: 1 }), { items: [] });
});
