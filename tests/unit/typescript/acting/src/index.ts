import { Code, counters, Failure, type JsonValue, plain, safe, type Script } from "../gen";

export const run = (script: Script) => ({ plain: plain.act, idempotent: safe.act, read: safe.read })[script.action as "read"](script);
export const buy = (reply: JsonValue) => plain.charge(reply);
export const locate = (script: Script) => plain.inspect(script);

export function count({ action }: Script) {
  if (action === "app fails") throw new Failure(Code.NotFound, "no counter");
  const counter = counters.getOrDefault(0);
  return counters.save({ ...counter, attempts: counter.attempts + 1 });
}
