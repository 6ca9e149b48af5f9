// For tests: converts between JavaScript values and the images that the sandbox exchanges
// (docs/internals/abi.md). The values are those that an application sees, without properties for unset fields.
// protobuf.ts shares the functions that concern only values.
import { Buffer } from "node:buffer";
import { inspect } from "node:util";
import { extraNsOf, keepDigitsInJson, withExtraNs } from "./dates";
import type { Field, Layout, Message } from "./layout";

export const SPAN_DEPTH_MAX = 32;
const NS_PER_MS = 1e6;
const INTEGERS = {
  int32: [-(2 ** 31), 2 ** 31 - 1],
  uint32: [0, 2 ** 32 - 1],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
} as const;

/** The fields of google.protobuf.Value, by the `typeof` of their values. */
const JSON_FIELDS: Record<string, string> = { number: "numberValue", string: "stringValue", boolean: "boolValue", object: "structValue" };

/** Registered symbols, because a process may load the generated code of several applications. */
const DATE_KEYS = { readMs: Symbol.for("maroon.readMs"), extraNs: Symbol.for("maroon.extraNs") };
keepDigitsInJson(DATE_KEYS);

/** Returns a Date that stands for a Timestamp with nanoseconds. */
export function dateOfNs(timeNs: bigint): Date {
  const ns = Number(((timeNs % 1_000_000n) + 1_000_000n) % 1_000_000n);
  return withExtraNs(DATE_KEYS, new Date(Number((timeNs - BigInt(ns)) / 1_000_000n)), ns);
}

/** Returns the nanoseconds since 1970 of a Date, with all digits if it is an unchanged Timestamp. */
export function nsOfDate(date: Date): bigint {
  return BigInt(date.getTime()) * 1_000_000n + BigInt(extraNsOf(DATE_KEYS, date));
}

export type Properties = Record<string, unknown>;

/** Returns the value that stands for a message with these fields. */
export function valueOf(message: Message, fields: Properties): unknown {
  const { seconds, nanos } = fields as { seconds: bigint; nanos: number };
  const [only] = Object.values(fields);
  switch (message.form) {
    case "plain":
      return fields;
    case "timestamp":
      return dateOfNs(seconds * 1_000_000_000n + BigInt(nanos));
    case "duration":
      return Number(seconds) * 1000 + nanos / NS_PER_MS;
    case "wrapper":
      return only;
    case "struct":
      return Object.fromEntries(only as Map<string, unknown>);
    case "value":
      return "nullValue" in fields ? null : (only ?? null);
  }
}

class Reader {
  constructor(
    private readonly layout: Layout,
    private readonly image: Buffer,
  ) {}

  message(message: Message, at: number): unknown {
    const fields: Properties = {};
    for (const field of message.fields) {
      if (field.hasOffset === undefined || this.image[at + field.hasOffset]) fields[field.name] = this.value(field, at);
    }
    return valueOf(message, fields);
  }

  private value(field: Field, base: number): unknown {
    const { image } = this;
    const at = base + field.offset;
    const inline = field.countOffset !== undefined;
    const start = () => (inline ? at : image.readUInt32LE(at));
    const count = () => image.readUInt32LE(inline ? base + field.countOffset! : at + 8);
    const elements = () => Array.from({ length: count() }, (_, i) => this.value(field.element!, start() + i * field.stride!));
    switch (field.kind) {
      case "bool":
        return image[at] !== 0;
      case "int32":
        return image.readInt32LE(at);
      case "uint32":
        return image.readUInt32LE(at);
      case "int64":
        return image.readBigInt64LE(at);
      case "uint64":
        return image.readBigUInt64LE(at);
      case "float":
        return image.readFloatLE(at);
      case "double":
        return image.readDoubleLE(at);
      case "inlineString":
        return image.toString("utf8", at, image.indexOf(0, at));
      case "string":
        return image.toString("utf8", start(), start() + count());
      case "inlineBytes":
      case "bytes":
        return new Uint8Array(image.subarray(start(), start() + count()));
      case "message":
        return this.message(this.layout.messages[field.message!]!, at);
      case "boxed":
        return this.value(field.element!, start());
      case "inlineList":
      case "list":
        return elements();
      case "map": {
        const [key, value] = this.layout.messages[field.element!.message!]!.fields as [Field, Field];
        const entries = Array.from({ length: count() }, (_, i) => start() + i * field.stride!);
        return new Map(entries.map((entry) => [this.value(key, entry), this.value(value, entry)]));
      }
    }
  }
}

