import type { Context, Order, RouteContext } from "../gen/actions";

async function post(path: string, body: object, headers = {}) {
  await (await fetch(`${process.env.PROVIDER_URL}${path}`, { method: "POST", body: JSON.stringify(body), headers })).text();
}

export async function print(order: Order, { traceparent }: Context) {
  await post("/Label", { ...order, traceparent });
  await post("/Own", order, { Traceparent: "its own" });
  return order;
}

export async function login(order: Order, { app }: RouteContext) {
  await post("/Login", order);
  return app.till.notify(order);
}
