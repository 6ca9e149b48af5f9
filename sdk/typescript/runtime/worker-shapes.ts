// A worker serves a call of another version only if they can exchange both messages without losing or inventing a value.
//
// The header Maroon-Shapes describes the call's messages; gateway/outside/requests.c has its format.
import type { Buffer } from "node:buffer";
import type { Field, Layout, Method } from "./layout";
import { decodeNumber, itemsOf, splitFields, wireOf } from "./protobuf";

/** One value of a field. Only the worker's own fields have names. */
type Value = Field & { repeated: boolean };
/** A message's fields, by number. */
type Shape = Map<number, Value>;

/** A message as one side knows it. */
interface Side {
  shapes: Shape[];
  position: number;
}

const isInteger = ({ kind }: Value) => kind.includes("int");
const nested = ({ shapes }: Side, value: Value): Side => ({ shapes, position: value.message! });
const encodingOf = (value: Value) => `${value.repeated} ${value.coding} ${isInteger(value) ? wireOf(value) : value.kind}`;

function ownValue(field: Field): Value {
  let single = field;
  while (single.element !== undefined) single = single.element;
  const kind = single.kind === "inlineString" ? "string" : single.kind === "inlineBytes" ? "bytes" : single.kind;
  return { ...single, ...field, kind, repeated: field.element !== undefined && field.kind !== "boxed" };
}

export function ownShapes({ messages }: Layout): Shape[] {
  return messages.map(({ fields }) => new Map(fields.map((field) => [field.number!, ownValue(field)])));
}

/** Expands "3..5" or "7". */
function parseRun(text: string): number[] {
  const [first = 0, last = first] = text.split("..").map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}

function parseField(text: string): [number, Value] {
  const [number = "", kind, ...details] = text.split(" ");
  const value: Value = { name: "", offset: 0, kind: kind === "enum" ? "int32" : (kind as Field["kind"]), repeated: number.endsWith("*") };
  if (kind === "enum") value.values = Object.fromEntries(details.flatMap(parseRun).map((each) => [each, each]));
  else if (kind === "message") value.message = Number(details[0]);
  else if (details[0] === "zigzag" || details[0] === "fixed") value.coding = details[0];
  return [parseInt(number), value];
}

/** Returns the first value in `bytes` that would mean something else to `reader`. */
function findLoss(bytes: Buffer, writer: Side, reader: Side): string | undefined {
  const [written, read] = [writer.shapes[writer.position], reader.shapes[reader.position]];
  if (written === undefined || read === undefined) return undefined;
  for (const [number, occurrences] of splitFields(bytes)) {
    const [from, to] = [written.get(number), read.get(number)];
    if (from === undefined) continue;
    if (to === undefined) {
      if (from.oneof !== undefined && [...written].some(([other, { oneof }]) => oneof === from.oneof && read.has(other))) return `the choice ${from.name}`;
      continue;
    }

    for (const item of itemsOf(from, from.repeated, occurrences)) {
      const loss = from.kind === "message" ? findLoss(item as Buffer, nested(writer, from), nested(reader, to)) : undefined;
      if (loss !== undefined) return loss;
      if (!isInteger(from)) continue;
      const value = String(decodeNumber(from, item));
      const knows = ({ values }: Value) => values === undefined || Object.values(values).includes(Number(value));
      if (value !== String(decodeNumber(to, item)) || (knows(from) && !knows(to))) return `this value of ${from.name || to.name}`;
    }
  }
  return undefined;
}

/** Compares one call's messages with the worker's. Older gateways send no header. Each method returns a problem, if there is one. */
export class Exchange {
  private readonly theirs: Shape[];

  constructor(
    private readonly layout: Layout,
    private readonly own: Shape[],
    private readonly method: Method,
    private readonly header: string,
    private readonly isOwnVersion: boolean,
  ) {
    const messages = header.split(";").slice(0, -1);
    this.theirs = messages.map((message) => new Map(message.split(",").filter(Boolean).map(parseField)));
  }

  /** Before the action starts. */
  checkRequest(body: Buffer): string | undefined {
    const mismatch = this.compare(this.method.request, 0, true, new Set()) ?? this.compare(this.method.response, 1, false, new Set());
    if (mismatch !== undefined) return mismatch;
    const loss = findLoss(body, { shapes: this.theirs, position: 0 }, { shapes: this.own, position: this.method.request });
    return loss && `the worker lacks ${loss}`;
  }

  checkResponse(body: Buffer): string | undefined {
    const loss = findLoss(body, { shapes: this.own, position: this.method.response }, { shapes: this.theirs, position: 1 });
    return loss && `the call's version lacks ${loss}`;
  }

  private compare(ownPosition: number, position: number, isRequest: boolean, seen: Set<string>): string | undefined {
    const [own, theirs, { name }] = [this.own[ownPosition]!, this.theirs[position], this.layout.messages[ownPosition]!];
    if (theirs === undefined) return this.header && !this.isOwnVersion ? `${name} is too large to compare with another version's` : undefined;
    if (seen.has(`${ownPosition} ${position}`)) return undefined;
    seen.add(`${ownPosition} ${position}`);
    const missing = isRequest ? undefined : [...theirs.keys()].find((number) => !own.has(number));
    if (missing !== undefined) return `the worker's ${name} has no field ${missing}, which the call reads`;

    for (const [number, field] of own) {
      const other = theirs.get(number);
      const canBeUnset = field.hasOffset !== undefined || field.repeated || field.kind === "message";
      if (other === undefined && isRequest && !canBeUnset) return `the call's version lacks ${name}.${field.name}, which is not optional`;
      if (other === undefined) continue;
      if (encodingOf(field) !== encodingOf(other)) return `the call's version has another type for ${name}.${field.name}`;
      const mismatch = field.kind === "message" ? this.compare(field.message!, other.message!, isRequest, seen) : undefined;
      if (mismatch !== undefined) return mismatch;
    }
    return undefined;
  }
}
