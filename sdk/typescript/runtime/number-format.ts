// Formats numbers, percentages and amounts of money in American English, as `Intl.NumberFormat` does.
import { chooseLocale, type Locales, readChoice, readInteger, unsupported } from "./locales";

/** The symbols and decimal places of currencies, unless they are the code and 2. It is null if the bundle cannot name a currency. */
declare const MAROON_CURRENCIES: Record<string, [symbol: string, places: number]> | null;

/** Their values are converted as ECMA-402 says. Libraries also pass their own options, which have no effect. */
export type Options = Readonly<Record<string, unknown>>;

const currencies = MAROON_CURRENCIES;

/** For a negative number, negative zero, zero and a positive number. */
const SIGNS: Record<string, string[]> = {
  auto: ["-", "-", "", ""],
  always: ["-", "-", "+", "+"],
  never: ["", "", "", ""],
  exceptZero: ["-", "", "", "+"],
  negative: ["-", "", "", ""],
};
const SIGN_DISPLAYS = Object.keys(SIGNS);
const ROUNDING_MODES = ["ceil", "floor", "expand", "trunc", "halfCeil", "halfFloor", "halfExpand", "halfTrunc", "halfEven"];
/** These options may only have their default values. */
const FIXED = new Map([
  ["notation", ["standard"]],
  ["currencySign", ["standard"]],
  ["numberingSystem", ["latn"]],
  ["roundingPriority", ["auto"]],
  ["roundingIncrement", ["1"]],
]);
const DECIMAL = /^\s*([+-]?)(?=\.?\d)(\d*)\.?(\d*)(?:e([+-]?\d+))?\s*$/i;

/** The value is 0.`digits` times 10 to the power of `point`. The digits neither start nor end with 0, so zero has none. */
type Decimal = { isNegative: boolean; digits: string; point: number };

function decimalOf(isNegative: boolean, allDigits: string, point: number): Decimal {
  const start = allDigits.search(/[^0]/);
  if (start < 0) return { isNegative, digits: "", point: 1 };
  let end = allDigits.length;
  while (allDigits[end - 1] === "0") end--;
  return { isNegative, digits: allDigits.slice(start, end), point: point - start };
}

/** Takes a number's shortest decimal form, as Node.js does, and all digits of a string. Returns NaN and infinities as they are. */
function parseDecimal(value: unknown, shift: number): Decimal | number {
  const number = Number(value);
  if (typeof value !== "bigint" && !Number.isFinite(number)) return number;
  if (number === 0) return decimalOf(Object.is(number, -0), "", 0);
  const isExact = typeof value === "bigint" || (typeof value === "string" && DECIMAL.test(value));
  const { 1: sign, 2: whole, 3: fraction, 4: exponent = "0" } = DECIMAL.exec(`${isExact ? value : number}`)!;
  return decimalOf(sign === "-", whole! + fraction!, whole!.length + Number(exponent) + shift);
}

function roundsOutward(mode: string, isNegative: boolean, kept: bigint): boolean {
  const direction = mode.replace("half", "").toLowerCase();
  return direction === "even" ? kept % 2n === 1n : direction === "expand" || direction === (isNegative ? "floor" : "ceil");
}

/** Rounds to `count` digits, which may be zero or less for a small number. */
function round(decimal: Decimal, count: number, mode: string): Decimal {
  const { isNegative, digits, point } = decimal;
  if (digits.length <= count || digits === "") return decimal;
  const kept = BigInt(digits.slice(0, Math.max(count, 0)));
  const rest = count < 0 ? "0" : digits.slice(count);
  const goesToNearest = mode.startsWith("half") && rest !== "5";
  const isOutward = goesToNearest ? rest > "5" : roundsOutward(mode, isNegative, kept);
  const rounded = `${isOutward ? kept + 1n : kept}`;
  return decimalOf(isNegative, rounded, point - count + rounded.length);
}

function grouped(integer: string): string {
  let text = integer.slice(0, integer.length % 3 || 3);
  for (let at = integer.length % 3 || 3; at < integer.length; at += 3) text += `,${integer.slice(at, at + 3)}`;
  return text;
}

