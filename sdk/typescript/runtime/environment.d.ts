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

// These interfaces merge with those of Node.js, which actions use.

declare var crypto: Crypto;
interface Crypto {
  /** Clients cannot predict the value. Not for read-only methods or the top level. */
  randomUUID(): `${string}-${string}-${string}-${string}-${string}`;
  /** Clients cannot predict the values. Not for read-only methods or the top level. */
  getRandomValues<View extends ArrayBufferView>(view: View): View;
  /** Only durable methods can await its results. */
  readonly subtle: SubtleCrypto;
}

interface SubtleCrypto {
  digest(algorithm: string | { name: string }, data: ArrayBuffer | ArrayBufferView): Promise<ArrayBuffer>;
  importKey(
    format: "raw",
    key: ArrayBuffer | ArrayBufferView,
    algorithm: { name: "HMAC"; hash: string | { name: string } },
    extractable: boolean,
    usages: readonly ("sign" | "verify")[],
  ): Promise<CryptoKey>;
  sign(algorithm: "HMAC" | { name: "HMAC" }, key: CryptoKey, data: ArrayBuffer | ArrayBufferView): Promise<ArrayBuffer>;
  verify(
    algorithm: "HMAC" | { name: "HMAC" },
    key: CryptoKey,
    signature: ArrayBuffer | ArrayBufferView,
    data: ArrayBuffer | ArrayBufferView,
  ): Promise<boolean>;
}

interface CryptoKey {
  readonly extractable: boolean;
}

declare var URL: {
  new (url: string | URL, base?: string | URL): URL;
  canParse(url: string | URL, base?: string | URL): boolean;
  parse(url: string | URL, base?: string | URL): URL | null;
};
interface URL {
  href: string;
  readonly origin: string;
  protocol: string;
  username: string;
  password: string;
  host: string;
  hostname: string;
  port: string;
  pathname: string;
  search: string;
  readonly searchParams: URLSearchParams;
  hash: string;
  toJSON(): string;
}

declare var URLSearchParams: new (init?: string | Record<string, string> | Iterable<readonly [string, string]>) => URLSearchParams;
interface URLSearchParams {
  readonly size: number;
  append(name: string, value: string): void;
  delete(name: string, value?: string): void;
  get(name: string): string | null;
  getAll(name: string): string[];
  has(name: string, value?: string): boolean;
  set(name: string, value: string): void;
  sort(): void;
  forEach(callback: (value: string, name: string) => void): void;
  keys(): IterableIterator<string>;
  values(): IterableIterator<string>;
  entries(): IterableIterator<[string, string]>;
  [Symbol.iterator](): IterableIterator<[string, string]>;
}
