// Installs the globals that environment.d.ts declares. The generated main.ts imports this file first.
import { structuredClone } from "./clone";
import { atob, btoa, TextDecoder, TextEncoder } from "./encoding";
import { format } from "./inspect";
import { native } from "./native";
import { commonShapes } from "./shapes";

/** The values of enum mrn_log_level. */
const enum Level {
  Debug,
  Info,
  Warning,
  Error,
}

function logger(level: Level): (...values: unknown[]) => void {
  return (...values) => native.log(level, format(values));
}

function timer(start: (callback: () => void, delayMs: number) => number) {
  return (callback: (...values: unknown[]) => void, delayMs?: number, ...values: unknown[]): number => {
    if (typeof callback !== "function") throw new TypeError("a timer's callback must be a function");
    // The engine can tell that a promise's own resolving function no longer has an effect.
    return start(values.length > 0 ? () => callback(...values) : callback, Number(delayMs) || 0);
  };
}

/** QuickJS has no locale data, and would ignore the arguments from `position` on. */
function refuseLocale(prototype: object, name: string, position = 0): void {
  const methods = prototype as Record<string, (this: unknown, first: unknown) => unknown>;
  const original = methods[name]!;
  function value(this: unknown, ...values: unknown[]): unknown {
    if (values[position] === undefined && values[position + 1] === undefined) return original.call(this, values[0]);
    throw new RangeError(`${name}: locales and options are not supported; omit them, or use a library in pure JavaScript`);
  }
  Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
}

for (const type of [Number, BigInt, Date, Array, Object.getPrototypeOf(Uint8Array)]) refuseLocale(type.prototype, "toLocaleString");
refuseLocale(Date.prototype, "toLocaleDateString");
refuseLocale(Date.prototype, "toLocaleTimeString");
refuseLocale(String.prototype, "localeCompare", 1);

Object.assign(native, { shapes: commonShapes() });

Math.random = native.random;

Object.assign(globalThis, {
  self: globalThis, // Without it, some libraries look for the global object with `new Function`.
  console: {
    debug: logger(Level.Debug),
    log: logger(Level.Info),
    info: logger(Level.Info),
    warn: logger(Level.Warning),
    error: logger(Level.Error),
    assert(condition: unknown, ...values: unknown[]): void {
      if (!condition) native.log(Level.Error, values.length > 0 ? `Assertion failed: ${format(values)}` : "Assertion failed");
    },
  },
  setTimeout: timer(native.setTimeout),
  setInterval: timer(native.setInterval),
  clearTimeout: native.clearTimer,
  clearInterval: native.clearTimer,
  queueMicrotask: (callback: () => void): void => void Promise.resolve().then(() => callback()),
  structuredClone,
  TextEncoder,
  TextDecoder,
  atob,
  btoa,
});
