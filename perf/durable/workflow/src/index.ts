// workflow.v1.Workflow: three external calls in sequence, and a timer. ../../shared.mjs does the same for Restate and DBOS.
import { type Order, provider, sleep, type Summary } from "../gen";

const TIMER_MS = 1;

export async function run(order: Order): Promise<Summary> {
  const reserved = await provider.reserve(order);
  const charged = await provider.charge(order);
  await sleep(TIMER_MS);
  const shipped = await provider.ship(order);
  return { name: order.name, total: Number(reserved.balance + charged.balance + shipped.balance) };
}
