// For workers: converts between protobuf and the JavaScript values that an application sees.
import { Buffer } from "node:buffer";
import { check, checkInteger, type Properties, setFields, SPAN_DEPTH_MAX, valueOf } from "./images";
import type { Field, Layout, Message } from "./layout";

enum Wire {
  Varint = 0,
  Fixed64 = 1,
  Delimited = 2,
  Fixed32 = 5,
}

/** One occurrence of a field: a varint, or its bytes. */
type Item = bigint | Buffer;

export function wireOf({ kind, coding }: Field): Wire {
  if (kind === "list" || kind === "inlineList") return Wire.Delimited;
  if (kind === "float" || (coding === "fixed" && kind.endsWith("32"))) return Wire.Fixed32;
  if (kind === "double" || coding === "fixed") return Wire.Fixed64;
  return kind === "bool" || kind.includes("int") ? Wire.Varint : Wire.Delimited;
}

// ---- decoding ----

type UnknownFields = "skip" | "throw";

class Input {
  private at = 0;

  constructor(private readonly bytes: Buffer) {}

  get ended(): boolean {
    return this.at === this.bytes.length;
  }

  varint(): bigint {
    for (let value = 0n, shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.bytes.readUInt8(this.at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw new RangeError("a varint is too long");
  }

  item(wire: Wire): Item {
    if (wire === Wire.Varint) return this.varint();
    const length = wire === Wire.Delimited ? Number(this.varint()) : wire === Wire.Fixed64 ? 8 : wire === Wire.Fixed32 ? 4 : Infinity;
    if (length > this.bytes.length - this.at) throw new RangeError("a field is truncated or malformed");
    return this.bytes.subarray(this.at, (this.at += length));
  }
}

export function decodeNumber(field: Field, item: Item): unknown {
  const { kind, coding } = field;
  if (kind === "float") return (item as Buffer).readFloatLE();
  if (kind === "double") return (item as Buffer).readDoubleLE();
  const raw = typeof item === "bigint" ? item : item.length === 4 ? BigInt(item.readUInt32LE()) : item.readBigUInt64LE();
  if (kind === "bool") return raw !== 0n;
  const value = coding === "zigzag" ? (raw >> 1n) ^ -(raw & 1n) : raw;
  const bits = kind.endsWith("32") ? 32 : 64;
  const integer = kind.startsWith("u") ? BigInt.asUintN(bits, value) : BigInt.asIntN(bits, value);
  return bits === 32 ? Number(integer) : integer;
}

/** Without an item, returns the default value. */
function decodeSingle(layout: Layout, field: Field, item: Item | undefined, unknownFields: UnknownFields): unknown {
  const wire = wireOf(field);
  if (wire !== Wire.Delimited) return decodeNumber(field, item ?? (wire === Wire.Varint ? 0n : Buffer.alloc(8)));
  const bytes = (item as Buffer | undefined) ?? Buffer.alloc(0);
  if (field.kind === "boxed") return decodeSingle(layout, field.element!, bytes, unknownFields);
  if (field.kind === "message") return decodeMessage(layout, field.message!, bytes, unknownFields);
  return field.kind === "string" || field.kind === "inlineString" ? bytes.toString() : new Uint8Array(bytes);
}

/** Unpacks the occurrences of a field whose values are like `single`. */
export function itemsOf(single: Field, repeated: boolean, occurrences: [Wire, Item][]): Item[] {
  const items: Item[] = [];
  for (const [wire, item] of occurrences) {
    if (wire === wireOf(single)) items.push(item);
    else if (!repeated || wire !== Wire.Delimited) throw new TypeError(`the field ${single.name} has another type`);
    else for (const packed = new Input(item as Buffer); !packed.ended;) items.push(packed.item(wireOf(single)));
  }
  return items;
}

function decodeField(layout: Layout, field: Field, occurrences: [Wire, Item][], unknownFields: UnknownFields): unknown {
  const repeated = field.kind === "list" || field.kind === "inlineList" || field.kind === "map";
  const single = repeated ? field.element! : field;
  const items = itemsOf(single, repeated, occurrences);
  if (!repeated) return decodeSingle(layout, field, items.at(-1), unknownFields);
  const values = items.map((item) => decodeSingle(layout, single, item, unknownFields));
  if (field.kind !== "map") return values;
  const valueField = layout.messages[single.message!]!.fields[1]!;
  return new Map(
    (values as Properties[]).map((entry) => [entry["key"], "value" in entry ? entry["value"] : decodeSingle(layout, valueField, undefined, "skip")]),
  );
}

/** Returns the occurrences of each field number. */
export function splitFields(bytes: Buffer): Map<number, [Wire, Item][]> {
  const found = new Map<number, [Wire, Item][]>();
  for (const input = new Input(bytes); !input.ended;) {
    const tag = Number(input.varint());
    if (!found.has(tag >>> 3)) found.set(tag >>> 3, []);
    found.get(tag >>> 3)!.push([tag & 7, input.item(tag & 7)]);
  }
  return found;
}

/** Throws if the bytes are malformed. */
export function decodeMessage(layout: Layout, position: number, bytes: Buffer, unknownFields: UnknownFields = "skip"): unknown {
  const message = layout.messages[position]!;
  const found = splitFields(bytes);
  const fields: Properties = {};
  for (const field of message.fields) {
    const occurrences = found.get(field.number!);
    if (occurrences !== undefined || field.hasOffset === undefined) fields[field.name] = decodeField(layout, field, occurrences ?? [], unknownFields);
    found.delete(field.number!);
  }
  if (unknownFields === "throw" && found.size > 0) throw new TypeError(`${message.name} has no field ${[...found.keys()].join(", ")}`);
  return valueOf(message, fields);
}

// ---- encoding ----

function varint(value: bigint | number): Buffer {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, BigInt(value));
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

function delimited(bytes: Uint8Array): Buffer {
  return Buffer.concat([varint(bytes.length), bytes]);
}

class Encoder {
  private depth = 0;

  constructor(private readonly layout: Layout) {}

  message(message: Message, value: unknown, path: string): Buffer {
    const parts: Buffer[] = [];
    for (const [field, item, itemPath] of setFields(message, value, path)) {
      const tag = varint(field.number! * 8 + wireOf(field));
      const nests = field.kind === "list" || field.kind === "map" || field.kind === "boxed" ? 1 : 0;
      if (this.depth > SPAN_DEPTH_MAX) throw new RangeError(`${itemPath}: is nested more than ${SPAN_DEPTH_MAX} deep, or contains itself`);
      this.depth += nests;
      for (const bytes of this.occurrences(field, item, itemPath)) parts.push(tag, bytes);
      this.depth -= nests;
    }
    return Buffer.concat(parts);
  }

  private occurrences(field: Field, value: unknown, path: string): Buffer[] {
    if (field.kind === "map") {
      check(value instanceof Map, path, "a Map", value);
      return [...value].map(([key, item]) => this.single(field.element!, { key, value: item }, `${path}[${String(key)}]`));
    }
    if (field.kind !== "list" && field.kind !== "inlineList") return [this.single(field.element ?? field, value, path)];
    check(Array.isArray(value), path, "an array", value);
    const elements = Array.from(value, (item, i) => this.single(field.element!, item, `${path}[${i}]`));
    return wireOf(field.element!) === Wire.Delimited || elements.length === 0 ? elements : [delimited(Buffer.concat(elements))];
  }

  private single(field: Field, value: unknown, path: string): Buffer {
    switch (field.kind) {
      case "bool":
        check(typeof value === "boolean", path, "a boolean", value);
        return varint(Number(value));
      case "int32":
      case "uint32":
      case "int64":
      case "uint64": {
        const integer = checkInteger(field.kind, value, path);
        if (field.coding !== "fixed") return varint(field.coding === "zigzag" ? (integer << 1n) ^ (integer >> 63n) : integer);
        return Buffer.from(BigInt64Array.of(integer).buffer, 0, field.kind.endsWith("32") ? 4 : 8);
      }
      case "float":
      case "double":
        check(typeof value === "number", path, "a number", value);
        return Buffer.from((field.kind === "float" ? Float32Array : Float64Array).of(value).buffer);
      case "inlineString":
      case "string":
        check(typeof value === "string", path, "a string", value);
        return delimited(Buffer.from(value));
      case "inlineBytes":
      case "bytes":
        check(value instanceof Uint8Array, path, "a Uint8Array", value);
        return delimited(value);
      default:
        return delimited(this.message(this.layout.messages[field.message!]!, value, path));
    }
  }
}

/** Throws for a value that does not have the message's types. The gateway checks its bounds. */
export function encodeMessage(layout: Layout, position: number, value: unknown): Buffer {
  const message = layout.messages[position]!;
  return new Encoder(layout).message(message, value, message.name);
}
