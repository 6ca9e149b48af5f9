import { bank, type Closing, type Removal, sleep, type Wallet, wallets } from "../gen";

export function find({ id }: Wallet): Wallet {
  return wallets.getOrDefault(id);
}

export async function reward(request: Wallet): Promise<Wallet> {
  const copies = wallets.byKey({}).toArray();
  await sleep(60_000);
  for (const copy of copies) wallets.save({ ...copy, cents: copy.cents + 1 });
  await sleep(60_000);
  return request;
}

export async function close({ earlierReads, savesCopy, catchesBadSave }: Closing): Promise<Wallet> {
  for (let i = 0; i < earlierReads; i++) wallets.get(0);
  const copy = wallets.getOrDefault(0);
  await sleep(60_000);
  if (savesCopy) wallets.save(copy);
  try {
    if (catchesBadSave) wallets.save({ ...copy, cents: undefined });
  } catch (error) {
    console.log(error);
  }
  wallets.delete(0);
  return copy;
}

export async function expire(removal: Removal): Promise<Wallet> {
  if (wallets.get(0)) await sleep(60_000);
  return removal.usesCheckpoint ? bank.remove.continueWith(removal) : await bank.remove(removal);
}

export async function remove({ mustBeEmpty }: Removal): Promise<Wallet> {
  if (!mustBeEmpty || wallets.get(0)?.cents === 0) wallets.delete(0);
  return wallets.getOrDefault(0);
}
