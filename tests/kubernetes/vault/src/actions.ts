import type { Account, Receipt, RouteContext } from "../gen/actions";

const pod = process.env.HOSTNAME ?? "";

export function print({ amount }: Receipt): Receipt {
  return { pod, amount };
}

export async function statement({ name }: Account, { app }: RouteContext): Promise<Receipt> {
  return { pod, amount: (await app.teller.balance({ account: name })).balance };
}
