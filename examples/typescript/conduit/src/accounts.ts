// The methods that the worker calls. They see hashes, but never a password.
import { type Account, type AccountKey, accounts, attempts, Code, Failure, type Init, type LoginKey } from "../gen";
import { invalid } from "./errors";

const ATTEMPTS_MAX = 10;
const LOCKOUT_MS = 15 * 60_000;

function store(account: Account): Account {
  const isOther = (holder?: Account) => holder && holder.id !== account.id;
  if (!/^[^@\s]+@[^@\s]+$/.test(account.email)) throw invalid("email", "is invalid");
  if (!/^\w[\w.-]*$/.test(account.username)) throw invalid("username", "is invalid");
  if (isOther(accounts.byEmail.get(account.email))) throw invalid("email", "has already been taken");
  if (isOther(accounts.byUsername.get(account.username))) throw invalid("username", "has already been taken");
  return accounts.save(account);
}

export const createAccount = store;

export function getAccount({ id }: AccountKey): Account {
  const account = accounts.get(id);
  if (!account) throw new Failure(Code.Unauthenticated, "this user no longer exists");
  return account;
}

export function updateAccount(change: Account): Account {
  const account = getAccount(change);
  for (const field of ["email", "username", "passwordHash"] as const) account[field] = change[field] || account[field];
  for (const field of ["bio", "image"] as const) account[field] = (change[field] ?? account[field]) || undefined;
  return store(account);
}

export function beginLogin({ email }: LoginKey): Init<Account> {
  const attempt = attempts.getOrDefault(email);
  if (attempt.count >= ATTEMPTS_MAX) throw new Failure(Code.ResourceExhausted, "too many attempts; try again later");
  attempts.save({ ...attempt, count: attempt.count + 1, forgetAt: new Date(Date.now() + LOCKOUT_MS) });
  return accounts.byEmail.get(email) ?? {};
}

export function finishLogin({ email }: LoginKey): void {
  attempts.delete(email);
}
