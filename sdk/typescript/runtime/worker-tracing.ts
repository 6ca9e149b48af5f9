// Passes an action's trace on to the requests that it makes with `fetch`.
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe } from "node:diagnostics_channel";
import type { IncomingHttpHeaders } from "node:http";
import type { Context } from "./actions";

type Trace = Pick<Context, "traceparent" | "tracestate">;

/** Of undici, which implements `fetch`. The headers are one text in older versions, and later names and values in turn. */
interface OutgoingRequest {
  headers: string | unknown[];
  addHeader(name: string, value: string): void;
}

const current = new AsyncLocalStorage<Trace>();

function hasTraceparent({ headers }: OutgoingRequest): boolean {
  if (typeof headers === "string") return /^traceparent:/im.test(headers);
  return headers.some((name, index) => index % 2 === 0 && String(name).toLowerCase() === "traceparent");
}

/** Unlike a wrapper of `fetch`, this also reaches libraries that keep their own reference to it. */
export function traceFetches(): void {
  subscribe("undici:request:create", (message) => {
    const { request } = message as { request: OutgoingRequest };
    const { traceparent, tracestate } = current.getStore() ?? {};
    if (traceparent === undefined || hasTraceparent(request)) return;
    request.addHeader("traceparent", traceparent);
    if (tracestate !== undefined) request.addHeader("tracestate", tracestate);
  });
}

export function traceOf({ traceparent, tracestate }: IncomingHttpHeaders): Trace {
  return { ...(traceparent && { traceparent: String(traceparent) }), ...(tracestate && { tracestate: String(tracestate) }) };
}

export function inTrace<Result>(trace: Trace, run: () => Result): Result {
  return current.run(trace, run);
}
