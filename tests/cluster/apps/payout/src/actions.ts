/* eslint-disable @typescript-eslint/no-require-imports -- actions may use require */
import { Code, type Context, Failure, type Order, type Values } from "../gen/actions";
import { describe } from "./describe";

async function post(path: string, body: object): Promise<string> {
  return (await fetch(`${process.env.PROVIDER_URL}${path}`, { method: "POST", body: JSON.stringify(body) })).text();
}

async function pay(order: Order, key: string | undefined, signal: AbortSignal) {
  signal.addEventListener("abort", () => void post("/aborted", order));
  const step = await post("/pay", { ...order, key });
  if (step === "fail" || step === "final") throw new Failure(Code.FailedPrecondition, "declined", { final: step === "final" });
  if (step === "invalid") return { text: true as unknown as string };
  if (step === "long") return { text: "x".repeat(33) };
  if (step === "stray") void Promise.reject(new Error("nobody awaits this"));
  else if (step === "uncaught") await throwLater();
  else if (step === "late") void throwLater();
  else if (step === "stuck") await new Promise((resolve) => require("node:fs").createReadStream(`${__dirname}/missing`).on("end", resolve));
  else if (step !== "ok") throw new Error(`${step} with ${process.env.PROVIDER_TOKEN}\nworker: forged \x1b[2J`);
  return { text: "paid" };
}

function throwLater() {
  setTimeout(() => JSON.parse("{"));
  return new Promise((resolve) => setTimeout(resolve, 100));
}

export const once = (order: Order, { signal }: Context) => pay(order, undefined, signal);
export const keyed = (order: Order, { key, signal }: Context) => pay(order, key, signal);
export { once as hastyOnce, keyed as hastyKeyed, keyed as hastyRead, keyed as read };
export const nothing = () => "ignored";
export const reflect = (values: Values) => ({ values, seenByAction: describe(values) });
