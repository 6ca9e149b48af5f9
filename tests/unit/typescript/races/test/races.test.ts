import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "../gen/testing";

for (const name of ["sleep", "literal", "setTimeout", "changed", "until", "nested", "lasting"]) {
  test(`a loop frees the losers of its races: ${name}`, async (t) => {
    const { races, sandbox } = await start(t);
    assert.equal((await races.loop({ name, turns: 3000 })).value, 3000);
    assert.equal((await sandbox.log()).replace(/.* dropped its history, .*\n/, ""), "");
  });
}

test("a loser that the program can still notice keeps running", async (t) => {
  const { races } = await start(t, { crash: true });
  assert.equal((await races.keepLosers({})).name, "then,async,timer");
});
