import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Code, Failure, type JsonValue, start, type StartOptions } from "../gen/testing";
import { churn } from "../src/churn";

async function open(t: TestContext, options?: StartOptions) {
  const app = await start(t, options);
  return {
    ...app,
    wait: (name: string, argument?: JsonValue) => app.kinds.wait({ name, argument }),
    begin: (name: string, argument?: JsonValue) => app.kinds.wait.begin({ name, argument }),
    valueOf: async (name: string) => (await app.signals.get({ name })).value,
  };
}

test("timers", async (t) => {
  const { wait } = await open(t, { crash: true });
  assert.deepEqual(await wait("sleeps"), [1500, 400 * 86_400_000]);
  assert.deepEqual(await wait("timers"), ["microtask", "zero", "tick", "tick", "timeout"]);
});

test("a step commits exactly when the method has nothing left to run", async (t) => {
  const { wait, signals, remote, valueOf } = await open(t);
  const commits = { settledPromise: 0, untilAlreadyTrue: 0, unawaitedCall: 0, sleepZero: 1, pastTime: 1, rowAlreadyChanged: 1 };
  for (const [name, expected] of Object.entries(commits)) {
    await signals.delete({ name: "mark" });
    await assert.rejects(wait("commitThenFail", name), { message: "the end" });
    assert.deepEqual([await valueOf("mark"), await valueOf("last step")], [expected, 0], name);
  }
  assert.deepEqual(await remote.work.requests(), []);
});

test("Promise.all takes answers in any order", async (t) => {
  const { begin, remote, sandbox } = await open(t, { crash: true });
  const call = await begin("all");
  await remote.work.respond(1, { value: 30 });
  await sandbox.skip(10_000);
  assert.equal(await call.waits(), true);
  await remote.work.respond(0, { value: 10 });
  assert.deepEqual(await call.result(), [10, 4, 30, null]);
});

test("Promise.allSettled and Promise.any", async (t) => {
  const { wait, remote } = await open(t);
  assert.equal(await wait("any"), 8);
  await remote.work.mock(({ value }) => {
    throw new Failure(Code.NotFound, `no ${value}`);
  });
  assert.deepEqual(await wait("allSettled"), ["Unavailable: job 1 failed", 4, "NotFound: no 3"]);
});

test("Promise.race of a call, a row and a timer", async (t) => {
  const { wait, begin, remote, signals } = await open(t);
  assert.equal(await wait("race"), "timer");
  const call = await begin("race");
  await signals.set({ name: "go", value: 1 });
  assert.equal(await call.result(), "row");
  await remote.work.mock({});
  assert.equal(await wait("race"), "call");
});

test("the losers of many races share one watch", async (t) => {
  const { begin, signals, sandbox } = await open(t);
  const call = await begin("pollWithRaces");
  await sandbox.skip(120_500);
  await signals.set({ name: "go" });
  assert.equal(await call.result(), 120);
});

test("changed, until and watch", async (t) => {
  const { wait, begin, signals, sandbox } = await open(t);
  assert.deepEqual([await wait("changed", 1000), await wait("changed", 0), await wait("until", 1000)], [false, false, null]);
  await assert.rejects(wait("changedUnread"), /needs a row that was read/);
  const [changed, until, watch] = [await begin("changed", 60_000), await begin("until", 60_000), await begin("watch")];
  await signals.set({ name: "go", value: 1 });
  await signals.delete({ name: "go" });
  await sandbox.skip(59_000);
  assert.deepEqual([await changed.waits(), await until.waits()], [false, true]);
  await signals.set({ name: "go", value: 3 });
  assert.deepEqual([await changed.result(), await until.result(), await watch.result()], [true, 3, [null, 1, null, 3]]);
});

test("a failed child fails its parent, which compensates", async (t) => {
  const { wait, remote, valueOf } = await open(t);
  await remote.work.mock({});
  await assert.rejects(wait("compensate"), { code: Code.Unavailable, message: "job 5 failed" });
  assert.equal(await valueOf("undone"), 1);
  assert.deepEqual(await remote.work.requests(), [{ value: 9, delayMs: 0, fails: false }]);
});

