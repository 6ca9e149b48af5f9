// What applications and their tests share. This file must not use the engine or Node.js.

/** The result codes of the Connect protocol. */
export enum Code {
  Canceled = 1,
  Unknown = 2,
  InvalidArgument = 3,
  DeadlineExceeded = 4,
  NotFound = 5,
  AlreadyExists = 6,
  PermissionDenied = 7,
  ResourceExhausted = 8,
  FailedPrecondition = 9,
  Aborted = 10,
  OutOfRange = 11,
  Unimplemented = 12,
  Internal = 13,
  Unavailable = 14,
  DataLoss = 15,
  Unauthenticated = 16,
}

/** In an application, the engine learns of each new `Failure` through this. */
export const hooks: { onFailure?: (failure: Failure) => void } = {};

export interface FailureOptions extends ErrorOptions {
  /** The HTTP status on REST routes, from 400 to 599. */
  status?: number | undefined;
  /** The JSON body on REST routes, of up to 56 KiB. The node logs a longer one as an error, and leaves it out. */
  body?: unknown;
}

/**
 * An error whose code and message reach the caller. A failed external call or child call throws one.
 * Any other exception is a bug: it pauses a durable call, and fails any other call as `Code.Internal`.
 */
export class Failure extends Error {
  declare readonly code: Code;
  declare readonly status?: number;
  declare readonly body?: unknown;

  constructor(code: Code, message: string, options?: FailureOptions) {
    super(message, options);
    this.code = code;
    if (options?.status !== undefined) {
      if (!Number.isInteger(options.status) || options.status < 400 || options.status > 599) {
        throw new RangeError(`the status of a Failure must be 400 to 599, and is ${options.status}`);
      }
      this.status = options.status;
    }
    if (options?.body !== undefined) this.body = JSON.parse(JSON.stringify(options.body)); // throws here if it is not JSON
    hooks.onFailure?.(this);
  }
}
Failure.prototype.name = "Failure";

/** The options of a `Failure` from a status, which may be 0, and the text of a body, which may be empty. */
export function httpOptions(status: number, body: string): FailureOptions {
  return { ...(status ? { status } : {}), ...(body ? { body: JSON.parse(body) as unknown } : {}) };
}

/** A `google.protobuf.Value`. */
export type JsonValue = null | boolean | number | string | JsonValue[] | JsonObject;

/** A `google.protobuf.Struct`. */
export type JsonObject = { [key: string]: JsonValue };

/** A message in which any field may be left out, at any depth. Such a field has its default value. */
export type Init<T> = T extends void | null | boolean | number | bigint | string | Date | Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? readonly Init<Element>[]
    : T extends Map<infer Key, infer Value>
      ? ReadonlyMap<Key, Init<Value>>
      : { readonly [Field in keyof T]?: Init<T[Field]> | undefined };

/** The parameters of a call. A request without fields may be omitted. */
export type Arguments<Request> = [Request] extends [object]
  ? [keyof Request] extends [never]
    ? [request?: Request]
    : [request: Init<Request>]
  : [request: Init<Request>];
