// Runs one attempt of an action, for the worker and for tests.
import type { Buffer } from "node:buffer";
import { type Context, Failure as ActionFailure } from "./actions";
import { Code, Failure } from "./common";
import { appErrors, Unsettled } from "./context";
import type { Layout, Method } from "./layout";
import { receivePatch } from "./patches";
import { encodeMessage } from "./protobuf";
import { convertResult } from "./results";

/** From the least to the most safe to repeat. */
export const IDEMPOTENCY_LEVELS = ["NONE", "IDEMPOTENT", "NO_SIDE_EFFECTS"] as const;

export type Handler<Request, Response, Given> = (request: Request, context: Given) => Response | PromiseLike<Response>;

export interface Action {
  /** As in "shop.v1.Actions/Charge". */
  name: string;
  method: Method;
  idempotency: (typeof IDEMPOTENCY_LEVELS)[number];
  run: Handler<never, unknown, never>;
}

/** The default export of the generated worker.ts. */
export interface Project {
  /** The option (maroon.version). */
  version: number;
  layout: Layout;
  actions: Action[];
  /** For each of `layout.methods`: as in "shop.v1.Shop/Buy", or undefined if it is internal. */
  paths: (string | undefined)[];
}

/** The values of `outcome` are those of the response header Maroon-Outcome. */
export type Result =
  | { outcome: "done"; response: Buffer }
  | { outcome: "failed" | "failed-final"; error: Failure }
  | { outcome: "unknown" | "unusable"; error: unknown };

export async function attempt(layout: Layout, { method, run }: Action, request: unknown, context: Context): Promise<Result> {
  let value;
  try {
    value = await run(receivePatch(layout, method, request) as never, context as never);
  } catch (error) {
    // A route action's client learns from Maroon-Outcome that the error is not final.
    if (error instanceof Unsettled && method.allow !== undefined) return { outcome: "failed", error: error.refusal };
    if (!(error instanceof Failure && typeof error.code === "number" && error.code in Code)) return { outcome: "unknown", error };
    // A durable call would compensate, whereas a route action only passes the failure on to its client.
    if (appErrors.has(error) && method.allow === undefined) return { outcome: "unknown", error };
    return { outcome: error instanceof ActionFailure && error.final ? "failed-final" : "failed", error };
  }
  try {
    const { form, fields } = layout.messages[method.response]!;
    const result = form === "plain" && fields.length === 0 ? {} : convertResult(layout, method.response, value);
    return { outcome: "done", response: encodeMessage(layout, method.response, result) };
  } catch (error) {
    return { outcome: "unusable", error };
  }
}
