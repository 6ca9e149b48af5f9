// The methods of accounts.v1.Accounts. They never see a password.
import { attempts, caller, Code, Failure, type Init, type Profile, type User, type UserKey, users } from "../gen";

const ATTEMPTS_MAX = 10;
const LOCKOUT_MS = 15 * 60_000;

export function getProfile(): Profile {
  const user = users.get(caller().id);
  if (!user) throw new Failure(Code.Unauthenticated, "this user no longer exists");
  return { email: user.email };
}

export function createUser(user: User): void {
  if (users.byEmail.get(user.email)) throw new Failure(Code.AlreadyExists, "this email is taken");
  users.insert(user);
}

/** An attempt counts before its password is checked, so parallel guesses gain nothing. */
export function beginLogin({ id, email = "" }: UserKey): Init<User> {
  const user = id ? users.get(id) : users.byEmail.get(email);
  const attempt = attempts.getOrDefault(user?.email ?? email);
  if (attempt.count >= ATTEMPTS_MAX) throw new Failure(Code.ResourceExhausted, "too many attempts; try again later");
  attempts.save({ ...attempt, count: attempt.count + 1, forgetAt: new Date(Date.now() + LOCKOUT_MS) });
  return user ?? {};
}

export function finishLogin({ id, passwordHash }: User): void {
  const user = users.get(id)!;
  attempts.delete(user.email);
  if (passwordHash) users.save({ ...user, passwordHash });
}
