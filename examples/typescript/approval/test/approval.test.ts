import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Failure, start, State } from "../gen/testing";

const DAY_MS = 24 * 3600_000;
const request = {
  approver: "ada@example.com",
  title: "A new laptop",
  text: "It’s slow. ".repeat(1000),
  labels: new Map([["cost-center", "42"]]),
};

test("an early decision needs no reminder", async (t) => {
  const { approvals, mailer, sandbox } = await start(t, { crash: true });
  await mailer.send.mock({});
  const call = await approvals.submit.begin(request);
  await sandbox.skip(DAY_MS / 2);
  await approvals.decide({ id: call.id, approve: true, comment: "fine" });

  const { state, comment, text, labels } = await call.result();
  assert.deepEqual([state, comment, text, labels], [State.Approved, "fine", request.text, request.labels]);
  await sandbox.skip(7 * DAY_MS);
  assert.equal((await mailer.send.requests()).length, 1);
});

test("reminds after one day and times out after three", async (t) => {
  const { approvals, mailer, sandbox } = await start(t);
  await mailer.send.mock({});
  const call = await approvals.submit.begin(request);
  await sandbox.skip(3 * DAY_MS - 1000);
  assert.equal(await call.waits(), true);
  assert.deepEqual(
    (await mailer.send.requests()).map(({ subject }) => subject),
    ["Please decide: A new laptop", "Reminder: A new laptop"],
  );

  await sandbox.skip(2000);
  assert.equal(await call.waits(), false);
  assert.equal((await call.result()).state, State.TimedOut);
  await assert.rejects(approvals.decide({ id: call.id, approve: true }), { code: Code.FailedPrecondition });
});

test("a decision counts although the mails fail", async (t) => {
  const { approvals, mailer, sandbox } = await start(t);
  await mailer.send.mock(new Failure(Code.NotFound, "no such mailbox"));
  const call = await approvals.submit.begin(request);
  await sandbox.skip(2 * DAY_MS);
  await approvals.decide({ id: call.id, approve: false });
  assert.equal((await call.result()).state, State.Rejected);
  assert.match(String(await sandbox.log()), /no such mailbox/);
});

test("finds the oldest proposal that is still pending", async (t) => {
  const { approvals, mailer, sandbox } = await start(t);
  await mailer.send.mock({});
  const calls = [];
  for (let i = 0; i < 3; i++) {
    calls.push(await approvals.submit.begin(request));
    await sandbox.skip(1000);
  }
  await calls[0].cancel();

  assert.equal((await approvals.getProposal({ id: calls[0].id })).state, State.Withdrawn);
  assert.equal((await approvals.nextPending({ approver: request.approver })).id, calls[1].id);
});

test("deletes a proposal 30 days after it was closed", async (t) => {
  const { approvals, mailer, sandbox } = await start(t);
  await mailer.send.mock({});
  const { id } = await approvals.submit(request);
  await sandbox.skip(29 * DAY_MS);
  assert.equal((await approvals.getProposal({ id })).state, State.TimedOut);
  await sandbox.skip(2 * DAY_MS);
  await assert.rejects(approvals.getProposal({ id }), { code: Code.NotFound });
});

test("validates the request", async (t) => {
  const { approvals } = await start(t);
  await assert.rejects(approvals.submit({ ...request, approver: "ada" }), { code: Code.InvalidArgument, message: /approver/ });
  await assert.rejects(approvals.submit({ ...request, title: " " }), { code: Code.InvalidArgument, message: /title/ });
});
