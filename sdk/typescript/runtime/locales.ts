// What the locale-dependent functions share. Each throws for what it lacks, so that it never gives another result than Node.js.

export type Locales = string | readonly string[] | undefined;

export function unsupported(owner: string, what: string): never {
  throw new RangeError(`${owner}: ${what} is not supported; do this in the client, in an action, or with a library`);
}

export function checkLocale(owner: string, locales: Locales, supported = /^(en(-US)?|default)$/i): void {
  const locale = typeof locales === "string" ? locales : locales?.[0];
  if (locale !== undefined && !supported.test(locale)) unsupported(owner, `the locale "${locale}"`);
}

export function checkOptions(owner: string, options: object, supported: readonly string[]): void {
  for (const name in options) {
    if (!supported.includes(name) && options[name as never] !== undefined) unsupported(owner, `the option ${name}`);
  }
}

/** Replaces methods, and leaves them non-enumerable. */
export function install<Self>(prototype: Self, methods: Record<string, (this: Self, ...values: never[]) => unknown>): void {
  Object.assign(prototype as object, methods);
}
