// Tables and indexes. The methods by key are the engine's own functions, with no JavaScript in between.
import { Code, Failure, type Init } from "./common";
import { type Cursor, native } from "./native";

export interface Table<Row, KeyField extends keyof Row, Key extends unknown[]> {
  /** Returns a copy of the row with this key. */
  get(...key: Key): Row | undefined;
  /** Like `get`, but a missing row has the key and default values. `save` then creates it. */
  getOrDefault(...key: Key): Row;
  /**
   * Stores a row that was read, a `{ ...copy }` of one, or a new row. The call fails if the row has changed
   * since it was read. Returns the stored row.
   */
  save(row: Init<Row> & Pick<Row, KeyField>): Row;
  /** Stores a new row, and returns it. The call fails if its key exists. */
  insert(row: Init<Row> & Pick<Row, KeyField>): Row;
  /** Returns whether the row existed. */
  delete(...key: Key): boolean;
  count(): number;
  /** Waits for any write to the row since this copy. Returns false on a timeout. Only for durable methods. */
  changed(row: Row, timeoutMs?: number): Promise<boolean>;
  /** Waits until the row exists and passes a test. Returns undefined on a timeout. Only for durable methods. */
  until(...args: [...key: Key, test: (row: Row) => boolean, timeoutMs?: number]): Promise<Row | undefined>;
  /** Yields the row now, and again whenever it has changed; undefined if it is missing. Only for durable methods. */
  watch(...key: Key): AsyncIterableIterator<Row | undefined>;
}

/** A bound has the next fields of the index after those of `where`. A row is such an object. */
export interface ScanOptions<Position> {
  /** The lower bound, included. */
  from?: Position | undefined;
  /** The lower bound, excluded. */
  after?: Position | undefined;
  /** The upper bound, included. */
  to?: Position | undefined;
  /** The upper bound, excluded. */
  before?: Position | undefined;
  /** Only the rows whose next field after those of `where` starts with this. */
  startsWith?: string | Uint8Array | undefined;
  /** Start at the upper bound. */
  reverse?: boolean | undefined;
  /** The number of rows to pass over at the start, without reading them. */
  offset?: number | undefined;
  /** The greatest number of rows, after the offset. */
  limit?: number | undefined;
}

/** An iterator that reads one row at a time. Rows may be changed or deleted in between. */
export interface Scan<Row> extends IterableIterator<Row> {
  /** Returns the remaining rows. */
  toArray(): Row[];
  /**
   * Returns up to `size` rows, and the token of the next page, which is empty after the last row. The empty token is the
   * first page. A token that is not from such a scan, or a size below 1, throws a `Failure` with `Code.InvalidArgument`.
   */
  page(size: number, pageToken?: string): { rows: Row[]; nextPageToken: string };
  /** Returns the first of the remaining rows, and does not advance the scan. */
  first(): Row | undefined;
  /** Returns the number of remaining rows, and does not advance the scan. It reads them only after `map` or `filter`. */
  count(): number;
  /** Returns a scan of the results of a function, which runs as each row is read. */
  map<Result>(convert: (row: Row, index: number) => Result): Scan<Result>;
  /** Returns a scan of the rows that pass a test. The options `offset` and `limit` count the other rows too. */
  filter(test: (row: Row, index: number) => unknown): Scan<Row>;
}

export interface Index<Row, Field extends keyof Row> {
  /** Scans the rows whose first fields in the index equal those of `where`, in the order of the index. */
  (where?: Partial<Pick<Row, Field>>, options?: ScanOptions<Partial<Pick<Row, Field>>>): Scan<Row>;
}

export interface UniqueIndex<Row, Field extends keyof Row, Values extends unknown[]> extends Index<Row, Field> {
  /** Returns the only row with these values. No row matches `undefined`. */
  get(...values: Values): Row | undefined;
}

const SKIP = Symbol("skip");

abstract class BaseScan<Row> implements Scan<Row> {
  abstract next(): IteratorResult<Row, undefined>;

  /** Returns an independent scan of the remaining rows. */
  abstract copy(): BaseScan<Row>;

  /** Returns the scan that reads the table. */
  abstract origin(): RowScan;

  page(size: number, pageToken = ""): { rows: Row[]; nextPageToken: string } {
    if (typeof size !== "number" || typeof pageToken !== "string") throw new TypeError("page takes a number and a string");
    if (!(size >= 1)) throw new Failure(Code.InvalidArgument, "the page size must be at least 1");
    const { cursor, signature } = this.origin();
    if (!native.startPage(cursor, signature, pageToken)) {
      throw new Failure(Code.InvalidArgument, "the page token is invalid, or belongs to another list");
    }

    const rows: Row[] = [];
    while (rows.length + 1 <= size) {
      const step = this.next();
      if (step.done) break;
      rows.push(step.value);
    }
    return { rows, nextPageToken: native.pageToken(cursor, signature) };
  }

  first(): Row | undefined {
    return this.copy().next().value;
  }

  toArray(): Row[] {
    return [...this];
  }

  count(): number {
    let count = 0;
    for (const rest = this.copy(); !rest.next().done;) count++;
    return count;
  }

  map<Result>(convert: (row: Row, index: number) => Result): Scan<Result> {
    return new DerivedScan(this, convert, 0);
  }

