import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeJwt } from "jose";
import { Code, start } from "../gen/testing";

const ADA = { email: "ada@example.com", password: "correct horse" };
const WRONG = { code: Code.Unauthenticated, message: "wrong email or password" };
const callerOf = ({ token }: { token: string }) => `user:${decodeJwt(token).sub}`;

test("registers, logs in, and changes the password", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  const ada = callerOf(await sessions.register(ADA));
  await assert.rejects(sessions.register({ ...ADA, email: "Ada@example.com" }), { code: Code.AlreadyExists });

  const change = { oldPassword: ADA.password, newPassword: "battery staple" };
  await assert.rejects(sessions.changePassword(change), { code: Code.Unauthenticated, message: /allows only/ });
  await sandbox.actAs(ada);
  await sessions.changePassword(change);
  assert.deepEqual(await accounts.getProfile(), { email: ADA.email });

  await assert.rejects(sessions.login(ADA), WRONG);
  assert.equal(callerOf(await sessions.login({ ...ADA, password: change.newPassword })), ada);
});

test("a browser gets its token in a cookie", async (t) => {
  const { sessions } = await start(t);
  await sessions.register(ADA);
  assert.match((await sessions.openSession(ADA)).cookie, /^__Host-session=[\w.-]+; Path=\/; SameSite=Lax; Secure; HttpOnly$/);
  assert.match((await sessions.closeSession()).cookie, /^__Host-session=; Max-Age=0;/);
});

test("only the worker gets a hash", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  await sandbox.actAs(callerOf(await sessions.register(ADA)));
  await assert.rejects(accounts.beginLogin({ email: ADA.email }), { code: Code.PermissionDenied });
});

test("ten attempts lock an email for a while", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  await sandbox.actAs("key:worker", { roles: ["worker"] });
  for (let i = 0; i < 10; i++) await accounts.beginLogin({ email: ADA.email });
  await assert.rejects(sessions.login(ADA), { code: Code.ResourceExhausted });
  await sandbox.skip(16 * 60_000);
  await assert.rejects(sessions.login(ADA), WRONG);
});
