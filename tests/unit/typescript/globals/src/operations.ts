// generated.test.ts applies these functions to generated arguments, in the application and in Node.js.

type Locale = string | undefined;

/** JSON lacks some numbers, so they come as text. A string stays one if it starts with a quote. */
const numberOf = (text: string) => (text.startsWith("'") ? text.slice(1) : /^-?\d+n$/.test(text) ? BigInt(text.slice(0, -1)) : Number(text));

const operations: Record<string, (...values: never[]) => unknown> = {
  parse: (text: string) => [Date.parse(text), new Date(text).getTime()],
  compare: (a: string, b: string, locale: Locale, options: object) => a.localeCompare(b, locale, options),
  number(text: string, locale: Locale, options: object) {
    const { NumberFormat } = Intl; // Libraries use it, and may pass strings.
    const value = numberOf(text) as number;
    return typeof value === "string" ? new NumberFormat(locale, options).format(value) : value.toLocaleString(locale, options);
  },
  date: (timeMs: number, locale: Locale, options: object) => new Date(timeMs).toLocaleString(locale, options),
  zone: (timeZone: string) => new Intl.DateTimeFormat("en-US", { timeZone }).resolvedOptions().timeZone,
  letterCase: (text: string, locale: Locale) => [text.toLocaleLowerCase(locale), text.toLocaleUpperCase(locale)],
  url(text: string, part: string, value: string) {
    const url = new URL(text);
    return [url.href, url.origin, `${new URLSearchParams(url.search)}`, Object.assign(url, { [part]: value }).href];
  },
  decode(bytes: number[], label: string, fatal: boolean, cut: number) {
    const decoder = new TextDecoder(label, { fatal });
    return decoder.decode(new Uint8Array(bytes.slice(0, cut)), { stream: true }) + decoder.decode(new Uint8Array(bytes.slice(cut)));
  },
  encode(text: string, capacity: number) {
    const bytes = new Uint8Array(capacity);
    const { read, written } = new TextEncoder().encodeInto(text, bytes);
    return [[...new TextEncoder().encode(text)], read, [...bytes.subarray(0, written)]];
  },
  base64: (text: string) => btoa(atob(text)),
  clone: (json: string) => structuredClone(JSON.parse(json)),
  log() {
    const cycle: Record<string, unknown> = { big: 1n };
    cycle.self = cycle;
    const fail = () => JSON.parse("{");
    console.debug("%j", cycle, { toJSON: fail }, Object.defineProperty({}, "a", { get: fail, enumerable: true }), Object.create(Date.prototype));
  },
};

/** Returns the result as JSON, or the name of the error. An argument that is null stands for undefined. */
export function outcomeOf(operation: string, values: unknown[]): string {
  try {
    return JSON.stringify(operations[operation](...(values.map((value) => value ?? undefined) as never[])) ?? null);
  } catch (error) {
    return (error as Error).name;
  }
}
