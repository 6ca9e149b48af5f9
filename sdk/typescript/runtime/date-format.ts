// Formats dates in American English, as `Intl.DateTimeFormat` does. Libraries get the offsets of time zones from it.
import { checkLocale, type Locales, unsupported } from "./locales";
import { Zone } from "./zones";

type Field = "weekday" | "era" | "year" | "month" | "day" | "hour" | "minute" | "second" | "fractionalSecondDigits" | "timeZoneName";
type Fields = Partial<Record<Field, string | number>>;
export type Options = Fields & Partial<Record<"timeZone" | "hourCycle" | "dateStyle" | "timeStyle", string>> & { hour12?: boolean };
type Part = { type: string; value: string };

const NUMBERS = ["numeric", "2-digit"];
const NAMES = ["long", "short", "narrow"];
const CHOICES: Record<string, unknown[]> = {
  weekday: NAMES,
  era: ["short"],
  year: NUMBERS,
  month: [...NUMBERS, ...NAMES],
  day: NUMBERS,
  hour: NUMBERS,
  minute: NUMBERS,
  second: NUMBERS,
  fractionalSecondDigits: [1, 2, 3],
  timeZoneName: ["short", "long", "shortOffset", "longOffset"],
  dateStyle: ["full", "long", "medium", "short"],
  timeStyle: ["full", "long", "medium", "short"],
  hourCycle: ["h12", "h23"],
  calendar: ["gregory"],
  numberingSystem: ["latn"],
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
/** The zones that American English abbreviates, and their standard offsets in hours. */
const AMERICAN: Record<string, number> = { A: -4, E: -5, C: -6, M: -7, P: -8, AK: -9 };

/** Returns the names of the parts, and the text between them. */
function patternOf(
  { weekday, era, year, month, day, hour, minute, second, fractionalSecondDigits, timeZoneName }: Fields,
  hour12: boolean,
) {
  const isDate = month ? day || !weekday : [weekday, year, day].filter(Boolean).length <= 1;
  const isTime = (hour || !minute) && (minute || !second) && (second || !fractionalSecondDigits);
  if (!isDate || !isTime || (era && !year)) unsupported("Intl.DateTimeFormat", "this combination of fields");
  const join = (separator: string, ...texts: unknown[]) => texts.filter(Boolean).join(`|${separator}|`);
  const [y, m, d] = [join(" ", year && "year", era && "era"), month && "month", day && "day"];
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
    if (AMERICAN[abbreviation.slice(0, -2)] === standardHours || zone.name === "Pacific/Honolulu") return abbreviation;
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
  readonly #hour12: boolean;
  readonly #fields: Fields;
  readonly #pattern: string[];

  constructor(locales?: Locales, options: Options = {}) {
    checkLocale("Intl.DateTimeFormat", locales);
    const given: Record<string, unknown> = {};
    for (const name in CHOICES) {
      const value = options[name as Field];
      if (value === undefined) continue;
      given[name] = CHOICES[name]!.includes(value) ? value : unsupported("Intl.DateTimeFormat", `${name}: "${value}"`);
    }
    const fields: Fields = { ...given, ...DATE_STYLES[options.dateStyle ?? ""], ...TIME_STYLES[options.timeStyle ?? ""] };
    if (!(fields.weekday ?? fields.year ?? fields.month ?? fields.day ?? fields.hour ?? fields.minute ?? fields.second)) {
      fields.year = fields.month = fields.day = "numeric";
    }
    this.#zone = Zone.open(options.timeZone === undefined ? "UTC" : `${options.timeZone}`);
    this.#hour12 = options.hour12 ?? options.hourCycle !== "h23";
    this.#fields = fields;
    this.#pattern = patternOf(fields, this.#hour12);
  }

  readonly format = (date?: Date | number): string => this.#values(date).join("");

  formatToParts(date?: Date | number): Part[] {
    return this.#values(date).map((value, i) => ({ type: i % 2 === 0 ? this.#pattern[i]! : "literal", value }));
  }

  resolvedOptions() {
    const cycle = this.#fields.hour ? { hourCycle: this.#hour12 ? "h12" : "h23", hour12: this.#hour12 } : {};
    return { locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone: this.#zone.name, ...this.#fields, ...cycle };
  }

  #values(date: Date | number = Date.now()): string[] {
    const timeMs = new Date(Number(date)).getTime();
    if (Number.isNaN(timeMs)) throw new RangeError("Invalid time value");
    const local = new Date(timeMs + this.#zone.at(timeMs).offsetMs);
    return this.#pattern.map((text, i) => (i % 2 === 0 ? this.#value(text, local, timeMs) : text));
  }

  #value(type: string, local: Date, timeMs: number): string {
    const style = this.#fields[type as Field];
    switch (type) {
      case "weekday":
        return abbreviate(WEEKDAYS[local.getUTCDay()]!, style);
      case "era":
        return local.getUTCFullYear() > 0 ? "AD" : "BC";
      case "year":
        return digits(Math.max(local.getUTCFullYear(), 1 - local.getUTCFullYear()), style);
      case "month":
        return NAMES.includes(style as string) ? abbreviate(MONTHS[local.getUTCMonth()]!, style) : digits(local.getUTCMonth() + 1, style);
      case "day":
        return digits(local.getUTCDate(), style);
      case "hour":
        return this.#hour12 ? digits(local.getUTCHours() % 12 || 12, style) : digits(local.getUTCHours(), "2-digit");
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
