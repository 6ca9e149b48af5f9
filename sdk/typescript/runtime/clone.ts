// structuredClone. Unlike the standard one, it keeps a row's change number and a Timestamp's nanoseconds.
import { extraNsOf, withExtraNs } from "./dates";
import { native } from "./native";
import { defineOmitted, origin } from "./patches";

type Properties = Record<PropertyKey, unknown>;
type ViewConstructor = new (buffer: ArrayBufferLike, byteOffset: number, length: number) => object;

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

function refuse(what: string): never {
  throw Object.assign(new Error(`structuredClone: ${what} cannot be cloned`), { name: "DataCloneError" });
}

function cloneError(error: Error, copies: Map<object, unknown>): Error {
  const copy = new (ERRORS.find((type) => type.name === error.name) ?? Error)(error.message);
  if (error.stack !== undefined) copy.stack = error.stack;
  copies.set(error, copy);
  if ("cause" in error) Object.defineProperty(copy, "cause", { value: clone(error.cause, copies), writable: true, configurable: true });
  return copy;
}

/** Returns undefined for an object that holds other values. */
function cloneLeaf(value: object, copies: Map<object, unknown>): object | undefined {
  if (value instanceof Date) return withExtraNs(native, new Date(value.getTime()), extraNsOf(native, value));
  if (value instanceof RegExp) return new RegExp(value.source, value.flags);
  if (value instanceof ArrayBuffer) return value.slice(0);
  if (value instanceof Error) return cloneError(value, copies);
  if (value instanceof Number || value instanceof String || value instanceof Boolean) return Object(value.valueOf());
  if (value instanceof Promise || value instanceof WeakMap || value instanceof WeakSet) refuse(`a ${value.constructor.name}`);
  if (!ArrayBuffer.isView(value)) return undefined;
  const length = value instanceof DataView ? value.byteLength : (value as Uint8Array).length;
  return new (value.constructor as ViewConstructor)(clone(value.buffer, copies) as ArrayBuffer, value.byteOffset, length);
}

function cloneProperties(from: Properties, to: Properties, copies: Map<object, unknown>): void {
  for (const key of Object.keys(from)) {
    const value = clone(from[key], copies);
    if (key === "__proto__") Object.defineProperty(to, key, { value, writable: true, enumerable: true, configurable: true });
    else to[key] = value;
  }
  if (origin in from) {
    to[origin] = from[origin];
    for (const key of Object.getOwnPropertyNames(from)) if (!Object.hasOwn(to, key)) defineOmitted(to, key, clone(from[key], copies));
  }
  if (native.change in from) to[native.change] = from[native.change];
}

function clone(value: unknown, copies: Map<object, unknown>): unknown {
  if (typeof value === "function" || typeof value === "symbol") refuse(`a ${typeof value}`);
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  if (value instanceof Map) {
    const copy = new Map();
    copies.set(value, copy);
    for (const [key, item] of value) copy.set(clone(key, copies), clone(item, copies));
    return copy;
  }
  if (value instanceof Set) {
    const copy = new Set();
    copies.set(value, copy);
    for (const item of value) copy.add(clone(item, copies));
    return copy;
  }
  const isArray = Array.isArray(value);
  const leaf = isArray || Object.getPrototypeOf(value) === Object.prototype ? undefined : cloneLeaf(value, copies);
  const copy = leaf ?? (isArray ? [] : {});
  copies.set(value, copy);
  if (leaf === undefined) cloneProperties(value as Properties, copy as Properties, copies);
  if (isArray) (copy as unknown[]).length = value.length;
  return copy;
}

export function structuredClone<Value>(value: Value, options?: { transfer?: readonly unknown[] }): Value {
  if (options?.transfer?.length) throw new TypeError("structuredClone: the option transfer is not supported");
  return clone(value, new Map()) as Value;
}
