// Installs `toLocaleString` and its relatives, for American English.
import { Formatter, type Options } from "./date-format";
import { install, type Locales, unsupported } from "./locales";
import { numberFormat, type Options as NumberOptions } from "./number-format";

const DATE_FIELDS = ["weekday", "year", "month", "day", "dateStyle"] as const;
const TIME_FIELDS = ["hour", "minute", "second", "fractionalSecondDigits", "timeStyle"] as const;
const DATE = { year: "numeric", month: "numeric", day: "numeric" };
const TIME = { hour: "numeric", minute: "numeric", second: "numeric" };

/** `defaults` apply unless the options have one of `fields`. */
function dateMethod(defaults: Options, fields: readonly (keyof Options)[]) {
  return function (this: Date, locales?: Locales, options: Options = {}): string {
    if (Number.isNaN(this.getTime())) return "Invalid Date";
    const style = (["dateStyle", "timeStyle"] as const).find((name) => options[name] !== undefined && !fields.includes(name));
    if (style !== undefined) throw new TypeError(`Invalid option : ${style}`);
    const hasField = fields.some((name) => options[name] !== undefined);
    return new Formatter(locales, hasField ? options : Object.setPrototypeOf({ ...defaults }, options)).format(this);
  };
}

const formatPlainly = numberFormat("toLocaleString");

function numberMethod(this: { valueOf(): number | bigint }, locales?: Locales, options?: NumberOptions): string {
  const isPlain = options === undefined && (locales === undefined || locales === "en-US");
  return (isPlain ? formatPlainly : numberFormat("toLocaleString", locales, options))(this.valueOf());
}

function formatList(this: ArrayLike<{ toLocaleString(...values: unknown[]): string } | undefined>, ...values: unknown[]): string {
  return Array.from(this, (element) => element?.toLocaleString(...values) ?? "").join();
}

/** Only a few languages have case rules of their own. Throws for those that `lacking` matches. */
function isTurkic(owner: string, locales: Locales, lacking: RegExp): boolean {
  const locale = (typeof locales === "string" ? locales : locales?.[0]) ?? "en";
  return lacking.test(locale) ? unsupported(owner, `the locale "${locale}"`) : /^(az|tr)\b/i.test(locale);
}

function toLocaleLowerCase(this: unknown, locales?: Locales): string {
  if (!isTurkic("toLocaleLowerCase", locales, /^lt\b/i)) return `${this}`.toLowerCase();
  return `${this}`.replace(/İ|I\u0307/g, "i").replaceAll("I", "ı").toLowerCase();
}

function toLocaleUpperCase(this: unknown, locales?: Locales): string {
  if (!isTurkic("toLocaleUpperCase", locales, /^(el|lt)\b/i)) return `${this}`.toUpperCase();
  return `${this}`.replaceAll("i", "İ").toUpperCase();
}

install(Date.prototype, {
  toLocaleString: dateMethod({ ...DATE, ...TIME }, [...DATE_FIELDS, ...TIME_FIELDS]),
  toLocaleDateString: dateMethod(DATE, DATE_FIELDS),
  toLocaleTimeString: dateMethod(TIME, TIME_FIELDS),
});
install(Number.prototype, { toLocaleString: numberMethod });
install(BigInt.prototype, { toLocaleString: numberMethod });
install(Array.prototype, { toLocaleString: formatList });
install(Object.getPrototypeOf(Uint8Array.prototype), { toLocaleString: formatList });
install(String.prototype, { toLocaleLowerCase, toLocaleUpperCase });
