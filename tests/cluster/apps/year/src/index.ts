import type { Count, Order, Purchase, Text, Totals } from "../gen";
import { ballasts, id, orders, payments, sleep, totals } from "../gen";

const DAY_MS = 86_400_000;

function add(field: "paid" | "trials" | "visits" | "ballast", count: number): number {
  const row = totals.getOrDefault(0);
  return totals.save({ ...row, [field]: row[field] + count })[field];
}

export async function buy({ customer, item, days }: Purchase): Promise<Order> {
  const order = orders.insert({ id: id(), customer, item });
  const { text } = await payments.pay({ text: item });
  add("paid", 1);
  return orders.save({ ...order, receipt: text, until: new Date(Date.now() + days * DAY_MS) });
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
