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

async function openBank(t: TestContext, crash = false) {
  const app = await open(t, crash);
  await app.bank.pay.mock(({ name }) => (name === "bad" ? Promise.reject(new Failure(Code.FailedPrecondition, "declined")) : {}));
  await app.bank.look.mock(new Failure(Code.Internal, "crashed"));
  await app.bank.count.mock(7);
  return app;
}

const UNRECEIVED: Record<string, [logged: number, inherited: number]> = {
  unawaited: [1, 1],
  chained: [1, 1],
  inHelper: [1, 1],
  inFinally: [1, 1],
  lostRace: [1, 1],
  lostAny: [1, 1],
  rethrown: [1, 0],
  silenced: [0, 0],
  caughtLate: [0, 0],
  awaitedLate: [0, 0],
  wonRace: [0, 1],
  pendingAll: [0, 3],
  failedAll: [0, 1],
  nestedAll: [0, 0],
  unawaitedCrash: [1, 0],
  caughtCrash: [0, 0],
  settledCrash: [0, 0],
};
for (const [name, [logged, inherited]] of Object.entries(UNRECEIVED)) {
  test(`an outcome is received, or else inherited and logged: ${name}`, async (t) => {
    const { jobs, sandbox } = await openBank(t);
    const warnings = async () => (await sandbox.log()).match(/never received/g)?.length ?? 0;
    await jobs.run({ name });
    assert.equal(await warnings(), logged);
    assert.equal((await jobs.run({ name: `${name} checkpoint` })).count, inherited);
    assert.equal(await warnings(), logged);
  });
}

for (const name of ["crash", "lateCrash", "helperCrash", "allCrash", "anyCrash", "rethrownCrash"]) {
  test(`a crashed read pauses its call until a retry succeeds: ${name}`, async (t) => {
    const { jobs, bank, sandbox } = await openBank(t, true);
    const call = await jobs.run.begin({ name });
    await assert.rejects(call.result(), /is paused: .*crashed/);
    await bank.look.mock({});
    await call.result();
    assert.deepEqual(await bank.refund.requests(), []);
    await sandbox.log();
  });
}

for (const name of ["limitedCrash", "lateLimitedCrash"]) {
  test(`a timeout ends the retries of a crashed read: ${name}`, async (t) => {
    const { jobs, sandbox } = await openBank(t, true);
    const call = await jobs.run.begin({ name });
    await sandbox.skip(95_000);
    assert.match((await sandbox.paused(call)) ?? "", /crashed/);
    await sandbox.skip(10_000);
    assert.equal(await call.waits(), false);
    await assert.rejects(call.result(), { code: Code.DeadlineExceeded });
    await sandbox.log();
  });
}

for (const name of ["translatedLate", "allDeclined"]) {
  test(`a Failure is a decision, however it reaches the method: ${name}`, async (t) => {
    const { jobs, sandbox } = await openBank(t);
    await assert.rejects(jobs.run({ name }), { code: Code.Aborted, message: "as planned" });
    await sandbox.log();
  });
}

test("copied fields count toward the limits of compensations", async (t) => {
  const { jobs, bank, sandbox } = await open(t, false);
  await bank.pay.mock({ name: "x".repeat(500_000) });
  await assert.rejects(jobs.run({ name: "manyCopies" }), /is paused: .*copied fields exceed/);
  await assert.rejects(jobs.run({ name: "longCopy" }), /held/);
  await sandbox.log();
});

test("unawaited outcomes make room, and one step can receive all that are open", async (t) => {
  const { jobs, bank } = await open(t, false);
  await bank.pay.mock({});
  await jobs.run({ name: "many" });
  assert.equal((await jobs.run({ name: "wide checkpoint" })).count, 0);
});

test("attached compensations get the fields of the calls that have succeeded", async (t) => {
  const { jobs, bank, sandbox } = await openBank(t, true);
  await bank.charge.mock({ paidJob: { name: "p-1" } });
  await bank.reverse.mock({});
  await assert.rejects(jobs.run({ name: "attached" }), { code: Code.Aborted });
  assert.deepEqual(await bank.reverse.requests(), [{ paidJob: { name: "", count: 3 }, paymentId: "p-1" }]);
  assert.deepEqual(await bank.release.requests(), [{ name: "child", count: 2 }]);
  await assert.rejects(jobs.run({ name: "attachedToHelper" }), /is paused: .*expected the promise of a call/);
  await assert.rejects(jobs.run({ name: "mistyped" }), /is paused: .*Job has no field nam/);
  await sandbox.log();
});
