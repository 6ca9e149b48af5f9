// What the locale-dependent functions share. Each throws for what it lacks, so that it never gives another result than Node.js.

export type Locales = string | readonly string[] | undefined;

export interface Locale {
  /** The tag without its extensions, in lower case. */
  name: string;
  /** Of the extension "u": for example, "en-u-hc-h23" sets `hc`. */
  keywords: Record<string, string | undefined>;
}

const NAME = /^([a-z]{2,3}|[a-z]{5,8})(-[a-z]{4})?(-([a-z]{2}|\d{3}))?(-([a-z\d]{5,8}|\d[a-z\d]{3}))*$/;
const EXTENSION = /^([a-wyz\d](-[a-z\d]{2,8})+|x(-[a-z\d]{1,8})+)$/;
/** No locale has these languages, such as "default", so the next one in a list applies. */
const NO_LANGUAGE = /^(und|[a-z]{5,8})(-|$)/;
const DEFAULT: Locale = { name: "en-us", keywords: {} };
const AMERICAN = /^en(-latn)?(-(us|as|gu|pr|um|vi))?$/;

export function unsupported(owner: string, what: string): never {
  throw new RangeError(`${owner}: ${what} is not supported; do this in the client, in an action, or with a library`);
}

function parseLocale(owner: string, tag: string): Locale {
  const [name, ...extensions] = tag.toLowerCase().split(/(?<!-x(?:-.*)?)-(?=.-)/);
  if (!NAME.test(name!) || !extensions.every((text) => EXTENSION.test(text))) throw new RangeError(`${owner}: "${tag}" is not a valid locale`);
  const keywords: Locale["keywords"] = {};
  for (const [, key, value] of extensions.find((text) => text.startsWith("u-"))?.matchAll(/-(\w\w)\b((?:-\w{3,})*)/g) ?? []) {
    keywords[key!] ??= value!.slice(1);
  }
  return { name: name!, keywords };
}

const parsed = new Map<string, Locale>();

/** Returns the first locale, and throws unless its name matches `supported`, which must include American English. */
export function chooseLocale(owner: string, locales: Locales, supported = AMERICAN): Locale {
  if (locales === undefined || locales === "en-US") return DEFAULT;
  for (const tag of typeof locales === "string" ? [locales] : Array.from(locales ?? [], String)) {
    const locale = parsed.get(tag) ?? parseLocale(owner, tag);
    parsed.set(tag, locale);
    if (!NO_LANGUAGE.test(locale.name)) return supported.test(locale.name) ? locale : unsupported(owner, `the locale "${tag}"`);
  }
  return DEFAULT;
}

/** Converts an option to a string, which must be one of the choices. */
export function readChoice(owner: string, options: object, name: string, choices: readonly string[]): string | undefined {
  const value: unknown = options[name as never];
  if (value === undefined) return undefined;
  const text = typeof value === "string" ? value : `${value}`;
  return choices.includes(text) ? text : unsupported(owner, `${name}: "${text}"`);
}

/** Converts an option to a number, which must be in the range, and rounds it down. */
export function readInteger(owner: string, options: object, name: string, min: number, max: number): number | undefined {
  const value: number | undefined = options[name as never];
  if (value === undefined) return undefined;
  if (!(+value >= min && +value <= max)) throw new RangeError(`${owner}: ${name} is ${value}, and must be from ${min} to ${max}`);
  return Math.floor(value);
}

/** Replaces methods, and leaves them non-enumerable. */
export function install<Self>(prototype: Self, methods: Record<string, (this: Self, ...values: never[]) => unknown>): void {
  Object.assign(prototype as object, methods);
}
