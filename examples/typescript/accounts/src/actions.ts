// The route actions of accounts.v1.Sessions. No node sees their requests or responses.
import { randomUUID } from "node:crypto";
import type { Credentials, PasswordChange, RouteContext, Session, SessionCookie, UserKey } from "../gen/actions";
import { Code, Failure, formatCookie } from "../gen/actions";
import { hashPassword, verifyPassword } from "./passwords";
import { signToken, USER_PREFIX } from "./tokens";

/** As in auth.conf. */
const COOKIE_NAME = "__Host-session";

function hashNewPassword(password: string): Promise<string> {
  if (password.length < 8) throw new Failure(Code.InvalidArgument, "a password needs at least 8 characters");
  return hashPassword(password);
}

async function checkPassword(user: UserKey, password: string, app: RouteContext["app"]) {
  const { id, passwordHash } = await app.accounts.beginLogin(user);
  if (!(await verifyPassword(password, passwordHash))) throw new Failure(Code.Unauthenticated, "wrong email or password");
  return { userId: id, checkedHash: passwordHash };
}

/** A retry has a new salt, so it cannot use the context's key. The unique email decides instead. */
export async function register({ email, password }: Credentials, { app }: RouteContext): Promise<Session> {
  if (!email.includes("@")) throw new Failure(Code.InvalidArgument, "the email is invalid");
  const id = USER_PREFIX + randomUUID();
  const sessionId = randomUUID();
  const passwordHash = await hashNewPassword(password);
  await app.accounts.createUser({ id, email: email.toLowerCase(), passwordHash, sessionIds: [sessionId] });
  return { token: await signToken(id, sessionId) };
}

export async function login({ email, password }: Credentials, { app }: RouteContext): Promise<Session> {
  const checked = await checkPassword({ email: email.toLowerCase() }, password, app);
  const sessionId = randomUUID();
  await app.accounts.finishLogin({ ...checked, sessionId });
  return { token: await signToken(checked.userId, sessionId) };
}

export async function openSession(credentials: Credentials, context: RouteContext): Promise<SessionCookie> {
  const { token } = await login(credentials, context);
  return { cookie: formatCookie(COOKIE_NAME, token) };
}

export async function closeSession(_: unknown, { app, caller }: RouteContext): Promise<SessionCookie> {
  if (caller.id) await app.accounts.endSession({ userId: caller.id, sessionId: caller.claim("jti") });
  return { cookie: formatCookie(COOKIE_NAME, "", { maxAgeSeconds: 0 }) };
}

export async function changePassword({ oldPassword, newPassword }: PasswordChange, { app, caller }: RouteContext): Promise<void> {
  const checked = await checkPassword({ id: caller.id }, oldPassword, app);
  await app.accounts.setPassword({ ...checked, sessionId: caller.claim("jti"), newHash: await hashNewPassword(newPassword) });
}
