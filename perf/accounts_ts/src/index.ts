// accounts.v1.Accounts: ../../accounts/accounts.c in TypeScript, for the profile `languages`.
import type { Account, BalanceRequest, Payment, Range, Totals, TransferRequest, TransferResponse } from "../gen";
import { accounts, accountsTable, Code, Failure, provider } from "../gen";

const OPENING_BALANCE = 1_000_000_000n;

function total({ first, count }: Range, account: (name: string) => Account): Totals {
  const totals = { accounts: 0n, balance: 0n, transfers: 0n, payments: 0n };
  for (let number = first; number < first + count; number++) {
    const { balance, transfers, payments } = account(`user-${String(number).padStart(7, "0")}@example.com`);
    totals.accounts++;
    totals.balance += balance;
    totals.transfers += transfers;
    totals.payments += payments;
  }
  return totals;
}

function find(name: string): Account {
  const account = accountsTable.get(name);
  if (!account) throw new Failure(Code.NotFound, "no such account");
  return account;
}

function withdraw(account: Account, amount: bigint): void {
  if (account.balance < amount) throw new Failure(Code.FailedPrecondition, "the balance does not cover the amount");
  account.balance -= amount;
}

export function create(range: Range): Totals {
  return total(range, (name) => accountsTable.insert({ name, balance: OPENING_BALANCE }));
}

export function audit(range: Range): Totals {
  return total(range, find);
}

export function transfer(request: TransferRequest): TransferResponse {
  const from = find(request.from);
  withdraw(from, request.amount);
  from.transfers++;
  accountsTable.save(from);
  const to = find(request.to);
  to.balance += request.amount;
  accountsTable.save(to);
  return { from: from.name, fromBalance: from.balance, toBalance: to.balance };
}

export function balance({ name }: BalanceRequest): Account {
  return find(name);
}

export async function pay(payment: Payment): Promise<Account> {
  const debited = find(payment.account);
  withdraw(debited, payment.amount);
  accountsTable.save(debited);
  accounts.refund.onFailure(payment);
  await provider.charge(payment);
  const payer = find(payment.account); // Other calls ran during the wait.
  payer.payments++;
  return accountsTable.save(payer);
}

export function refund({ account, amount }: Payment): Account {
  const payer = find(account);
  payer.balance += amount;
  return accountsTable.save(payer);
}
