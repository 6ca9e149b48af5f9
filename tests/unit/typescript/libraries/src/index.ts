import { Decimal } from "decimal.js";
import { z } from "zod";
import { type Caller, caller as currentCaller, type Init, type Invoice, type JsonObject, sleep } from "../gen";

const Order = z.object({
  email: z.email(),
  id: z.uuid().optional(),
  lines: z.array(z.object({ price: z.string(), count: z.int().positive().default(1) })).min(1),
  payment: z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("cash") }),
    z.object({ kind: z.literal("card"), last4: z.string().length(4) }),
  ]),
});

export function check(request: JsonObject): Init<Invoice> {
  const { error } = Order.safeParse(request);
  return { problems: error?.issues.map((issue) => `${issue.path.join(".")}: ${issue.message}`) };
}

export async function bill(request: JsonObject): Promise<Init<Invoice>> {
  const order = await Order.parseAsync(request);
  let total = new Decimal(0);
  for (const line of order.lines) {
    total = total.plus(new Decimal(line.price).times(line.count));
    await sleep(1000);
  }
  return { total: total.times("1.19").div(3).toFixed(10, Decimal.ROUND_HALF_EVEN) };
}

export function caller({ name }: Caller): Caller {
  return { name: name + currentCaller().id };
}
