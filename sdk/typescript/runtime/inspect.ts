// Values as text, for console and for error messages. The output is short, because a log line has 1 KiB.
import { native } from "./native";
import { INVALID } from "./patches";

const DEPTH_MAX = 4;
const ITEMS_MAX = 200;
const STRING_MAX = 1100;
const FRAMES_MAX = 6;

/** Returns "TypeError: message" for an error. Some libraries' errors do not extend Error. */
export function summaryOf(value: unknown): string | undefined {
  const error = value as Partial<Error> | null | undefined;
  if (!(value instanceof Error) && (typeof error?.message !== "string" || typeof error.name !== "string")) return undefined;
  return `${error!.name}: ${error!.message}`;
}

/** Returns the name that a function has in the source. */
export function originalName(name: string): string {
  const names = native.originalNames ?? {};
  return Object.hasOwn(names, name) ? names[name]! : name;
}

/** Returns the author's part of an error's stack, with a newline before each frame, and the innermost frame of a library. */
export function framesOf(error: unknown): string {
  const stack = (error as Partial<Error> | null | undefined)?.stack;
  if (typeof stack !== "string") return "";
  const frames = stack.split("\n").filter((line) => line.startsWith("    at ") && !/\((native\)|maroon-sdk:)/.test(line));
  const own = frames.filter((frame, i) => i === 0 || !frame.includes("node_modules/"));
  return own
    .slice(0, FRAMES_MAX)
    .map((frame) => `\n${frame.replace(/(?<=^ {4}at )\S+\d(?= \()/, originalName)}`)
    .join("");
}

class Inspector {
  private itemsLeft = ITEMS_MAX;
  private readonly parents: object[] = [];

  /** A getter or `toJSON` may throw, and a log line must not fail its call. */
  show(value: unknown): string {
    const depth = this.parents.length;
    try {
      return this.showValue(value);
    } catch {
      this.parents.length = depth;
      return "[unprintable]";
    }
  }

  private showValue(value: unknown): string {
    if (typeof value === "string") return JSON.stringify(value.slice(0, STRING_MAX));
    if (typeof value === "bigint") return `${value}n`;
    if (typeof value === "function") return `[Function ${value.name || "(anonymous)"}]`;
    if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);
    if (value instanceof Error) return `${summaryOf(value)}${this.parents.length === 0 ? framesOf(value) : ""}`;
    if (value instanceof Date) return Number.isNaN(value.getTime()) ? "Invalid Date" : value.toISOString();
    if (value instanceof RegExp) return String(value);
    if (this.parents.includes(value)) return "[Circular]";
    this.parents.push(value);
    const text = this.showContainer(value);
    this.parents.pop();
    return text;
  }

  private showContainer(value: object): string {
    if (Array.isArray(value)) return this.list("[", value, (item) => this.show(item), "]");
    if (value instanceof Uint8Array) return this.list(`Uint8Array(${value.length}) [`, value, String, "]");
    if (value instanceof Set) return this.list(`Set(${value.size}) {`, value, (item) => this.show(item), "}");
    if (value instanceof Map) {
      return this.list(`Map(${value.size}) {`, value, ([key, item]) => `${this.show(key)} => ${this.show(item)}`, "}");
    }
    const { toJSON, constructor } = value as { toJSON?: unknown; constructor?: unknown };
    const name = typeof constructor === "function" && constructor !== Object ? `${constructor.name} ` : "";
    if (typeof toJSON === "function" && this.parents.length <= DEPTH_MAX) return name + this.show(toJSON.call(value));
    const showProperty = (key: string) =>
      `${/^[A-Za-z_$][\w$]*$/.test(key) ? key : JSON.stringify(key)}: ${this.show((value as Record<string, unknown>)[key])}`;
    return this.list(`${name}{`, Object.keys(value).filter((key) => key !== INVALID), showProperty, "}");
  }

  private list<Item>(open: string, items: Iterable<Item>, show: (item: Item) => string, close: string): string {
    const parts: string[] = [];
    for (const item of items) {
      const cut = this.itemsLeft-- <= 0 || this.parents.length > DEPTH_MAX;
      parts.push(cut ? "..." : show(item));
      if (cut) break;
    }
    return parts.length === 0 ? open + close : `${open} ${parts.join(", ")} ${close}`;
  }
}

export function inspect(value: unknown): string {
  return new Inspector().show(value);
}

function plain(value: unknown): string {
  return typeof value === "string" ? value.slice(0, STRING_MAX) : inspect(value);
}

/** JSON has neither cycles nor bigints. */
function json(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    return inspect(value);
  }
}

/** Formats the arguments of console.log, with the placeholders %s, %d, %i, %f, %j, %o and %O. */
export function format(values: unknown[]): string {
  const [first, ...rest] = values;
  if (typeof first !== "string" || rest.length === 0 || !plain(first).includes("%")) return values.map(plain).join(" ");
  const filled = plain(first).replace(/%[sdifjoO%]/g, (placeholder) => {
    if (placeholder === "%%") return "%";
    if (rest.length === 0) return placeholder;
    const value = rest.shift();
    if (placeholder === "%j") return json(value);
    if (placeholder === "%i" && typeof value === "number") return String(Math.trunc(value));
    return placeholder === "%o" || placeholder === "%O" ? inspect(value) : plain(value);
  });
  return [filled, ...rest.map(plain)].join(" ");
}
