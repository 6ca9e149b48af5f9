import { Code, Failure, labels, type Order, payments, sleep, till } from "../gen";

export async function checkout(order: Order) {
  till.release.onFailure(order);
  payments.refund.onFailure(order);
  await payments.pay(order);
  await till.pack(order);
  if (order.fails) throw new Failure(Code.Aborted, "a private reason");
  till.notify.begin(order);
  till.notify.later(1, { name: `later ${order.name}` });
  return order;
}

export async function pack(order: Order) {
  return await labels.print(order);
}

export async function notify(order: Order) {
  void payments.mail(order);
  return order;
}

export async function renew(order: Order): Promise<Order> {
  await payments.pay(order);
  return order.count < 20 ? till.renew.continueWith({ ...order, count: order.count + 1 }) : order;
}

export async function spin(order: Order) {
  for (let step = 0; step < order.count; step++) await sleep(0);
  return await payments.pay(order);
}

export const release = (order: Order) => order;
export const look = (order: Order) => order;

export function hook(order: Order) {
  till.notify.begin(order);
  return order;
}
