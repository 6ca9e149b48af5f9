// For the sources of the release ec82abc2. Their review adds to `reviews`, and its compensation subtracts again.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { start } from "../gen/testing";

async function review(t: TestContext, version: string) {
  const { desk, sandbox } = await start(t, { version });
  await sandbox.actAs("ann", { roles: ["staff"] });
  await sandbox.seed({ claims: [{ id: 2 }, { id: 102, decided: true }] });
  const call = await desk.review.begin({ id: 2 });
  await sandbox.deploy();
  await desk.decide({ id: 2 });
  return { call, sandbox, reviews: (await desk.list({})).claims[0]!.reviews };
}

test("a call of the released module survives the deployment of its sources", async (t) => {
  const { call, reviews } = await review(t, "released.wasm");
  assert.deepEqual([await call.result(), reviews], [{ text: "ann 0 40000" }, 1]);
});

test("in a new build of these sources, a bug pauses the call", async (t) => {
  const { call, sandbox, reviews } = await review(t, "versions/typo");
  assert.match((await sandbox.paused(call)) ?? "", /TypeError/);
  assert.equal(reviews, 1);
});
