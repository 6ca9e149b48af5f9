import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeJwt } from "jose";
import { Code, start } from "../gen/testing";

const ADA = { email: "ada@example.com", password: "correct horse" };
const WRONG = { code: Code.Unauthenticated, message: "wrong email or password" };
const ENDED = { code: Code.Unauthenticated, message: /session has ended/ };
const callerOf = ({ token }: { token: string }) => `user:${decodeJwt(token).sub}`;
const claimsOf = ({ token }: { token: string }) => ({ claims: { jti: decodeJwt(token).jti! } });

test("registers, logs in, and changes the password", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  const first = await sessions.register(ADA);
  const other = await sessions.login(ADA);
  const ada = callerOf(first);
  await assert.rejects(sessions.register({ ...ADA, email: "Ada@example.com" }), { code: Code.AlreadyExists });

  const change = { oldPassword: ADA.password, newPassword: "battery staple" };
  await assert.rejects(sessions.changePassword(change), { code: Code.Unauthenticated, message: /allows only/ });
  await sandbox.actAs(ada, claimsOf(first));
  await sessions.changePassword(change);
  assert.deepEqual(await accounts.getProfile(), { email: ADA.email });
  await sandbox.actAs(ada, claimsOf(other));
  await assert.rejects(accounts.getProfile(), ENDED);

  await assert.rejects(sessions.login(ADA), WRONG);
  assert.equal(callerOf(await sessions.login({ ...ADA, password: change.newPassword })), ada);
});

test("logging out ends only that session", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  const first = await sessions.register(ADA);
  const other = await sessions.login(ADA);
  await sandbox.actAs(callerOf(first), claimsOf(first));
  await sessions.closeSession();
  await assert.rejects(accounts.getProfile(), ENDED);
  await sandbox.actAs(callerOf(other), claimsOf(other));
  await accounts.getProfile();
});

test("a login fails if the password changes while it is checked", async (t) => {
  const { sessions, accounts, sandbox } = await start(t);
  const userId = callerOf(await sessions.register(ADA));
  await sandbox.actAs("key:worker", { roles: ["worker"] });
  await assert.rejects(accounts.finishLogin({ userId, sessionId: "late", checkedHash: "an earlier hash" }), WRONG);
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
