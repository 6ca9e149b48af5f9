// Converts an action's result to the types of its message, where that needs no guess.
//
// A result often comes from JSON or a database driver, which the type check does not see. The action has already had its
// effect, so refusing the result would hold the call. Other values stay as they are, for the encoder to report.
import { isObject, type Properties, SPAN_DEPTH_MAX } from "./images";
import type { Field, Layout } from "./layout";

/** Ends the recursion for a value that contains itself. */
const DEPTH_MAX = 8 * SPAN_DEPTH_MAX;
/** The end of the year 9999. A time in milliseconds is larger. */
const UNIX_TIME_MAX_S = 253_402_300_799;
const INTEGER = /^-?\d+$/;
const DECIMAL = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;
const TIME_WITH_ZONE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/;

const matches = (pattern: RegExp, value: unknown): value is string => typeof value === "string" && pattern.test(value);

/** A replacer for JSON.stringify, which would throw for a bigint, and lose the contents of a Map or Set. */
export function toJsonValue(_key: string, value: unknown): unknown {
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  return typeof value === "bigint" ? String(value) : value;
}

function convertField(layout: Layout, field: Field, value: unknown, depth: number): unknown {
  if (field.kind === "boxed") return convertField(layout, field.element!, value, depth);
  if (field.kind === "message") return convertResult(layout, field.message!, value, depth + 1);
  if (value === null) return undefined;
  if (field.values && typeof value === "string" && Object.hasOwn(field.values, value)) return field.values[value];

  switch (field.kind) {
    case "int32":
    case "uint32":
      return typeof value === "bigint" || matches(INTEGER, value) ? Number(value) : value;
    case "int64":
    case "uint64":
      return Number.isSafeInteger(value) || matches(INTEGER, value) ? BigInt(value as number | string) : value;
    case "float":
    case "double":
      return matches(DECIMAL, value) ? Number(value) : value;
    case "inlineString":
    case "string":
      return Number.isSafeInteger(value) || typeof value === "bigint" ? String(value) : value;
    case "inlineBytes":
    case "bytes":
      return value instanceof ArrayBuffer ? new Uint8Array(value) : value;
    case "inlineList":
    case "list":
      if (!Array.isArray(value)) return value;
      return Array.from(value, (item) => convertField(layout, field.element!, item ?? null, depth));
    case "map": {
      const [keyField, valueField] = layout.messages[field.element!.message!]!.fields as [Field, Field];
      const entries = value instanceof Map ? [...value] : isObject(value) ? Object.entries(value) : undefined;
      if (entries === undefined) return value;
      const converted = new Map<unknown, unknown>();
      for (const [key, item] of entries) {
        const content = convertField(layout, valueField, item, depth);
        const isUnset = item !== undefined && content === undefined;
        if (!isUnset) converted.set(convertField(layout, keyField, key, depth), content);
      }
      return converted;
    }
    default:
      return value;
  }
}

/** Drops undeclared fields, and those that are null. Reads `paid_at` for a missing `paidAt`. */
export function convertResult(layout: Layout, position: number, value: unknown, depth = 0): unknown {
  const { form, fields } = layout.messages[position]!;
  if (value === undefined || depth > DEPTH_MAX) return value;
  if (value === null) return form === "value" ? null : undefined;

  switch (form) {
    case "timestamp":
      if (typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= UNIX_TIME_MAX_S) return new Date(value * 1000);
      return matches(TIME_WITH_ZONE, value) ? new Date(value) : value;
    case "duration":
      return value;
    case "wrapper":
      return convertField(layout, fields[0]!, value, depth);
    case "struct":
    case "value":
      return JSON.parse(JSON.stringify(value, toJsonValue) ?? "null");
    case "plain": {
      if (!isObject(value)) return value;
      const converted: Properties = {};
      for (const field of fields) {
        const name = field.name in value ? field.name : (field.protoName ?? field.name);
        const isBuiltIn = name in Object.prototype && !Object.hasOwn(value, name);
        if (!isBuiltIn) converted[field.name] = convertField(layout, field, value[name], depth);
      }
      return converted;
    }
  }
}