  filter(test: (row: Row, index: number) => unknown): Scan<Row> {
    return new DerivedScan<Row, Row>(this, (row, index) => (test(row, index) ? row : SKIP), 0);
  }

  [Symbol.iterator](): this {
    return this;
  }
}

class DerivedScan<Row, Result> extends BaseScan<Result> {
  constructor(
    private readonly source: BaseScan<Row>,
    private readonly convert: (row: Row, index: number) => Result | typeof SKIP,
    private index: number,
  ) {
    super();
  }

  copy(): BaseScan<Result> {
    return new DerivedScan(this.source.copy(), this.convert, this.index);
  }

  origin(): RowScan {
    return this.source.origin();
  }

  next(): IteratorResult<Result, undefined> {
    for (;;) {
      const step = this.source.next();
      if (step.done) return step;
      const value = this.convert(step.value, this.index++);
      if (value !== SKIP) return { done: false, value };
    }
  }
}

class RowScan extends BaseScan<object> {
  constructor(
    readonly cursor: Cursor,
    readonly signature: number,
  ) {
    super();
  }

  copy(): RowScan {
    return new RowScan(native.copy(this.cursor), this.signature);
  }

  origin(): this {
    return this;
  }

  next(): IteratorResult<object, undefined> {
    const value = native.next(this.cursor);
    return value === undefined ? { done: true, value } : { done: false, value };
  }

  override first(): object | undefined {
    return native.next(native.copy(this.cursor));
  }

  override toArray(): object[] {
    return native.rest(this.cursor);
  }

  override count(): number {
    return native.count(native.copy(this.cursor));
  }
}

function refuseCount(option: string, value: unknown): never {
  throw new RangeError(`a scan's ${option} must be a number from 0 on, and is ${value}`);
}

function scan(table: number, index: number, signature: number, where: object | undefined, options: ScanOptions<object> = {}): RowScan {
  const { from, after, to, before, startsWith, reverse, offset = 0, limit = Infinity } = options;
  if ((from && after) || (to && before)) throw new TypeError("a scan takes either from or after, and either to or before");
  if (typeof offset !== "number" || !(offset >= 0)) refuseCount("offset", offset);
  if (typeof limit !== "number" || !(limit >= 0)) refuseCount("limit", limit);
  const cursor = reverse
    ? native.scan(table, index, where, true, to ?? before, !to, from ?? after, !from, offset, limit, startsWith)
    : native.scan(table, index, where, false, from ?? after, !from, to ?? before, !to, offset, limit, startsWith);
  return new RowScan(cursor, signature);
}

function createIndex(table: number, index: number, signature: number, uniqueFields: string[] | undefined): object {
  const open = (where?: object, options?: ScanOptions<object>) => scan(table, index, signature, where, options);
  if (uniqueFields === undefined) return open;
  open.get = (...values: unknown[]) => {
    const where: Record<string, unknown> = {};
    for (let i = 0; i < uniqueFields.length; i++) {
      if (values[i] === undefined) return undefined;
      where[uniqueFields[i]!] = values[i];
    }
    return native.next(native.scan(table, index, where, false, undefined, false, undefined, false, 0, 1, undefined));
  };
  return open;
}

type AnyTable = Table<Record<symbol, unknown>, never, unknown[]>;

/** A missing row has the change number 0. */
function exists(row: Record<symbol, unknown>): boolean {
  return row[native.change] !== 0;
}

/** `changed` with a function that the engine calls after each event. It returns the row to wait for, or an array with the result. */
type CheckedWait = (row: object, timeoutMs: number, check: (timedOut: boolean) => object) => Promise<unknown>;

/** The result is a single wait of the engine, so that `withTimeout` can limit it, and a lost race frees it. */
function until(table: AnyTable, key: unknown[], test: (row: object) => boolean, timeoutMs = Infinity): Promise<unknown> {
  try {
    const check = (timedOut: boolean) => {
      const row = table.getOrDefault(...key);
      return exists(row) && test(row) ? [row] : timedOut ? [] : row;
    };
    const first = check(false);
    if (Array.isArray(first)) return Promise.resolve(first[0]);
    return (table.changed as CheckedWait)(first, timeoutMs, check);
  } catch (error) {
    return Promise.reject(error);
  }
}

async function* watch(table: AnyTable, key: unknown[]) {
  for (;;) {
    const row = table.getOrDefault(...key);
    yield exists(row) ? row : undefined;
    await table.changed(row);
  }
}

/** `indexes` has the name and signature of each index and, if it is unique, its fields. */
export function createTable(
  position: number,
  keyCount: number,
  indexes: [name: string, signature: number, uniqueFields?: string[]][],
): unknown {
  const table = native.table(position) as AnyTable;
  native.addChanged(table, position);
  table.until = (...args) =>
    until(table, args.slice(0, keyCount), args[keyCount] as (row: object) => boolean, args[keyCount + 1] as number | undefined) as never;
  table.watch = (...key) => watch(table, key);
  const scans = indexes.map(([name, signature, fields], i) => [name, createIndex(position, i, signature, fields)] as const);
  return Object.assign(table, Object.fromEntries(scans));
}
