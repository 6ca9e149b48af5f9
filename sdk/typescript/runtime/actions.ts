// The SDK for actions. The generated actions.ts exports it too, unless the schema uses the same name.
import { type Code, Failure as BaseFailure, type FailureOptions as BaseOptions } from "./common";

export { Code } from "./common";
export type { Init, JsonObject, JsonValue } from "./common";
export { type CookieOptions, formatCookie } from "./cookie";
export type { Caller } from "./identity";

/** The second parameter of an action. The generated actions.ts adds `app`. */
export interface Context {
  /** Identifies the call, and is the same in all its attempts. Give it to the provider as the idempotency key. */
  readonly key: string;
  /** Aborts when the gateway stops waiting for this attempt. */
  readonly signal: AbortSignal;
  /** The W3C headers of the call's trace. `fetch` sends them by itself; give them to any other client. */
  readonly traceparent?: string;
  readonly tracestate?: string;
}

export interface FailureOptions extends BaseOptions {
  /** No attempt with this key has done the work, and none will. Without this, a call in doubt is retried. */
  final?: boolean;
}

/** Asserts that this attempt has done nothing, so the calling method may compensate. Any other exception leaves the outcome unknown. */
export class Failure extends BaseFailure {
  readonly final: boolean;

  constructor(code: Code, message: string, options?: FailureOptions) {
    super(code, message, options);
    this.final = options?.final === true;
  }
}
