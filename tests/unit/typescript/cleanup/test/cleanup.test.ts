import assert from "node:assert/strict";
import process from "node:process";
import { test } from "node:test";
import { Code, Failure, start } from "../gen/testing";

const HOUR_MS = 3600_000;

for (const [name, notes] of Object.entries({ atOnce: "second,first", wait: "second,first", fail: "second,undo,first", failAtOnce: "" })) {
  test(`cleanups run once, newest first: ${name}`, async (t) => {
    const { jobs, sandbox } = await start(t, { crash: true });
    const result = await jobs.run({ name }).then(({ name }) => name, (error: Failure) => error.code);
    assert.equal(result, name.startsWith("fail") ? Code.Aborted : "result");
    assert.equal((await jobs.listNotes({})).name, notes);
    await sandbox.skip(2 * HOUR_MS);
    assert.equal((await jobs.listNotes({})).name, notes);
    await sandbox.log();
  });
}

test("a cleanup waits for the call's writes but not its children, and the result waits for the cleanup", async (t) => {
  const { jobs, bank, sandbox } = await start(t, { crash: true });
  const call = await jobs.run.begin({ name: "external" });
  assert.equal((await bank.release.requests()).length, 0);
  await bank.pay.respond(0, {});
  await bank.release.respond(0, new Failure(Code.FailedPrecondition, "not yet"));
  await sandbox.skip(5000);
  assert.equal(await call.waits(), true);
  assert.equal((await jobs.stop({ call: call.id })).count, 0);
  await bank.release.respond(1, {});
  assert.equal(await call.waits(), false);
  assert.equal((await call.result()).name, "result");
  assert.equal((await bank.pay.requests()).length, 1);
  await sandbox.skip(HOUR_MS);
  assert.equal((await jobs.listNotes({})).name, "second,first");
  assert.match(await sandbox.log(), /not yet/);
});

test("cancel ends a waiting call once, and only if its step commits", async (t) => {
  const { jobs, sandbox } = await start(t, { crash: true });
  const call = await jobs.run.begin({ name: "wait" });
  await assert.rejects(jobs.run({ name: "cancelAndFail", call: call.id }));
  assert.equal(await call.waits(), true);
  assert.equal((await jobs.stop({ call: call.id })).count, 1);
  await assert.rejects(call.result(), { code: Code.Canceled, message: "the application canceled it" });
  assert.equal((await jobs.listNotes({})).name, "second,undo,first");
  for (const id of [call.id, 0n, 12345n]) assert.equal((await jobs.stop({ call: id })).count, 0);
  assert.equal((await jobs.run({ name: "self" })).name, "false");
  assert.equal(await sandbox.log(), "");
});

test("cancel stops a delayed call, and a child can cancel its parent", async (t) => {
  const { jobs, sandbox } = await start(t);
  assert.equal((await jobs.stop({ call: BigInt((await jobs.run({ name: "later" })).name) })).count, 1);
  await assert.rejects(jobs.run({ name: "cancelChild" }), { code: Code.Canceled });
  await sandbox.skip(2 * HOUR_MS);
  assert.equal((await jobs.listNotes({})).name, "second,undo,first");
  await sandbox.log();
});

test("canceled calls keep their cause when their queue reaches them", async (t) => {
  const { jobs, sandbox } = await start(t);
  assert.equal((await jobs.run({ name: "cancelLine" })).name, "true");
  await sandbox.skip(1000);
  assert.equal(await sandbox.log(), "");
});

test("queued calls can be canceled and time out, and a cleanup keeps its slot", async (t) => {
  const { jobs, bank, sandbox } = await start(t, { crash: true });
  const holder = await jobs.runInTurn.begin({ name: "external" });
  const canceled = await jobs.runInTurn.begin({ name: "atOnce" });
  assert.equal((await jobs.run({ name: "timeQueued" })).name, "DeadlineExceeded");
  const last = await jobs.runInTurn.begin({ name: "self" });
  assert.equal((await jobs.stop({ call: canceled.id })).count, 1);
  await assert.rejects(canceled.result(), { code: Code.Canceled, message: "the application canceled it" });
  assert.deepEqual([await holder.waits(), await last.waits()], [true, true]);
  await bank.pay.respond(0, {});
  assert.deepEqual([await holder.waits(), await last.waits()], [true, true]);
  await bank.release.respond(0, {});
  assert.deepEqual([await holder.waits(), await last.waits()], [false, true]);
  assert.equal((await jobs.listNotes({})).name, "");
  await last.result(); // after the holder's child
  await sandbox.log();
});

test("cleanups survive a checkpoint, and inherited calls can time out", async (t) => {
  const { jobs, bank, sandbox } = await start(t, { crash: true });
  await bank.release.mock({});
  assert.equal((await jobs.run({ name: "checkpoint" })).name, "DeadlineExceeded,DeadlineExceeded");
  assert.equal((await jobs.listNotes({})).name, "second,first");
  assert.equal((await bank.release.requests()).length, 1);
  await sandbox.log();
});

