// The routes that carry passwords or tokens. They run in Node.js, and no node sees their requests or responses.
import { randomUUID } from "node:crypto";
import { type Account, Code, Failure, type RouteContext, type UserRequest } from "../gen/actions";
import { hashPassword, verifyPassword } from "./passwords";
import { signToken, USER_PREFIX } from "./tokens";

const PASSWORD_LEAST_LENGTH = 8;

async function respond({ id, email, username, bio, image }: Account, status = 200) {
  return { user: { email, username, bio, image, token: await signToken(id) }, status };
}

function hashNewPassword(password: string): Promise<string> {
  if (password.length >= PASSWORD_LEAST_LENGTH) return hashPassword(password);
  const problem = `must have at least ${PASSWORD_LEAST_LENGTH} characters`;
  throw new Failure(Code.InvalidArgument, `password ${problem}`, { body: { errors: { password: [problem] } } });
}

export async function register({ user }: UserRequest, { app }: RouteContext) {
  const { email, username, password = "" } = user ?? {};
  const account = { id: USER_PREFIX + randomUUID(), email: email?.toLowerCase(), username, passwordHash: await hashNewPassword(password) };
  return respond(await app.identity.createAccount(account), 201);
}

export async function login({ user }: UserRequest, { app }: RouteContext) {
  const key = { email: user?.email?.toLowerCase() };
  const account = await app.identity.beginLogin(key);
  if (!(await verifyPassword(user?.password ?? "", account.passwordHash))) throw new Failure(Code.Unauthenticated, "wrong email or password");
  await app.identity.finishLogin(key);
  return respond(account);
}

export async function getUser(_: unknown, { app, caller }: RouteContext) {
  return respond(await app.identity.getAccount({ id: caller.id }));
}

export async function updateUser({ user }: UserRequest, { app, caller }: RouteContext) {
  const { email, password, ...change } = user ?? {};
  const passwordHash = password ? await hashNewPassword(password) : "";
  return respond(await app.identity.updateAccount({ ...change, id: caller.id, email: email?.toLowerCase(), passwordHash }));
}
