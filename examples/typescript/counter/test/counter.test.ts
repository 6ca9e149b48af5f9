import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, start } from "../gen/testing";

test("numbers grow", async (t) => {
  const { counter } = await start(t);
  await counter.add({ name: "a", value: 2n });
  assert.deepEqual(await counter.add({ name: "a", value: 2n }), { name: "a", value: 4n });
});

test("an overflow changes nothing", async (t) => {
  const { counter } = await start(t);
  const largest = { name: "a", value: 2n ** 64n - 1n };
  await counter.add(largest);
  await assert.rejects(counter.add(largest), { code: Code.OutOfRange, message: "the number would overflow" });
  assert.deepEqual(await counter.add({ name: "a" }), largest);
});
