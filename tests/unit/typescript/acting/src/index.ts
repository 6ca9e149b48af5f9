import { plain, safe, type Script } from "../gen";

export const run = (script: Script) => ({ plain: plain.act, idempotent: safe.act, read: safe.read })[script.action as "read"](script);
