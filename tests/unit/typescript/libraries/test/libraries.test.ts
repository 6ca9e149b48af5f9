import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, start } from "../gen/testing";

const order = { email: "ada@example.com", lines: [{ price: "0.1", count: 3 }, { price: "12345678901.23" }], payment: { kind: "cash" } };

test("zod validates", async (t) => {
  const { billing } = await start(t);
  assert.deepEqual((await billing.check(order)).problems, []);
  const { problems } = await billing.check({ email: "ada", lines: [{ price: 1, count: -1 }], payment: { kind: "card", last4: "1" } });
  assert.deepEqual(
    problems.map((problem) => problem.split(":")[0]),
    ["email", "lines.0.price", "lines.0.count", "payment.last4"],
  );
  assert.equal(problems[0], "email: Invalid email address");
});

test("decimal.js computes across waits and crashes", async (t) => {
  const { billing } = await start(t, { crash: true });
  assert.equal((await billing.bill(order)).total, "4897119297.6069000000");
});

test("the errors of libraries lead to the author's line", async (t) => {
  const { billing } = await start(t);
  await assert.rejects(billing.bill({ ...order, email: "" }), {
    code: Code.Internal,
    message: /^ZodError: [^]*Invalid email[^]*src\/index\.ts:\d+/,
  });
  const message = /Invalid argument: x\n {4}at \S+ \(node_modules\/decimal\.js\/.*\n {4}at bill \(src\/index\.ts:\d+:/;
  await assert.rejects(billing.bill({ ...order, lines: [{ price: "x" }] }), { code: Code.Internal, message });
});

test("access rules apply in the sandbox", async (t) => {
  const { billing, sandbox } = await start(t);
  await assert.rejects(billing.caller({}), { code: Code.Unauthenticated });
  await sandbox.actAs("acme:ann", { roles: ["guest"] });
  await assert.rejects(billing.caller({}), { code: Code.PermissionDenied });
  await sandbox.actAs("acme:ann", { roles: ["staff"] });
  assert.deepEqual(await billing.caller({ name: "I am " }), { name: "I am acme:ann" });
});
