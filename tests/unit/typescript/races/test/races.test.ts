import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, start } from "../gen/testing";

for (const name of ["sleep", "literal", "setTimeout", "changed", "until", "nested", "lasting"]) {
  test(`a loop frees the losers of its races: ${name}`, async (t) => {
    const { races, sandbox } = await start(t);
    assert.equal((await races.loop({ name, turns: 3000 })).value, 3000);
    assert.equal(await sandbox.log(), "");
  });
}

test("a loser that the program can still notice keeps running", async (t) => {
  const { races } = await start(t, { crash: true });
  assert.equal((await races.keepLosers({})).name, "then,async,timer");
});

test("without semantics 2, lost cleanup is only a warning", async (t) => {
  const { races, sandbox } = await start(t);
  await assert.rejects(races.cleanUp({}), { code: Code.Aborted });
  assert.match(await sandbox.log(), /warning races.v1.Races\/CleanUp .*a throw rolled back writes/);
});
