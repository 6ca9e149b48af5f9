// The route actions of accounts.v1.Sessions. No node sees their requests or responses.
import { randomUUID } from "node:crypto";
import { Code, type Credentials, Failure, type PasswordChange, type RouteContext, type Session, type UserKey } from "../gen/actions";
import { hashPassword, verifyPassword } from "./passwords";
import { signToken, USER_PREFIX } from "./tokens";

function hashNewPassword(password: string): Promise<string> {
  if (password.length < 8) throw new Failure(Code.InvalidArgument, "a password needs at least 8 characters");
  return hashPassword(password);
}

/** Returns the user's id. */
async function checkPassword(user: UserKey, password: string, app: RouteContext["app"]): Promise<string> {
  const { id, passwordHash } = await app.accounts.beginLogin(user);
  if (!(await verifyPassword(password, passwordHash))) throw new Failure(Code.Unauthenticated, "wrong email or password");
  return id;
}

/** A retry has a new salt, so it cannot use the context's key. The unique email decides instead. */
export async function register({ email, password }: Credentials, { app }: RouteContext): Promise<Session> {
  if (!email.includes("@")) throw new Failure(Code.InvalidArgument, "the email is invalid");
  const id = USER_PREFIX + randomUUID();
  await app.accounts.createUser({ id, email: email.toLowerCase(), passwordHash: await hashNewPassword(password) });
  return { token: await signToken(id) };
}

export async function login({ email, password }: Credentials, { app }: RouteContext): Promise<Session> {
  const id = await checkPassword({ email: email.toLowerCase() }, password, app);
  await app.accounts.finishLogin({ id });
  return { token: await signToken(id) };
}

export async function changePassword({ oldPassword, newPassword }: PasswordChange, { app, caller }: RouteContext): Promise<void> {
  const id = await checkPassword({ id: caller.id }, oldPassword, app);
  await app.accounts.finishLogin({ id, passwordHash: await hashNewPassword(newPassword) });
}
