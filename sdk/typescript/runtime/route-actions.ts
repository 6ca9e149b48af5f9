// The context of route actions, for the worker and for tests. The generated actions.ts gives `app` its types.
import type { Context } from "./actions";
import type { Project } from "./attempts";
import type { Init } from "./common";
import type { Caller } from "./identity";
import type { Method } from "./layout";

export type { JsonObject, JsonValue } from "./common";

export interface CallOptions {
  /** The call's idempotency key, of up to 64 bytes. */
  key?: string;
}

/** Rejects with a `Failure` if the call certainly failed, and with another error if its outcome is unknown. */
export type AppMethod<Request, Response> = (request: Init<Request>, options?: CallOptions) => Promise<Response>;

export interface RouteContextOf<App> extends Context {
  /** The client, as the gateway has verified it. */
  readonly caller: Caller;
  /** A hash of the caller, the action and the request's Idempotency-Key. Without that header, it is random. */
  readonly key: string;
  /** The application's public methods. Their caller is the worker, not the client. */
  readonly app: App;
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
    const client = (request: unknown, options: CallOptions = {}) => call({ ...method, path, position }, request, options);
    services.set(service, { ...services.get(service), [name]: client });
  });
  return Object.fromEntries(services);
}
