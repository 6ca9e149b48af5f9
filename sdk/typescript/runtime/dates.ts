// A Date has milliseconds, and keeps the other digits of a Timestamp in two hidden properties. This file must not use
// the engine or Node.js.

type Properties = Record<symbol, number>;

/** The keys of a Date's time when it got the digits, and of the nanoseconds beyond that. */
export interface DateKeys {
  readonly readMs: symbol;
  readonly extraNs: symbol;
}

const EXTRA_DIGITS = /:\d\d:\d\d\.\d{3}(\d{1,6})/;

export function extraNsOf(keys: DateKeys, date: Date): number {
  const hidden = date as unknown as Properties;
  return hidden[keys.readMs] === date.getTime() ? hidden[keys.extraNs]! : 0;
}

export function withExtraNs(keys: DateKeys, date: Date, extraNs: number): Date {
  if (extraNs === 0) return date;
  Object.defineProperty(date, keys.readMs, { value: date.getTime(), configurable: true });
  return Object.defineProperty(date, keys.extraNs, { value: extraNs | 0, configurable: true });
}

/** Makes `toJSON` write all digits, and `new Date(text)` read them, so that a row's key survives JSON. */
export function keepDigitsInJson(keys: DateKeys): void {
  const Standard = Date;
  const { prototype } = Standard;
  const { toJSON } = prototype;
  prototype.toJSON = function (this: Date): string {
    const extraNs = keys.readMs in this ? extraNsOf(keys, this) : 0;
    return extraNs === 0 ? toJSON.call(this) : `${this.toISOString().slice(0, -1)}${String(extraNs).padStart(6, "0").replace(/000$/, "")}Z`;
  };

  // Rounding must drop the digits, even if the milliseconds stay the same.
  const methods = prototype as unknown as Record<string, (...values: unknown[]) => number>;
  for (const name of Object.getOwnPropertyNames(prototype).filter((name) => name.startsWith("set"))) {
    const set = methods[name]!;
    methods[name] = function (this: Date, ...values: unknown[]): number {
      Reflect.deleteProperty(this, keys.readMs);
      return set.apply(this, values);
    };
  }

  function Precise(...values: unknown[]): Date | string {
    if (new.target === undefined) return Standard();
    const date: Date = Reflect.construct(Standard, values, new.target);
    const digits = typeof values[0] === "string" && EXTRA_DIGITS.exec(values[0].slice(values[0].indexOf(":")))?.[1];
    return digits ? withExtraNs(keys, date, Number(digits.padEnd(6, "0"))) : date;
  }
  Object.defineProperties(Precise, Object.getOwnPropertyDescriptors(Standard));
  globalThis.Date = prototype.constructor = Precise as unknown as DateConstructor;
}
