// Time zones. builder/zones.mjs reads them from the database that also gives schedules their zones.

/**
 * A zone's `changes` has 8 characters for each transition: its time in base 36, and the type that starts then.
 * The bundle's MAROON_ZONES is empty if its code cannot name a zone.
 */
declare const MAROON_ZONES: {
  names: Record<string, number>;
  /** The names that Node.js reports for aliases. */
  canonical: Record<string, string>;
  zones: [rules: string, changes: string][];
};

type Type = [offsetS: number, abbreviation: string];
/** On this weekday of a month's first to fifth week, at this time of the previous type. */
type Yearly = [month: number, week: number, weekday: number, timeS: number, type: number];
/** `yearly` applies after the last transition. */
type Rules = { types: Type[]; yearly: Yearly[] };

const TIME_BIAS_S = 2 ** 35; // as in builder/zones.mjs
const DAY_MS = 86_400_000;

/** Dates and weekdays repeat after 400 years. A local time, or the end of its year, may be beyond the range of a Date. */
export const CYCLE_MS = 146_097 * DAY_MS;

const { names, canonical, zones } = MAROON_ZONES;
const KNOWN = new Map(Object.keys(names).map((name) => [name.toLowerCase(), name]));

function startOf([month, week, weekday, timeS]: Yearly, year: number, [offsetS]: Type): number {
  const earliestMs = week === 5 ? Date.UTC(year, month, -6) : Date.UTC(year, month - 1, 7 * week - 6);
  return earliestMs + ((weekday - new Date(earliestMs).getUTCDay() + 7) % 7) * DAY_MS + (timeS - offsetS) * 1000;
}

export class Zone {
  private static readonly opened = new Map<string, Zone>();

  private constructor(
    readonly name: string,
    private readonly rules: Rules,
    private readonly changes = "",
  ) {}

  /** Takes a name or an offset such as +05:30, and throws a RangeError for anything else. */
  static open(name: string): Zone {
    const zone = Zone.opened.get(name) ?? Zone.load(name);
    Zone.opened.set(name, zone);
    return zone;
  }

  private static load(name: string): Zone {
    if (/^(Etc\/)?(UTC|GMT)$/i.test(name)) return new Zone("UTC", { types: [[0, "UTC"]], yearly: [] });

    const [, sign, hours, minutes = "00"] = /^([+-])([01]\d|2[0-3])(?::?([0-5]\d))?$/.exec(name) ?? [];
    if (sign !== undefined) {
      const offsetS = (Number(hours) * 3600 + Number(minutes) * 60) * (sign === "-" ? -1 : 1);
      return new Zone(`${offsetS < 0 ? "-" : "+"}${hours}:${minutes}`, { types: [[offsetS, ""]], yearly: [] });
    }

    const known = KNOWN.get(name.toLowerCase());
    if (zones.length === 0) throw new TypeError(`the time zone ${name} is available only if the application's code has the name timeZone`);
    if (known === undefined) throw new RangeError(`Invalid time zone specified: ${name}`);
    const [rules, changes] = zones[names[known]!]!;
    return new Zone(canonical[known] ?? known, JSON.parse(rules) as Rules, changes);
  }

  /** Returns how far the zone's clocks are ahead of UTC at this time, and its abbreviation then. */
  at(timeMs: number): { offsetMs: number; abbreviation: string } {
    const [offsetS, abbreviation] = this.rules.types[this.typeAt(timeMs)]!;
    return { offsetMs: offsetS * 1000, abbreviation };
  }

  private typeAt(timeMs: number): number {
    const { changes, rules } = this;
    const biasedS = Math.min(Math.max(Math.floor(timeMs / 1000) + TIME_BIAS_S, 0), 2 * TIME_BIAS_S);
    const key = biasedS.toString(36).padStart(7, "0");
    let passed = 0;
    for (let high = changes.length / 8; passed < high; ) {
      const middle = (passed + high) >> 1;
      if (changes.slice(8 * middle, 8 * middle + 7) <= key) passed = middle + 1;
      else high = middle;
    }

    const [first, second] = rules.yearly;
    if (8 * passed < changes.length || !first || !second) return passed === 0 ? 0 : parseInt(changes[8 * passed - 1]!, 36);
    const nearMs = timeMs % CYCLE_MS;
    const year = new Date(nearMs).getUTCFullYear();
    const isBetween = nearMs >= startOf(first, year, rules.types[second[4]]!) && nearMs < startOf(second, year, rules.types[first[4]]!);
    return isBetween ? first[4] : second[4];
  }
}
