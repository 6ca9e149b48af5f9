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

export async function relay(removal: Removal): Promise<Wallet> {
  for (const [i, step] of [...removal.path].entries()) {
    const rest = { ...removal, path: removal.path.slice(i + 1) };
    if (step === "r") wallets.get(0);
    if (step === "s") wallets.save(wallets.getOrDefault(0));
    if (step === "d") wallets.delete(0);
    if (step === "o") for (let id = 1; id <= removal.laterReads; id++) wallets.get(id);
    if (step === "w") await sleep(60_000);
    if (step === "f") await bank.find({ id: 0 });
    if (step === "k") return bank.relay.continueWith(rest);
    if (step === "c") return await bank.relay(rest);
    if (step === "p") return (await Promise.all([bank.relay(rest), sleep(30_000).then(() => wallets.get(0))]))[0];
    if (step === "t") return await bank.remove(rest);
    if (step === "b") bank.remove.begin(rest);
    if (step === "e") bank.remove.onEnd(rest);
    if (step === ".") return wallets.getOrDefault(0);
  }
  return remove(removal);
}

export function remove({ mustBeEmpty }: Removal): Wallet {
  if (!mustBeEmpty || wallets.get(0)?.cents === 0) wallets.delete(0);
  return wallets.getOrDefault(0);
}
