// Formats dates in American English, as `Intl.DateTimeFormat` does. Libraries get the offsets of time zones from it.
import { chooseLocale, type Locales, readChoice, readInteger, unsupported } from "./locales";
import { CYCLE_MS, Zone } from "./zones";

type Field = "weekday" | "era" | "year" | "month" | "day" | "hour" | "minute" | "second" | "fractionalSecondDigits" | "timeZoneName";
type Fields = Partial<Record<Field, string | number>>;
type Setting = "timeZone" | "hourCycle" | "dateStyle" | "timeStyle" | "calendar" | "numberingSystem";
export type Options = Fields & Partial<Record<Setting, string>> & { hour12?: boolean };
type Part = { type: string; value: string };

const OWNER = "Intl.DateTimeFormat";
const TIME_MAX_MS = 8.64e15;
const NUMBERS = ["numeric", "2-digit"];
const NAMES = ["long", "short", "narrow"];
const HOUR_CYCLES = ["h11", "h12", "h23", "h24"];
const CHOICES: Record<string, string[]> = {
  weekday: NAMES,
  era: NAMES,
  year: NUMBERS,
  month: [...NUMBERS, ...NAMES],
  day: NUMBERS,
  hour: NUMBERS,
  minute: NUMBERS,
  second: NUMBERS,
  timeZoneName: ["short", "long", "shortOffset", "longOffset"],
  dateStyle: ["full", "long", "medium", "short"],
  timeStyle: ["full", "long", "medium", "short"],
  dayPeriod: [],
};
const DATE_STYLES: Record<string, Fields> = {
  full: { weekday: "long", year: "numeric", month: "long", day: "numeric" },
  long: { year: "numeric", month: "long", day: "numeric" },
  medium: { year: "numeric", month: "short", day: "numeric" },
  short: { year: "2-digit", month: "numeric", day: "numeric" },
};
const TIME_STYLES: Record<string, Fields> = {
  full: { hour: "numeric", minute: "2-digit", second: "2-digit", timeZoneName: "long" },
  long: { hour: "numeric", minute: "2-digit", second: "2-digit", timeZoneName: "short" },
  medium: { hour: "numeric", minute: "2-digit", second: "2-digit" },
  short: { hour: "numeric", minute: "2-digit" },
};
const WEEKDAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");
const MONTHS = "January February March April May June July August September October November December".split(" ");
const ERAS: Record<string, string[]> = { long: ["Before Christ", "Anno Domini"], short: ["BC", "AD"], narrow: ["B", "A"] };
/** The zones that American English abbreviates, and their standard offsets in hours. */
const AMERICAN: Record<string, number> = { A: -4, E: -5, C: -6, M: -7, P: -8, AK: -9, H: -10 };

/** Returns the names of the parts, and the text between them. */
function patternOf(
  { weekday, era, year, month, day, hour, minute, second, fractionalSecondDigits, timeZoneName }: Fields,
  hour12: boolean,
) {
  const isDate = month ? day || !weekday : [weekday, year, day].filter(Boolean).length <= 1;
  const isTime = (hour || !minute) && (minute || !second) && (second || !fractionalSecondDigits);
  if (!isDate || !isTime || (era && !year)) unsupported(OWNER, "this combination of fields");
  const join = (separator: string, ...texts: unknown[]) => texts.filter(Boolean).join(`|${separator}|`);
  const y = era ? "year| |era" : year && "year";
  const m = month && "month";
  const d = day && "day";
  const calendar = NAMES.includes(month as string) ? join(day ? ", " : " ", join(" ", m, d), y) : join("/", m, d, y);
  const clock = join(".", join(":", hour && "hour", minute && "minute", second && "second"), fractionalSecondDigits && "fractionalSecond");
  const time = join(" ", clock, hour && hour12 && "dayPeriod", timeZoneName && "timeZoneName");
  const between = month === "long" ? " at " : weekday && !month && !timeZoneName && (hour12 || minute) ? " " : ", ";
  return join(between, join(", ", weekday && "weekday", calendar), time).split("|");
}

function digits(value: number, style: unknown): string {
  return style === "2-digit" ? `${100 + (value % 100)}`.slice(1) : `${value}`;
}

function abbreviate(name: string, style: unknown): string {
  return style === "long" ? name : name.slice(0, style === "short" ? 3 : 1);
}

/** The data has no long names, so those are offsets, as ECMA-402 allows. */
function zoneName(zone: Zone, timeMs: number, style: unknown): string {
  const { offsetMs, abbreviation } = zone.at(timeMs);
  if (zone.name === "UTC" && style === "long") return "Coordinated Universal Time";
  if (style === "short") {
    const standardHours = offsetMs / 3_600_000 - (abbreviation.endsWith("DT") ? 1 : 0);
    if (zone.name === "UTC") return "UTC";
    if (AMERICAN[abbreviation.slice(0, -2)] === standardHours) return zone.name === "America/Adak" ? abbreviation.replace("H", "HA") : abbreviation;
  }
  if (offsetMs === 0) return "GMT";
  const isLong = style === "long" || style === "longOffset";
  const seconds = Math.abs(offsetMs) / 1000;
  let text = `GMT${offsetMs < 0 ? "-" : "+"}${digits(Math.floor(seconds / 3600), isLong && "2-digit")}`;
  if (isLong || seconds % 3600 > 0) text += `:${digits(Math.floor(seconds / 60) % 60, "2-digit")}`;
  return seconds % 60 > 0 ? `${text}:${digits(seconds % 60, "2-digit")}` : text;
}