test("child calls of plain and read-only methods, background calls and cancellation", async (t) => {
  const { wait, begin, kinds, sandbox, valueOf } = await open(t);
  assert.deepEqual(await wait("childKinds"), ["from Kinds", 4]);
  assert.equal(new Set((await kinds.run({ name: "background" })) as string[]).size, 3);
  await sandbox.skip(59_000);
  assert.deepEqual([await valueOf("now"), await valueOf("later")], [1, 0]);
  await sandbox.skip(2000);
  assert.equal(await valueOf("later"), 1);
  const call = await begin("watch");
  await call.cancel();
  await assert.rejects(call.result(), { code: Code.Canceled });
});

test("mock functions can call the application, and their exceptions reach the test", async (t) => {
  const { wait, begin, remote, signals, valueOf } = await open(t);
  await remote.work.mock(async ({ value }) => {
    await signals.set({ name: `job ${value}`, value: 10 * value });
    return { value: await valueOf(`job ${value}`) };
  });
  assert.deepEqual(await wait("all"), [10, 4, 30, null]);
  await remote.work.mock(() => assert.fail("a broken mock"));
  await assert.rejects(wait("race"), /a broken mock/);
  await remote.work.hold();
  assert.equal(await (await begin("race")).waits(), true);
});

test("a parent awaits many children", async (t) => {
  const { wait } = await open(t);
  assert.equal(await wait("fanOut", 1000), 1000 * 999);
});

test("a failed call may get its handler in a later step", async (t) => {
  const { wait, sandbox } = await open(t);
  await assert.rejects(wait("failEarly", true), { code: Code.Unavailable, message: "job 1 failed" });
  await sandbox.log();
  assert.equal(await wait("failEarly", false), false);
  assert.equal((await sandbox.log()).match(/never received: .*job \d failed/g)?.length, 2);
});

test("Promise.all of repeated, settled and plain values", async (t) => {
  const { wait } = await open(t, { crash: true });
  const outcomes = [
    { status: "rejected", reason: 3 },
    { status: "fulfilled", value: 2 },
  ];
  assert.deepEqual(await wait("combine"), [[2, 7, 2], [], [1, 2], outcomes]);
});

test("a row that became stale during a wait pauses the call, and the log has the line", async (t) => {
  const { wait, sandbox } = await open(t);
  assert.deepEqual([await wait("saveAfterWait", "other"), await wait("saveAfterWait", "other")], ["go", "go"]);
  await assert.rejects(wait("saveAfterWait", "go"), /is paused: .* the row was changed after this copy was read/);
  assert.match(await sandbox.log(), /signalsTable.save: the row was changed after it was read[^]*at saveAfterWait \(src\/waits\.ts:/);
});

test("an agent sends its whole conversation for 200 turns", async (t) => {
  const { wait, remote } = await open(t);
  const sentence = "The model’s answer has ordinary words, and now and then a character that is not in Latin-1. ";
  const replies = ["x".repeat(4096), sentence.repeat(50).slice(0, 4000)];
  for (const reply of process.env["SOAK"] ? replies : replies.slice(0, 1)) {
    await remote.chat.mock(reply);
    assert.equal(await wait("agent", 200), 200 * reply.length);
  }
});

test("garbage is not saved", async (t) => {
  const { wait } = await open(t);
  assert.equal(await wait("garbage", 150), 150);
});

test("the heap stays intact across waits and collections", async (t) => {
  const { wait } = await open(t);
  const steps = process.env["SOAK"] ? 3000 : 40;
  assert.equal(await wait("churn", steps), await churn(steps, async () => undefined));
});

test("a call keeps its caller, and passes it to child calls", async (t) => {
  const { kinds, begin, sandbox } = await open(t, { crash: true });
  const describe = (argument: string) => kinds.read({ name: "describeCaller", argument });
  assert.deepEqual(await describe(""), ["", [], false, null]);
  await sandbox.actAs("acme:é", { roles: ["staff", "b"], claims: { a: "", b: "c", c: "€" } });
  assert.deepEqual(await describe("a"), ["acme:é", ["staff", "b"], false, ""]);
  assert.deepEqual(await describe("c"), ["acme:é", ["staff", "b"], false, "€"]);
  const call = await begin("callerAcrossWaits", "b");
  await sandbox.actAs("key:billing");
  assert.deepEqual(await describe("b"), ["key:billing", [], false, null]);
  assert.deepEqual(await call.result(), ["acme:é", "acme:é", ["acme:é", ["staff", "b"], true, "c"]]);
  await assert.rejects(sandbox.actAs("", { roles: ["staff"] }), /anonymous caller cannot have roles/);
});
