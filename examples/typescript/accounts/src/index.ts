// The methods of accounts.v1.Accounts. They never see a password.
import { attempts, caller, Code, Failure, type Init, type Profile, type SessionChange, type User, type UserKey, users } from "../gen";

const ATTEMPTS_MAX = 10;
const LOCKOUT_MS = 15 * 60_000;
const SESSIONS_MAX = 20;

function userOfSession(userId: string, sessionId = ""): User {
  const user = users.get(userId);
  if (!user?.sessionIds.includes(sessionId)) throw new Failure(Code.Unauthenticated, "this session has ended; log in again");
  return user;
}

/** The gateway accepts a token until it expires, so every method for users must start with this. */
function currentUser(): User {
  return userOfSession(caller().id, caller().claim("jti"));
}

export function getProfile(): Profile {
  return { email: currentUser().email };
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

/** The password may have changed while the worker checked it. */
function acceptPassword(user: User, checkedHash: string): void {
  if (user.passwordHash !== checkedHash) throw new Failure(Code.Unauthenticated, "wrong email or password");
  attempts.delete(user.email);
}

export function finishLogin({ userId, sessionId, checkedHash }: SessionChange): void {
  const user = users.get(userId)!;
  acceptPassword(user, checkedHash);
  users.save({ ...user, sessionIds: [...user.sessionIds, sessionId].slice(-SESSIONS_MAX) });
}

export function setPassword({ userId, sessionId, checkedHash, newHash }: SessionChange): void {
  const user = userOfSession(userId, sessionId);
  acceptPassword(user, checkedHash);
  users.save({ ...user, passwordHash: newHash, sessionIds: [sessionId] });
}

export function endSession({ userId, sessionId }: SessionChange): void {
  const user = users.get(userId);
  if (user) users.save({ ...user, sessionIds: user.sessionIds.filter((id) => id !== sessionId) });
}