test("a slot lasts until the job's children have ended", async (t) => {
  const { jobs, bank } = await start(t, { crash: true });
  await jobs.runInTurn({ name: "leaveChild" });
  const next = await jobs.runInTurn.begin({ name: "self" });
  assert.equal(await next.waits(), true);
  await bank.pay.respond(0, {});
  assert.equal(await next.waits(), false);
});

test("a checkpoint enters its target's queue, unless the call has that slot", async (t) => {
  const { jobs, bank, sandbox } = await start(t, { crash: true });
  const calls = [
    await jobs.runByCount.begin({ name: "enter", count: 1 }),
    await jobs.run.begin({ name: "enter" }),
    await jobs.runByCount.begin({ name: "enter", count: 2 }),
    await jobs.runInTurn.begin({ name: "enterAsChild" }),
  ];
  await jobs.runByCount({ name: "self", count: 2 });
  for (const [position, call] of calls.entries()) {
    assert.equal((await bank.pay.requests()).length, position + 1);
    await bank.pay.respond(position, {});
    assert.equal(await call.waits(), false);
  }
  assert.match((await sandbox.paused(await jobs.runInTurn.begin({ name: "enterWithWrite" })))!, /need its slot/);
  await sandbox.log();
});

test("a timeout passes in an idle cluster, also beside a timer", async (t) => {
  const { jobs, sandbox } = await start(t);
  const before = await sandbox.now();
  assert.equal((await jobs.run({ name: "approval", count: HOUR_MS })).name, "expired");
  assert.equal(Math.floor((Number(await sandbox.now()) - Number(before)) / 1000), 100);
});

test("a timeout ends a child that a bug has paused", async (t) => {
  const { jobs, sandbox } = await start(t, { crash: true });
  const call = await jobs.run.begin({ name: "timeBug" });
  await sandbox.skip(2000);
  assert.equal((await call.result()).name, "DeadlineExceeded");
  assert.equal((await jobs.listNotes({})).name, "second,undo,first");
  assert.match(await sandbox.log(), /paused.*a bug/);
});

const OUTCOMES = {
  timeQuote: /^DeadlineExceeded$/,
  timeRow: /^DeadlineExceeded$/,
  timeUntil: /^DeadlineExceeded$/,
  timeChild: /^DeadlineExceeded after second,undo,first$/,
  keepTimeouts: /^DeadlineExceeded,DeadlineExceeded$/,
  timeTie: /^done$/,
  timeWithDeadline: /^done$/,
  timeFunction: /^TypeError: withTimeout: .*make it a child call/,
};
for (const [name, outcome] of Object.entries(OUTCOMES)) {
  test(`withTimeout: ${name}`, async (t) => {
    const { jobs, sandbox } = await start(t, { crash: true });
    const before = await sandbox.now();
    assert.match((await jobs.run({ name })).name, outcome);
    assert.equal(Math.floor((Number(await sandbox.now()) - Number(before)) / 1000), name === "timeFunction" ? 0 : 1);
    await sandbox.log();
  });
}

const PAYING_OUTCOMES = {
  timePay: "done",
  timePayingChild: "done",
  timeGrandchild: "done",
  timeSleepingChild: "DeadlineExceeded",
  timeChildThatPaysTwice: "DeadlineExceeded",
};
for (const [name, outcome] of Object.entries(PAYING_OUTCOMES)) {
  test(`a timeout waits for a payment in flight: ${name}`, async (t) => {
    const { jobs, bank, sandbox } = await start(t, { crash: true });
    const call = await jobs.run.begin({ name });
    await sandbox.skip(HOUR_MS);
    assert.equal(await call.waits(), true);
    await bank.pay.respond(0, {});
    assert.equal(await call.waits(), false);
    assert.equal((await call.result()).name, outcome);
    assert.equal((await bank.pay.requests()).length, 1);
    await sandbox.log();
  });
}

// A leak of 11 bytes per turn would exceed the limit on saved memory at full size.
test("a loop of timeouts needs constant memory", async (t) => {
  const { jobs, sandbox } = await start(t);
  const count = process.env["SOAK"] ? 100_000 : 8000;
  assert.equal((await jobs.run({ name: "loop", count })).name, String((count / 4) * 3));
  await sandbox.log();
});

test("writes before a Failure exists are rolled back without a warning", async (t) => {
  const { jobs, sandbox } = await start(t);
  await assert.rejects(jobs.run({ name: "writeBeforeThrow" }), { code: Code.Aborted });
  assert.doesNotMatch(await sandbox.log(), /rolled back writes/);
});

test("cleanup in finally", { skip: !process.env["LOSE_WRITES"] }, async (t) => {
  const { jobs } = await start(t);
  await assert.rejects(jobs.run({ name: "writeInFinally" }), { code: Code.Aborted });
});
