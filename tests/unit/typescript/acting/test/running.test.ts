import assert from "node:assert/strict";
import { test } from "node:test";
import type { Result } from "../gen/maroon/attempts";
import { RunningAttempts } from "../gen/maroon/worker-running";

const DONE: Result = { outcome: "done", response: Buffer.from("paid") };
const THREW: Result = { outcome: "unknown", error: "lost" };

/** `end` exists once the attempt has started. */
function begin(running: RunningAttempts, key: string | undefined, signal = new AbortController().signal) {
  const attempt: { end?: (result: Result) => void; overdue: boolean } = { overdue: false };
  const start = () => new Promise<Result>((resolve) => (attempt.end = resolve));
  return Object.assign(attempt, { result: running.run({ key, timeoutMs: 1000, signal, start, onOverdue: () => (attempt.overdue = true) }) });
}

test("one retry at a time follows an exception, and the others take its success", async (t) => {
  t.mock.timers.enable();
  const running = new RunningAttempts();
  const [first, gone, second, third] = [begin(running, "a"), begin(running, "a", AbortSignal.abort()), begin(running, "a"), begin(running, "a")];
  assert.ok(["b", undefined, undefined].every((key) => begin(running, key).end));
  assert.equal(typeof second.end, "undefined");
  first.end!(THREW);
  assert.equal(await gone.result, undefined);
  second.end!(DONE);
  assert.equal(await third.result, DONE);
  assert.ok(!gone.end && !third.end);
});

test("an attempt is overdue ten minutes after its timeout, and keeps its key", async (t) => {
  t.mock.timers.enable();
  const running = new RunningAttempts();
  const [stuck, retry, ended] = [begin(running, "a"), begin(running, "a"), begin(running, "b")];
  ended.end!(DONE);
  await ended.result;
  t.mock.timers.tick(600_999);
  assert.equal(stuck.overdue, false);
  t.mock.timers.tick(1);
  assert.deepEqual([stuck.overdue, retry.overdue, ended.overdue], [true, false, false]);
  assert.deepEqual([await retry.result, await begin(running, "a").result], [undefined, undefined]);
});
