import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Code, Failure, start } from "../gen/testing";

async function open(t: TestContext, crash = true) {
  const app = await start(t, { crash });
  await app.bank.refund.mock({});
  await app.bank.release.mock({});
  return app;
}

const ERRORS = {
  failure: Code.Aborted,
  declined: Code.FailedPrecondition,
  unawaited: Code.Internal,
  unawaitedAtCheckpoint: Code.FailedPrecondition,
  childFailure: Code.Aborted,
};
for (const [name, code] of Object.entries(ERRORS)) {
  test(`an error compensates: ${name}`, async (t) => {
    const { jobs, bank, sandbox } = await open(t);
    await bank.pay.mock(new Failure(Code.FailedPrecondition, "declined"));
    await assert.rejects(jobs.run({ name }), { code });
    assert.equal((await bank.refund.requests()).length, 1);
    await sandbox.log();
  });
}

for (const [name, text] of Object.entries({ exception: "a typo", rejection: "lost", constraint: "exists", childBug: "a typo" })) {
  test(`a bug pauses until the call is canceled: ${name}`, async (t) => {
    const { jobs, bank, sandbox } = await open(t);
    const call = await jobs.run.begin({ name });
    await sandbox.skip(3600_000);
    assert.match(await sandbox.log(), new RegExp(`call paused.*${text}`));
    assert.deepEqual([await call.waits(), await bank.refund.requests()], [true, []]);
    await call.cancel();
    await assert.rejects(call.result(), { code: Code.Canceled });
    assert.equal((await bank.refund.requests()).length, 1);
    await sandbox.log();
  });
}

test("a bug before the first commit fails a client's or scheduled call", async (t) => {
  const { jobs, sandbox } = await open(t, false);
  await sandbox.skip(3 * 24 * 3600_000);
  assert.equal((await sandbox.log()).match(/scheduled call failed/g)?.length, 2);
  await assert.rejects(jobs.child({ name: "bug" }), { code: Code.Internal, message: /TypeError: a typo/ });
});

test("a checkpoint keeps calls and cleanups, and drops timers", async (t) => {
  const { jobs, bank } = await open(t);
  const call = await jobs.scatter.begin({ count: 7 });
  await bank.pay.respond(1, { name: "two" });
  await bank.pay.respond(0, { name: "one" });
  assert.deepEqual(await call.result(), { name: "one,two,child,child", count: 7 });
  assert.deepEqual([(await bank.release.requests()).length, await bank.refund.requests()], [1, []]);
});

test("an inherited payment is awaited past its timeout, and its error compensates", async (t) => {
  const { jobs, bank, sandbox } = await open(t);
  const call = await jobs.scatter.begin({ name: "timeout" });
  await sandbox.skip(5000);
  assert.equal(await call.waits(), true);
  await bank.pay.mock(new Failure(Code.FailedPrecondition, "declined"));
  await assert.rejects(call.result(), { code: Code.FailedPrecondition });
  assert.deepEqual([(await bank.release.requests()).length, (await bank.refund.requests()).length], [1, 1]);
  await sandbox.log();
});

test("a call continues many times", async (t) => {
  const { jobs } = await open(t, false);
  assert.equal((await jobs.repeat({ count: 5000 })).name, "done");
});
