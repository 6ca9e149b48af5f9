import type { Count, Order, Purchase, Text, Totals } from "../gen";
import { actions, ballasts, cancel, config, id, orders, payments, sleep, totals, withTimeout, year } from "../gen";

const DAY_MS = 86_400_000;

function add(field: Exclude<keyof Totals & string, "id" | "now">, count: number): number {
  const row = totals.getOrDefault(0);
  return totals.save({ ...row, [field]: row[field] + count })[field];
}

export async function buy(purchase: Purchase): Promise<Order> {
  const { customer, item } = purchase;
  orders.insert({ id: id(), customer, item, token: crypto.randomUUID(), fee: config().fee });
  year.release.onEnd({});
  const reminder = year.trial.later(1000 * DAY_MS, {});
  await sleep(0);
  cancel(reminder);
  void payments.pay({ text: item });
  return year.finish.continueWith(purchase);
}

export async function finish(purchase: Purchase): Promise<Order> {
  const [receipt] = await Promise.all(payments.pay.inherited());
  const { text } = await withTimeout(actions.sign(receipt), 1000 * DAY_MS);
  add("paid", 1);
  year.ship.begin(purchase);
  return orders.save({ ...orders.getOrDefault(id()), receipt: text, until: new Date(Date.now() + purchase.days * DAY_MS) });
}

export function release(): Count {
  return { count: add("released", 1) };
}

export function ship(): Count {
  return { count: add("shipped", 1) };
}

export async function reserve(): Promise<Count> {
  await sleep(1000 * DAY_MS);
  return { count: 0 };
}

export async function bill(): Promise<Count> {
  await sleep(DAY_MS);
  add("bills", 1);
  return year.bill.continueWith({});
}

export async function audit(): Promise<Count> {
  await sleep(0);
  if (config().broken) throw new Error("a bug");
  return { count: add("audits", 1) };
}

export function close(): Count {
  return { count: add("closings", 1) };
}

export async function trial({ count }: Count): Promise<Count> {
  await sleep(count * DAY_MS);
  return { count: add("trials", 1) };
}

export function visit({ count }: Count): Text {
  return { text: String(add("visits", 1)).padEnd(100, ".").repeat(count / 100) };
}

export function load({ count }: Count): Count {
  const text = "x".repeat(100).repeat(300);
  for (let i = 0; i < count; i++) ballasts.insert({ id: add("ballast", 1), text });
  return { count: add("ballast", 0) };
}

export function unload({ count }: Count): Count {
  for (let i = 0; i < count && add("ballast", 0) > 0; i++) ballasts.delete(add("ballast", -1) + 1);
  return { count: add("ballast", 0) };
}

export function report(): Totals {
  return { ...totals.getOrDefault(0), now: new Date() };
}
