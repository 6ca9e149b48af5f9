// The engine's functions. Tables, indexes and methods are named by their positions in the layout.
import type { Layout } from "./layout";

const ENGINE_VERSION = 7;

/** The position of a scan. */
export type Cursor = { readonly cursor: unique symbol };

interface Native {
  readonly version: number;
  /** The property that holds a row's change number. */
  readonly change: symbol;
  /** The properties of a Date that keep the nanoseconds of a Timestamp. */
  readonly readMs: symbol;
  readonly extraNs: symbol;
  /** The property of an error that replaces `Code.Internal`. */
  readonly code: symbol;
  /** The source's names of identifiers that the bundler has renamed. The builder sets it after the top level. */
  readonly originalNames?: Record<string, string>;
  /** The names of fields that this call's PATCH request has set to null. `save` lets `undefined` reset them. */
  readonly cleared: Record<string, true>;

  define(layout: Layout): void;
  serve(
    methods: readonly unknown[],
    newFailure: (code: number, message: string) => Error,
    describe: (error: unknown, method: Function, unhandled: boolean) => [code: number, message: string, isBug: boolean],
  ): void;

  id(): bigint;
  /** Returns the encoded caller (maroon/module.h), with its zeros. */
  caller(): string;
  noteFailure(failure: Error): void;
  random(): number;
  fillRandom(bytes: Uint8Array): void;
  randomUUID(): string;
  log(level: number, text: string): void;
  encodeText(text: string): Uint8Array;
  decodeText(bytes: Uint8Array, fatal: boolean): string;
  /** These two return undefined for invalid input. */
  encodeBase64(binary: string): string | undefined;
  decodeBase64(text: string): string | undefined;
  /** Returns the SHA digest of both arrays together. */
  digest(bits: number, first: Uint8Array, second: Uint8Array): Uint8Array;
  /** Compares letters, with 2 levels also accents, and with 3 also case. */
  collate(table: string, a: unknown, b: unknown, levels: number, numeric: boolean): number;
  /** Only for the top level. A URL is the array of its parts, and a query one of names and values in turn. */
  openUrls(): {
    parse(input: string, base: string | undefined): string[] | undefined;
    update(href: string, part: number, value: string): string[];
    parseQuery(text: string): string[];
    formatQuery(query: string[], length: number): string;
  };

  /** Returns an object with get, getOrDefault, save, insert, delete and count. */
  table(table: number): object;
  addChanged(object: object, table: number): void;
  scan(
    table: number,
    index: number,
    where: object | undefined,
    reverse: boolean,
    start: object | undefined,
    startExcluded: boolean,
    end: object | undefined,
    endExcluded: boolean,
    offset: number,
    limit: number,
    prefix: string | Uint8Array | undefined,
  ): Cursor;
  /** Moves the cursor to the page of a token, and returns whether that is valid. `signature` is the index's. */
  startPage(cursor: Cursor, signature: number, token: string): boolean;
  /** Returns the token for the remaining rows, or "" if there are none. */
  pageToken(cursor: Cursor, signature: number): string;
  copy(cursor: Cursor): Cursor;
  next(cursor: Cursor): object | undefined;
  /** These two return the remaining rows or their number, and leave the cursor at its end. */
  rest(cursor: Cursor): object[];
  count(cursor: Cursor): number;

  sleep(delayMs: number): Promise<void>;
  sleepUntil(timeMs: number): Promise<void>;
  setTimeout(callback: () => void, delayMs: number): number;
  setInterval(callback: () => void, delayMs: number): number;
  clearTimer(id: number | undefined): void;
  withTimeout<Result>(wait: Promise<Result>, timeoutMs: number): Promise<Result>;
  withName<Result>(call: Promise<Result>, name: string): Promise<Result>;
  takeOverWrite(call: Promise<unknown>, attempts: number, timeoutMs: number): boolean | Promise<boolean>;
  settleDone(call: Promise<unknown>, response: unknown): void;
  settleNotDone(call: Promise<unknown>): void;
  stop(error: unknown): never;
  rowToCheck(table: number, row: object): object | undefined;
  violate(table: number, error: unknown): never;
  cancel(id: bigint): boolean;
  ownMethod(method: number): unknown;
  externalMethod(method: number): unknown;
}

export const native = (globalThis as unknown as { __maroon: Native }).__maroon;

if (native === undefined) {
  throw new Error('"gen" works only inside an application; in a test, import "gen/testing" or "gen/types"');
}
if (native.version !== ENGINE_VERSION) {
  throw new Error(
    `the TypeScript engine has version ${native.version}, and the generated code needs ${ENGINE_VERSION}; ` +
      "run `make typescript`, or install the same release of maroon-typescript as of maroon-dev",
  );
}