export function check(condition: boolean, path: string, wanted: string, value: unknown): asserts condition {
  if (!condition) throw new TypeError(`${path}: expected ${wanted}, got ${inspect(value, { depth: 0, maxStringLength: 40 })}`);
}

export function isObject(value: unknown): value is Properties {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Returns the fields of the message that a value stands for. */
function fieldsOf(message: Message, value: unknown, path: string): Properties {
  switch (message.form) {
    case "plain":
      if (value === undefined && message.fields.length === 0) return {};
      check(isObject(value), path, "an object", value);
      return value;
    case "timestamp": {
      check(value instanceof Date && !Number.isNaN(value.getTime()), path, "a valid Date", value);
      const seconds = BigInt(Math.floor(value.getTime() / 1000));
      return { seconds, nanos: Number(nsOfDate(value) - seconds * 1_000_000_000n) };
    }
    case "duration": {
      check(typeof value === "number" && Number.isFinite(value), path, "a number of milliseconds", value);
      const totalNs = BigInt(Math.trunc(value)) * 1_000_000n + BigInt(Math.round((value % 1) * NS_PER_MS));
      return { seconds: totalNs / 1_000_000_000n, nanos: Number(totalNs % 1_000_000_000n) };
    }
    case "wrapper":
      return { [message.fields[0]!.name]: value };
    case "struct":
      check(isObject(value), path, "an object", value);
      return { fields: new Map(Object.entries(value).filter(([, item]) => item !== undefined)) };
    case "value":
      if (value === null || value === undefined) return { nullValue: 0 };
      check((typeof value) in JSON_FIELDS, path, "a JSON value", value);
      return { [Array.isArray(value) ? "listValue" : JSON_FIELDS[typeof value]!]: value };
  }
}

/** Yields each field that a value sets, with its content and its path for errors. */
export function* setFields(message: Message, value: unknown, path: string): Generator<[Field, unknown, string]> {
  const fields = fieldsOf(message, value, path);
  const chosen = new Map<number, string>();
  for (const field of message.fields) {
    const item = field.name in Object.prototype && !Object.hasOwn(fields, field.name) ? undefined : fields[field.name];
    if (item === undefined) continue;
    if (field.oneof !== undefined) {
      const other = chosen.get(field.oneof);
      if (other !== undefined) throw new TypeError(`${path}.${field.name}: is in a oneof with ${other}; set one of them to undefined`);
      chosen.set(field.oneof, field.name);
    }
    yield [field, item, message.form === "plain" ? `${path}.${field.name}` : path];
  }
}

export function checkInteger(kind: keyof typeof INTEGERS, value: unknown, path: string): bigint {
  const [min, max] = INTEGERS[kind];
  const fits = (typeof min === "bigint" ? typeof value === "bigint" : Number.isInteger(value)) && min <= (value as bigint);
  check(fits && (value as bigint) <= max, path, `${typeof min === "bigint" ? "a bigint" : "an integer"} from ${min} to ${max}`, value);
  return BigInt(value as bigint);
}

class Writer {
  private image = Buffer.alloc(1024);
  private usedBytes = 0;
  private depth = 0;

  constructor(private readonly layout: Layout) {}

  finish(): Buffer {
    return this.image.subarray(0, this.usedBytes);
  }

  allocate(lengthBytes: number): number {
    const at = Math.ceil(this.usedBytes / 8) * 8;
    this.usedBytes = at + lengthBytes;
    if (this.usedBytes > this.image.length) this.image = Buffer.concat([this.image], 2 * this.usedBytes);
    return at;
  }

  message(message: Message, value: unknown, at: number, path: string): void {
    for (const [field, item, itemPath] of setFields(message, value, path)) this.value(field, item, at, itemPath);
  }

  /** Writes the count of a field, and returns where its content goes. */
  private place(field: Field, base: number, count: number, stride: number, path: string): number {
    const inline = field.kind.startsWith("inline");
    if (inline && count > field.limit!) throw new RangeError(`${path}: has a length of ${count}, and at most ${field.limit} is allowed`);
    if (field.countOffset !== undefined) this.image.writeUInt32LE(count, base + field.countOffset);
    if (inline) return base + field.offset;
    const start = this.allocate(count * stride);
    this.image.writeUInt32LE(start, base + field.offset);
    this.image.writeUInt32LE(count, base + field.offset + 8);
    return start;
  }

  private bytes(field: Field, bytes: Uint8Array, base: number, path: string): void {
    const start = this.place(field, base, bytes.length, 1, path);
    this.image.set(bytes, start);
  }

  private elements<Item>(field: Field, items: Item[], base: number, path: string, write: (item: Item, at: number, i: number) => void) {
    const start = this.place(field, base, items.length, field.stride!, path);
    const step = field.kind === "inlineList" || items.length === 0 ? 0 : 1;
    this.depth += step;
    if (this.depth > SPAN_DEPTH_MAX) throw new RangeError(`${path}: is nested more than ${SPAN_DEPTH_MAX} deep, or contains itself`);
    for (const [i, item] of items.entries()) write(item, start + i * field.stride!, i);
    this.depth -= step;
  }

  private value(field: Field, value: unknown, base: number, path: string): void {
    const at = base + field.offset;
    if (field.hasOffset !== undefined) this.image[base + field.hasOffset] = 1;
    switch (field.kind) {
      case "bool":
        check(typeof value === "boolean", path, "a boolean", value);
        return void this.image.writeUInt8(Number(value), at);
      case "int32":
      case "uint32":
        return void this.image.writeUInt32LE(Number(BigInt.asUintN(32, checkInteger(field.kind, value, path))), at);
      case "int64":
      case "uint64":
        return void this.image.writeBigUInt64LE(BigInt.asUintN(64, checkInteger(field.kind, value, path)), at);
      case "float":
      case "double":
        check(typeof value === "number", path, "a number", value);
        return void (field.kind === "float" ? this.image.writeFloatLE(value, at) : this.image.writeDoubleLE(value, at));
      case "inlineString":
      case "string":
        check(typeof value === "string", path, "a string", value);
        check(field.kind === "string" || !value.includes("\0"), path, "a string without U+0000", value);
        return this.bytes(field, Buffer.from(value), base, path);
      case "inlineBytes":
      case "bytes":
        check(value instanceof Uint8Array, path, "a Uint8Array", value);
        return this.bytes(field, value, base, path);
      case "message":
        return this.message(this.layout.messages[field.message!]!, value, at, path);
      case "boxed":
        return this.elements(field, [value], base, path, (item, start) => this.value(field.element!, item, start, path));
      case "inlineList":
      case "list":
        check(Array.isArray(value), path, "an array", value);
        return this.elements(field, value, base, path, (item, start, i) => this.value(field.element!, item, start, `${path}[${i}]`));
      case "map": {
        check(value instanceof Map, path, "a Map", value);
        const [keyField, valueField] = this.layout.messages[field.element!.message!]!.fields as [Field, Field];
        return this.elements(field, [...value], base, path, ([key, item], start) => {
          this.value(keyField, key, start, `${path} (a key)`);
          this.value(valueField, item, start, `${path}[${String(key)}]`);
        });
      }
    }
  }
}

/** Returns the image in hexadecimal. Throws for a value that does not fit the message. */
export function encodeImage(layout: Layout, position: number, value: unknown): string {
  const message = layout.messages[position]!;
  const writer = new Writer(layout);
  writer.message(message, value, writer.allocate(message.bytes), message.name);
  return writer.finish().toString("hex");
}

export function decodeImage(layout: Layout, position: number, hex: string): unknown {
  const message = layout.messages[position]!;
  return new Reader(layout, hex === "" ? Buffer.alloc(message.bytes) : Buffer.from(hex, "hex")).message(message, 0);
}
