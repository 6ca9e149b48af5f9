// The context of actions, for the worker and for tests. The generated actions.ts gives `app` its types.
import type { Context, Failure } from "./actions";
import type { Project } from "./attempts";
import type { Init } from "./common";
import type { Caller } from "./identity";
import type { Method } from "./layout";
import { sendPatch } from "./patches";

export type { JsonObject, JsonValue } from "./common";

export interface CallOptions {
  /** The call's idempotency key, of up to 255 bytes. */
  key?: string;
}

/** Rejects with a `Failure` if the call certainly failed, and with another error if its outcome is unknown. */
export type AppMethod<Request, Response> = (request: Init<Request>, options?: CallOptions) => Promise<Response>;

export interface ContextOf<App> extends Context {
  /**
   * `app` has the application's public methods, which it calls as the worker.
   * It is declared as a pattern, so that code may still make a context from only `key` and `signal`.
   */
  readonly [app: `app${string}`]: App;
}

export interface RouteContextOf<App> extends ContextOf<App> {
  readonly app: App;
  /** The client, as the gateway has verified it. */
  readonly caller: Caller;
}

/** The errors of `app`. They say nothing about what the action has done before. */
export const appErrors = new WeakSet<Error>();

/** A refusal of a keyed call, whose earlier request may have succeeded. It is no `Failure`, so that no action compensates. */
export class Unsettled extends Error {
  constructor(readonly refusal: Failure) {
    super(`${refusal.message}; an earlier request with this key may have succeeded`);
  }
}

export interface Target extends Method {
  path: string;
  position: number;
}

/** Returns the value of `app`. */
export function createApp({ layout, paths }: Project, call: (target: Target, request: unknown, options: CallOptions) => Promise<unknown>): object {
  const services = new Map<string, Record<string, unknown>>();
  layout.methods.forEach((method, position) => {
    const [service, name] = method.name.split(".") as [string, string];
    const path = paths[position];
    if (path === undefined) return;
    const client = (request: unknown, options: CallOptions = {}) =>
      call({ ...method, path, position }, sendPatch(layout, method, request), options).catch((error: unknown) => {
        if (error instanceof Error) appErrors.add(error);
        throw error;
      });
    services.set(service, { ...services.get(service), [name]: client });
  });
  return Object.fromEntries(services);
}
