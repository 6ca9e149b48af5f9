// Installs `URL` and `URLSearchParams`. engine/url.c parses and serializes them.
import { native } from "./native";

const ada = native.openUrls();

/** In the order of engine/url.c. The origin follows them. */
const PARTS = ["href", "protocol", "username", "password", "host", "hostname", "port", "pathname", "search", "hash"];
const [HREF, SEARCH, ORIGIN] = [0, PARTS.indexOf("search"), PARTS.length];

const ITERATOR_PROTOTYPE: object = Object.getPrototypeOf(Object.getPrototypeOf([].keys()));

type Pair = [name: string, value: string];

/** Replaces lone surrogates. */
function toText(value: unknown): string {
  return (`${value}` as string & { toWellFormed(): string }).toWellFormed();
}

function pairsOf(init: unknown): Pair[] {
  if (init === undefined) return [];
  if ((typeof init !== "object" && typeof init !== "function") || init === null) {
    const query = ada.parseQuery(`${init}`);
    const pairs: Pair[] = [];
    for (let i = 0; i < query.length; i += 2) pairs.push([query[i]!, query[i + 1]!]);
    return pairs;
  }
  return Array.from(Symbol.iterator in init ? (init as Iterable<Iterable<unknown>>) : Object.entries(init), (entry) => {
    const pair = typeof entry === "object" ? [...entry] : [];
    if (pair.length !== 2) throw new TypeError("Each query pair must be an iterable [name, value] tuple");
    return [toText(pair[0]), toText(pair[1])];
  });
}

/** Gives the object the pairs of its URL, and the function that changes that URL. */
let attach: (params: URLSearchParams, search: string, onChange: () => void) => void;

class URLSearchParams {
  #pairs: Pair[];
  #onChange: (() => void) | undefined;

  static {
    attach = (params, search, onChange) => {
      params.#pairs = pairsOf(search);
      params.#onChange = onChange;
    };
  }

  constructor(init?: unknown) {
    this.#pairs = pairsOf(init);
  }

  #matching(name: string, value?: string): (pair: Pair) => boolean {
    const [wanted, wantedValue] = [toText(name), value === undefined ? undefined : toText(value)];
    return (pair) => pair[0] === wanted && (wantedValue === undefined || pair[1] === wantedValue);
  }

  get size(): number {
    return this.#pairs.length;
  }

  get(name: string): string | null {
    return this.#pairs.find(this.#matching(name))?.[1] ?? null;
  }

  getAll(name: string): string[] {
    return this.#pairs.filter(this.#matching(name)).map((pair) => pair[1]);
  }

  has(name: string, value?: string): boolean {
    return this.#pairs.some(this.#matching(name, value));
  }

  append(name: string, value: string): void {
    this.#pairs.push([toText(name), toText(value)]);
    this.#onChange?.();
  }

  delete(name: string, value?: string): void {
    const matches = this.#matching(name, value);
    this.#pairs = this.#pairs.filter((pair) => !matches(pair));
    this.#onChange?.();
  }

  set(name: string, value: string): void {
    const matches = this.#matching(name);
    const first = this.#pairs.find(matches);
    if (first === undefined) return this.append(name, value);
    first[1] = toText(value);
    this.#pairs = this.#pairs.filter((pair) => pair === first || !matches(pair));
    this.#onChange?.();
  }

  sort(): void {
    this.#pairs.sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0));
    this.#onChange?.();
  }

  /** The iterator sees later changes. Unlike a generator, it continues after a `break`. */
  #iterate<Item>(pick: (pair: Pair) => Item): IterableIterator<Item> {
    let i = 0;
    const next = () => (i < this.#pairs.length ? { value: pick(this.#pairs[i++]!), done: false } : { value: undefined, done: true });
    return Object.assign(Object.create(ITERATOR_PROTOTYPE), { next });
  }

  entries(): IterableIterator<Pair> {
    return this.#iterate((pair): Pair => [...pair]);
  }

  keys(): IterableIterator<string> {
    return this.#iterate((pair) => pair[0]);
  }

  values(): IterableIterator<string> {
    return this.#iterate((pair) => pair[1]);
  }

  [Symbol.iterator](): IterableIterator<Pair> {
    return this.entries();
  }

  forEach(callback: (value: string, name: string, params: URLSearchParams) => void, self?: unknown): void {
    for (const [name, value] of this) callback.call(self, value, name, this);
  }

  toString(): string {
    // Node.js has its own code for queries, and ada's forgets the backslash.
    return ada.formatQuery(this.#pairs.flat(), 2 * this.#pairs.length).replaceAll("\\", "%5C");
  }
}

function parse(input: unknown, base?: unknown): string[] | undefined {
  return ada.parse(`${input}`, base === undefined ? undefined : `${base}`);
}

function invalid(input: unknown): never {
  throw Object.assign(new TypeError("Invalid URL"), { code: "ERR_INVALID_URL", input: `${input}` });
}

class URL {
  #parts: string[];
  #params: URLSearchParams | undefined;
  /** The parts follow changed parameters only when they are read, so that a loop of `append` takes linear time. */
  #isStale = false;

  static {
    PARTS.forEach((name, part) =>
      Object.defineProperty(this.prototype, name, {
        get(this: URL) {
          return this.#current()[part];
        },
        set(this: URL, value: unknown) {
          this.#parts = part === HREF ? (parse(value) ?? invalid(value)) : ada.update(this.#current()[HREF]!, part, `${value}`);
          if (this.#params !== undefined && (part === HREF || part === SEARCH)) this.#attach(this.#params);
        },
        enumerable: true,
        configurable: true,
      }),
    );
  }

  constructor(input: unknown, base?: unknown) {
    this.#parts = parse(input, base) ?? invalid(input);
  }

  static canParse(input: unknown, base?: unknown): boolean {
    return parse(input, base) !== undefined;
  }

  static parse(input: unknown, base?: unknown): URL | null {
    return URL.canParse(input, base) ? new URL(input, base) : null;
  }

  #current(): string[] {
    if (this.#isStale) this.#parts = ada.update(this.#parts[HREF]!, SEARCH, this.#params!.toString());
    this.#isStale = false;
    return this.#parts;
  }

  #attach(params: URLSearchParams): URLSearchParams {
    this.#isStale = false;
    attach(params, this.#parts[SEARCH]!, () => (this.#isStale = true));
    return params;
  }

  get origin(): string {
    return this.#parts[ORIGIN]!;
  }

  get searchParams(): URLSearchParams {
    return (this.#params ??= this.#attach(new URLSearchParams()));
  }

  toString(): string {
    return this.#current()[HREF]!;
  }

  toJSON(): string {
    return this.toString();
  }
}

// The bundler renames classes that have the names of globals.
for (const [name, type] of Object.entries({ URL, URLSearchParams })) {
  Object.defineProperty(type, "name", { value: name });
  Object.defineProperty(type.prototype, Symbol.toStringTag, { value: name, configurable: true });
  Object.assign(globalThis, { [name]: type });
}