export class Formatter {
  readonly #zone: Zone;
  readonly #calendar: string;
  readonly #hourCycle: string;
  readonly #fields: Fields;
  readonly #pattern: string[];

  constructor(locales?: Locales, options: Options = {}) {
    const { ca = "gregory", nu = "latn", hc = "" } = chooseLocale(OWNER, locales).keywords;
    const { calendar = ca, numberingSystem = nu, hour12 } = options;
    if (calendar !== "gregory" && calendar !== "iso8601") unsupported(OWNER, `calendar: "${calendar}"`);
    if (numberingSystem !== "latn") unsupported(OWNER, `numberingSystem: "${numberingSystem}"`);
    this.#calendar = calendar;
    const hourCycle = readChoice(OWNER, options, "hourCycle", HOUR_CYCLES) ?? (HOUR_CYCLES.includes(hc) ? hc : "h12");
    this.#hourCycle = hour12 === undefined ? hourCycle : hour12 ? "h12" : "h23";

    const given: Options = {};
    for (const name in CHOICES) {
      if (options[name as Field] !== undefined) given[name as Field] = readChoice(OWNER, options, name, CHOICES[name]!)!;
    }
    const fractionDigits = readInteger(OWNER, options, "fractionalSecondDigits", 1, 3);
    if (fractionDigits !== undefined) given.fractionalSecondDigits = fractionDigits;
    const fields: Fields = { ...given, ...DATE_STYLES[given.dateStyle ?? ""], ...TIME_STYLES[given.timeStyle ?? ""] };
    if (!(fields.weekday ?? fields.year ?? fields.month ?? fields.day ?? fields.hour ?? fields.minute ?? fields.second)) {
      fields.year = fields.month = fields.day = "numeric";
    }
    this.#zone = Zone.open(options.timeZone === undefined ? "UTC" : `${options.timeZone}`);
    this.#fields = fields;
    this.#pattern = patternOf(fields, this.#hour12);
  }

  get #hour12(): boolean {
    return this.#hourCycle === "h11" || this.#hourCycle === "h12";
  }

  readonly format = (date?: Date | number): string => this.#values(date).join("");

  formatToParts(date?: Date | number): Part[] {
    return this.#values(date).map((value, i) => ({ type: i % 2 === 0 ? this.#pattern[i]! : "literal", value }));
  }

  resolvedOptions() {
    const cycle = this.#fields.hour ? { hourCycle: this.#hourCycle, hour12: this.#hour12 } : {};
    return { locale: "en-US", calendar: this.#calendar, numberingSystem: "latn", timeZone: this.#zone.name, ...this.#fields, ...cycle };
  }

  #values(date: Date | number = Date.now()): string[] {
    const timeMs = Math.trunc(Number(date));
    if (!(Math.abs(timeMs) <= TIME_MAX_MS)) throw new RangeError("Invalid time value");
    const localMs = timeMs + this.#zone.at(timeMs).offsetMs;
    const local = new Date(localMs % CYCLE_MS);
    const year = local.getUTCFullYear() + 400 * Math.trunc(localMs / CYCLE_MS);
    return this.#pattern.map((text, i) => (i % 2 === 0 ? this.#value(text, local, year, timeMs) : text));
  }

  #hour(hour: number, style: unknown): string {
    if (this.#hour12) return digits(this.#hourCycle === "h11" ? hour % 12 : hour % 12 || 12, style);
    return digits(this.#hourCycle === "h24" ? hour || 24 : hour, "2-digit");
  }

  #value(type: string, local: Date, year: number, timeMs: number): string {
    const style = this.#fields[type as Field];
    switch (type) {
      case "weekday":
        return abbreviate(WEEKDAYS[local.getUTCDay()]!, style);
      case "era":
        return ERAS[style as string]![year > 0 ? 1 : 0]!;
      case "year":
        return digits(Math.max(year, 1 - year), style);
      case "month":
        return NAMES.includes(style as string) ? abbreviate(MONTHS[local.getUTCMonth()]!, style) : digits(local.getUTCMonth() + 1, style);
      case "day":
        return digits(local.getUTCDate(), style);
      case "hour":
        return this.#hour(local.getUTCHours(), style);
      case "minute":
        return digits(local.getUTCMinutes(), "2-digit");
      case "second":
        return digits(local.getUTCSeconds(), "2-digit");
      case "fractionalSecond":
        return `${1000 + local.getUTCMilliseconds()}`.slice(1, 1 + Number(this.#fields.fractionalSecondDigits));
      case "dayPeriod":
        return local.getUTCHours() < 12 ? "AM" : "PM";
      default:
        return zoneName(this.#zone, timeMs, style);
    }
  }
}
