import { type JsonValue, plain, safe, type Script } from "../gen";

export const run = (script: Script) => ({ plain: plain.act, idempotent: safe.act, read: safe.read })[script.action as "read"](script);
export const buy = (reply: JsonValue) => plain.charge(reply);
export const locate = (script: Script) => plain.inspect(script);
