// Installs the globals that environment.d.ts declares. The generated main.ts imports this file first.
import { structuredClone } from "./clone";
import { keepDigitsInJson } from "./dates";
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

// QuickJS has no locale data. A bundle that mentions one of these methods gets a correct one from a web-*.ts file.
for (const { prototype } of [Number, BigInt, Date, String, Array, Object.getPrototypeOf(Uint8Array)]) {
  for (const name of Object.getOwnPropertyNames(prototype).filter((name) => /^(toL|l)ocale/.test(name))) {
    prototype[name] = () => {
      throw new TypeError(`${name} is available only if the application's code has that name`);
    };
  }
}

keepDigitsInJson(native);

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
