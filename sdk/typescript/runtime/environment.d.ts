// The globals that applications have beyond ECMAScript's.

/** Writes to the application's log, which `maroonctl app logs` prints. A line has at most 1 KiB. */
declare var console: {
  debug(...values: unknown[]): void;
  log(...values: unknown[]): void;
  info(...values: unknown[]): void;
  warn(...values: unknown[]): void;
  error(...values: unknown[]): void;
  assert(condition: unknown, ...values: unknown[]): void;
};

/** Only for durable methods. A timer ends with its call. */
declare function setTimeout<Values extends unknown[]>(callback: (...values: Values) => void, delayMs?: number, ...values: Values): number;
declare function setTimeout(callback: (value: void) => void, delayMs?: number): number;
/** Only for durable methods. A timer ends with its call. */
declare function setInterval<Values extends unknown[]>(callback: (...values: Values) => void, delayMs?: number, ...values: Values): number;
declare function clearTimeout(id: number | undefined): void;
declare function clearInterval(id: number | undefined): void;
declare function queueMicrotask(callback: () => void): void;

/** Makes a deep copy. The copy of a row can be saved in its place. */
declare function structuredClone<Value>(value: Value): Value;

declare var TextEncoder: typeof import("./encoding").TextEncoder;
type TextEncoder = import("./encoding").TextEncoder;
declare var TextDecoder: typeof import("./encoding").TextDecoder;
type TextDecoder = import("./encoding").TextDecoder;
declare function atob(base64: string): string;
declare function btoa(binary: string): string;