/** Returns the fewest digits that get separators. */
function readGrouping(owner: string, options: Options): number {
  const { useGrouping = true } = options;
  if (!useGrouping) return Infinity;
  if (useGrouping === true) return 4;
  return readChoice(owner, options, "useGrouping", ["true", "false", "auto", "always", "min2"]) === "min2" ? 5 : 4;
}

function readCurrency(owner: string, options: Options): { symbol: string; places: number } {
  if (options["currency"] === undefined) throw new TypeError(`${owner}: the style "currency" needs the option currency`);
  const code = `${options["currency"]}`;
  if (!/^[A-Za-z]{3}$/.test(code)) throw new RangeError(`${owner}: "${code}" is not a currency code`);
  if (currencies === null) throw new TypeError(`${owner}: currencies are available only if the application's code has the name currency`);
  const [symbol, places] = currencies[code.toUpperCase()] ?? [code.toUpperCase(), 2];
  return { symbol: readChoice(owner, options, "currencyDisplay", ["symbol", "code"]) === "code" ? code.toUpperCase() : symbol, places };
}

/** The limits on the digits count either all significant ones, or those after the point. */
function readPrecision(owner: string, options: Options, defaultLeast: number, defaultMost: number) {
  const leastSignificant = readInteger(owner, options, "minimumSignificantDigits", 1, 21);
  const mostSignificant = readInteger(owner, options, "maximumSignificantDigits", leastSignificant ?? 1, 21);
  if (leastSignificant ?? mostSignificant) return { isSignificant: true, least: leastSignificant ?? 1, most: mostSignificant ?? 21 };

  const least = readInteger(owner, options, "minimumFractionDigits", 0, 100);
  const most = readInteger(owner, options, "maximumFractionDigits", least ?? 0, 100) ?? Math.max(least ?? 0, defaultMost);
  return { isSignificant: false, least: least ?? Math.min(defaultLeast, most), most };
}

/** Checks the options, and returns the function that formats. `owner` is for errors. */
export function numberFormat(owner: string, locales?: Locales, options: Options = {}): (value: unknown) => string {
  const { nu = "latn" } = chooseLocale(owner, locales).keywords;
  if (nu !== "latn") unsupported(owner, `the locale "${locales}"`);
  for (const name in options) if (FIXED.has(name)) readChoice(owner, options, name, FIXED.get(name)!);

  const style = readChoice(owner, options, "style", ["decimal", "percent", "currency"]);
  const { symbol, places } = style === "currency" ? readCurrency(owner, options) : { symbol: "", places: 0 };
  const gap = symbol && /[A-Z.]$/.test(symbol) ? "\xa0" : "";
  const suffix = style === "percent" ? "%" : "";
  const { isSignificant, least, most } = readPrecision(owner, options, places, symbol || suffix ? places : 3);
  const width = readInteger(owner, options, "minimumIntegerDigits", 1, 21) ?? 1;
  const mode = readChoice(owner, options, "roundingMode", ROUNDING_MODES) ?? "halfExpand";
  const stripsZeros = readChoice(owner, options, "trailingZeroDisplay", ["auto", "stripIfInteger"]) === "stripIfInteger";
  const signs = SIGNS[readChoice(owner, options, "signDisplay", SIGN_DISPLAYS) ?? "auto"]!;
  const groupedLength = readGrouping(owner, options);

  return (value) => {
    const exact = parseDecimal(value, suffix ? 2 : 0);
    if (Number.isNaN(exact)) return `${signs[2]}${symbol}NaN${suffix}`;
    if (typeof exact === "number") return `${signs[exact < 0 ? 0 : 3]}${symbol}∞${suffix}`;

    const { isNegative, digits, point } = round(exact, isSignificant ? most : exact.point + most, mode);
    const integer = (point > 0 ? digits.slice(0, point).padEnd(point, "0") : "").padStart(width, "0");
    const needed = point > 0 ? digits.slice(point) : "0".repeat(-point) + digits;
    const fraction = stripsZeros && needed === "" ? "" : needed.padEnd(isSignificant ? least - point : least, "0");
    const sign = digits === "" ? signs[isNegative ? 1 : 2] : signs[isNegative ? 0 : 3];
    return `${sign}${symbol}${gap}${integer.length >= groupedLength ? grouped(integer) : integer}${fraction && `.${fraction}`}${suffix}`;
  };
}
