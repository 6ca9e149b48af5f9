// Formats plain numbers in American English, as `Intl.NumberFormat` does.
import { checkLocale, type Locales, unsupported } from "./locales";

export type Options = Partial<Record<"minimumIntegerDigits" | "minimumFractionDigits" | "maximumFractionDigits", number>> & {
  useGrouping?: boolean;
  signDisplay?: string;
};

/** The other options of the standard. Libraries also pass their own, which have no effect. */
const UNSUPPORTED = /^(style|currency|unit|notation|compact|rounding|trailingZero|numberingSystem)|Significant/;
/** For positive and negative numbers. */
const SIGNS = new Map([
  ["auto", ["", "-"]],
  ["always", ["+", "-"]],
  ["never", ["", ""]],
]);

/** Rounds the shortest decimal form half away from zero, as Node.js does. `owner` is for errors. */
export function formatNumber(owner: string, value: number | bigint, locales?: Locales, options: Options = {}): string {
  checkLocale(owner, locales);
  for (const name in options) if (UNSUPPORTED.test(name) && options[name as never] !== undefined) unsupported(owner, `the option ${name}`);
  const { minimumFractionDigits: least = 0, maximumFractionDigits: most = Math.max(least, 3), minimumIntegerDigits: width = 1 } = options;
  const { useGrouping = true, signDisplay = "auto" } = options;
  if (!(least >= 0 && most >= least && most <= 100 && width >= 1 && width <= 21)) throw new RangeError(`${owner}: the digits are out of range`);
  if (typeof useGrouping !== "boolean") unsupported(owner, `useGrouping: "${useGrouping}"`);

  const sign = (SIGNS.get(signDisplay) ?? unsupported(owner, `signDisplay: "${signDisplay}"`))[Number(value < 0 || Object.is(value, -0))];
  if (typeof value === "number" && !Number.isFinite(value)) return sign + (Number.isNaN(value) ? "NaN" : "∞");

  const [, whole, fraction = "", exponent = "0"] = /(\d+)(?:\.(\d+))?(?:e(.+))?/.exec(`${value}`)!;
  const shift = BigInt(Number(exponent) - fraction.length + most);
  const digits = BigInt(whole + fraction);
  const scaled = shift >= 0n ? digits * 10n ** shift : (digits / 10n ** (-shift - 1n) + 5n) / 10n;
  const text = `${scaled}`.padStart(most + width, "0");
  const integer = text.slice(0, text.length - most);
  const decimals = text.slice(integer.length).replace(/0+$/, "").padEnd(least, "0");
  return sign + (useGrouping ? integer.replace(/\B(?=(\d{3})+$)/g, ",") : integer) + (decimals && `.${decimals}`);
}
