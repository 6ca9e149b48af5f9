// The IANA time zones, from the packed data of moment-timezone. A call unpacks only the changes that it needs.
import { links, zones } from "moment-timezone/data/packed/latest.json";

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWX";

/** By name in lower case. A zone is packed as "name|abbreviations|offsets|period indexes|period lengths". */
const KNOWN = new Map<string, [name: string, packed: string]>();
for (const packed of zones) {
  const name = packed.slice(0, packed.indexOf("|"));
  KNOWN.set(name.toLowerCase(), [name, packed]);
}
for (const link of links) {
  const [target, name] = link.split("|") as [string, string];
  KNOWN.set(name.toLowerCase(), [name, KNOWN.get(target.toLowerCase())![1]]);
}

const parsed = new Map<string, number>();

/** Converts minutes in base 60, whose only fractional digit is seconds, to milliseconds. */
function parseMinutes(text: string): number {
  let value = parsed.get(text);
  if (value !== undefined) return value;
  value = 0;
  for (const digit of text.replace("-", "").replace(".", "")) value = 60 * value + DIGITS.indexOf(digit);
  value *= (text[0] === "-" ? -1 : 1) * (text.includes(".") ? 1000 : 60_000);
  parsed.set(text, value);
  return value;
}

export class Zone {
  private static readonly opened = new Map<string, Zone>();

  private readonly abbreviations: string[];
  private readonly offsets: string[];
  private readonly indexes: string;
  private readonly lengths: string;
  /** The times at which the unpacked periods end, and the position in `lengths` after them. */
  private readonly ends: number[] = [];
  private position = 0;

  private constructor(
    readonly name: string,
    packed: string,
  ) {
    const [, abbreviations, offsets, indexes, lengths] = packed.split("|") as [string, string, string, string, string];
    this.abbreviations = abbreviations.split(" ");
    this.offsets = offsets.split(" ");
    this.indexes = indexes;
    this.lengths = `${lengths} `;
  }

  /** Throws a RangeError for an unknown name. */
  static open(name: string): Zone {
    const known = KNOWN.get(name.toLowerCase());
    if (known === undefined) throw new RangeError(`Invalid time zone specified: ${name}`);
    const zone = Zone.opened.get(known[0]) ?? new Zone(/^(Etc\/)?(UTC|GMT)$/.test(known[0]) ? "UTC" : known[0], known[1]);
    Zone.opened.set(known[0], zone);
    return zone;
  }

  /** Returns how far the zone's clocks are ahead of UTC at this time, and its abbreviation then. */
  at(timeMs: number): { offsetMs: number; abbreviation: string } {
    const { ends, lengths } = this;
    while (ends.length < this.indexes.length - 1 && (ends[ends.length - 1] ?? -Infinity) <= timeMs) {
      const length = lengths.slice(this.position, lengths.indexOf(" ", this.position));
      ends.push((ends[ends.length - 1] ?? 0) + parseMinutes(length));
      this.position += length.length + 1;
    }
    let period = 0;
    for (let high = ends.length; period < high;) {
      const middle = (period + high) >> 1;
      if (ends[middle]! <= timeMs) period = middle + 1;
      else high = middle;
    }
    const index = DIGITS.indexOf(this.indexes[period]!);
    return { offsetMs: -parseMinutes(this.offsets[index]!), abbreviation: this.abbreviations[index]! };
  }
}
