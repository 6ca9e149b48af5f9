/* eslint-disable @typescript-eslint/no-require-imports -- actions may use require */
import { Code, type Context, Failure, type JsonObject, type JsonValue, type Receipt, type Script } from "../gen/actions";

const attemptsByKey = new Map<string, number>();

function act({ steps }: Script, { app, key }: Context) {
  const attempts = (attemptsByKey.get(key) ?? 0) + 1;
  attemptsByKey.set(key, attempts);
  const step = steps[attempts - 1] ?? steps.at(-1);
  if (step?.startsWith("app")) return app.app.count({ action: step }, step.startsWith("app keyed") ? { key } : {});
  if (step === "throw") throw new Error("boom");
  if (step === "fail" || step === "final") throw new Failure(Code.NotFound, `attempt ${attempts}`, { final: step === "final" });
  return { attempts: step === "invalid" ? -1 : attempts };
}

export { act as plainAct, act as safeAct };

export const read = (script: Script, { key, signal }: Context) => act(script, { key, signal }); // A context needs no `app`.

export const charge = (reply: JsonValue) => reply as unknown as Receipt;

export function inspect() {
  const file = require("node:path").relative(`${__dirname}/..`, __filename);
  return { file, cut: "\u{1f914}".slice(0, 1), time: new Date(0), big: 1n, ratio: NaN } as unknown as JsonObject;
}
