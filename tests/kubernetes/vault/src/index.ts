import { type Account, accounts, Code, Failure, type Order, partner, type Payment, printer, type Receipt, teller } from "../gen";

export function balance({ account }: Payment): Account {
  return accounts.getOrDefault(account);
}

export function deposit({ account, amount }: Payment): Account {
  const row = accounts.getOrDefault(account);
  row.balance += amount;
  return accounts.save(row);
}

export async function send({ from, to, amount }: Order): Promise<Receipt> {
  const receipt = await printer.print({ amount });
  const payer = accounts.getOrDefault(from);
  if (payer.balance < amount) throw new Failure(Code.FailedPrecondition, "not enough money");
  payer.balance -= amount;
  accounts.save(payer);
  teller.deposit.onFailure({ account: from, amount });
  await partner.deposit({ account: to, amount });
  return receipt;
}
