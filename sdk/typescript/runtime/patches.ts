// The requests of PATCH routes (lib/schema/patch.h). This file must not use the engine or Node.js.
import { Code, Failure } from "./common";
import type { Field, Kind, Layout, Message, Method } from "./layout";

type Properties = Record<PropertyKey, unknown>;
/** The names of the fields that a request has set to null. */
export type Cleared = Record<string, true>;

const GIVEN = "maroonGiven";
const MASK = "updateMask";
/** No message is nested deeper, so a longer path names nothing. */
const PATH_DEPTH_MAX = 32;

/** On a message of a patch: the names of the properties that are not enumerable, for structuredClone. */
export const omitted = Symbol("omitted");
/** On a mask that was filled from the given fields: its text at that time. */
const filled = Symbol("filled");
type Mask = string[] & { [filled]?: string };

/** Returns the field's type if it is a single message with properties. */
function nestedType(layout: Layout, field: Field): Message | undefined {
  const position = (field.kind === "boxed" ? field.element! : field).message;
  const type = position === undefined ? undefined : layout.messages[position];
  return type?.form === "plain" ? type : undefined;
}

function isDefault(value: unknown): boolean {
  return !value || (value instanceof Map ? value.size : (value as unknown[]).length) === 0;
}

function defaultOf(kind: Kind): unknown {
  if (kind === "map") return new Map();
  if (kind === "list" || kind === "inlineList") return [];
  if (kind === "bytes" || kind === "inlineBytes") return new Uint8Array();
  if (kind === "string" || kind === "inlineString") return "";
  if (kind === "int64" || kind === "uint64") return 0n;
  return kind === "bool" ? false : 0;
}

function emptyMessage({ fields }: Message): Properties {
  return Object.fromEntries(fields.filter(({ hasOffset }) => hasOffset === undefined).map(({ name, kind }) => [name, defaultOf(kind)]));
}

/** Defines a property that spreading skips, until the author assigns it. */
export function defineOmitted(message: Properties, name: string, value: unknown): void {
  const set = (assigned: unknown) => Object.defineProperty(message, name, { value: assigned, writable: true, enumerable: true });
  Object.defineProperty(message, name, { get: () => value, set, enumerable: false, configurable: true });
  if (!(omitted in message)) Object.defineProperty(message, omitted, { value: [] });
  (message[omitted] as string[]).push(name);
}

/** Returns the .proto names of the fields on a path, which may also have their JSON names. */
function resolvePath(layout: Layout, root: Message, path: string): string[] | undefined {
  const names: string[] = [];
  let type: Message | undefined = root;
  for (const part of path.split(".")) {
    const camel = part.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
    const fields: Field[] = type?.fields ?? [];
    const field = fields.find(({ name, protoName }) => (protoName ?? name) === part) ?? fields.find(({ name }) => name === camel);
    if (field === undefined || field.name === GIVEN || names.length === PATH_DEPTH_MAX) return undefined;
    names.push(field.protoName ?? field.name);
    type = nestedType(layout, field);
  }
  return names;
}

/** Makes copying the message fail, since the copy would lose a write. A method that interprets the mask itself makes none. */
function refuseCopies(type: Message, message: Properties, path: string): void {
  const get = () => {
    const text = `update_mask: ${JSON.stringify(path.slice(0, 100))} is not a field of ${type.name}; name a map, list or Struct as a whole`;
    throw new Failure(Code.InvalidArgument, text);
  };
  Object.defineProperty(message, "invalid mask", { get, enumerable: true, configurable: true });
}

/** Makes the enumerable properties of the updated message those that the mask names, and the path's variables. */
function applyMask(layout: Layout, method: Method, request: Properties, mask: string[], cleared: Cleared): void {
  const { bodyPrefix, outsideBody } = method.patch!;
  const type = layout.messages[method.request]!;
  const root = type.fields.find(({ name, protoName }) => `${protoName ?? name}.` === bodyPrefix);
  const [rootType, message] = root === undefined ? [type, request] : [nestedType(layout, root), request[root.name]];
  if (rootType === undefined || message === undefined) return;

  const named = new Set<string>();
  const parents = new Set<string>();
  for (const path of mask) {
    const names = path === "*" ? [path] : resolvePath(layout, rootType, path);
    if (names === undefined) {
      refuseCopies(rootType, message as Properties, path);
      continue;
    }
    named.add(names.join("."));
    for (let count = 1; count < names.length; count++) parents.add(names.slice(0, count).join("."));
  }

  const visit = (type: Message, message: Properties, prefix: string, isWhole: boolean) => {
    const replacedOneofs: unknown[] = [];
    const hidden: Field[] = [];
    for (const field of type.fields) {
      const { name } = field;
      const path = prefix + (field.protoName ?? name);
      const nested = nestedType(layout, field);
      const isNamed = isWhole || named.has(path);
      const isParent = !isNamed && nested !== undefined && parents.has(path);
      let value = Object.hasOwn(message, name) ? message[name] : undefined;
      if (isParent && field.oneof === undefined) value ??= emptyMessage(nested);

      if (value !== undefined && (isNamed || isParent)) {
        message[name] = value;
        if (field.oneof !== undefined) replacedOneofs.push(field.oneof);
      } else if (isNamed && name !== GIVEN) {
        message[name] = undefined;
        cleared[name] = true;
      } else if (Object.hasOwn(message, name) && (isDefault(value) || !outsideBody.includes(bodyPrefix + path))) {
        hidden.push(field);
      }
      if (value !== undefined && nested !== undefined) visit(nested, value as Properties, `${path}.`, isNamed);
    }
    // The `undefined` of a oneof's other members removes the row's member.
    for (const { name, oneof } of hidden) if (!replacedOneofs.includes(oneof)) defineOmitted(message, name, message[name]);
  };
  visit(rootType, message as Properties, "", named.has("*"));
}

/** Makes the request's enumerable properties those that the client wants to change. Adds the names of nulls to `cleared`. */
export function receivePatch(layout: Layout, method: Method, request: unknown, cleared: Cleared = {}): unknown {
  if (method.patch === undefined) return request;
  const paths = (request as Properties)[GIVEN] as string | undefined;
  delete (request as Properties)[GIVEN];
  const given = new Set(paths?.split(","));
  const requestType = layout.messages[method.request]!;
  const mask = method.patch.hasMask ? ((request as Properties)[MASK] as Mask | undefined) : undefined;
  if (mask !== undefined && paths && !given.has(`${requestType.fields.find(({ name }) => name === MASK)!.number}`)) {
    Object.defineProperty(mask, filled, { value: mask.join() });
  } else if (mask?.length) {
    applyMask(layout, method, request as Properties, mask, cleared);
    return request;
  }
  if (!paths && mask === undefined) return request; // An empty mask stands for the fields that have a value.

  const visit = (type: Message, message: Properties, prefix: string) => {
    for (const field of type.fields) {
      const { name } = field;
      const path = `${prefix}${field.number}`;
      const value = Object.hasOwn(message, name) ? message[name] : undefined;
      if (!given.has(path)) {
        if (field.hasOffset === undefined && name !== GIVEN && isDefault(value)) defineOmitted(message, name, value);
      } else if (value === undefined) {
        message[name] = undefined;
        cleared[name] = true;
      }
      const nested = nestedType(layout, field);
      if (nested !== undefined && value !== undefined && (!paths || given.has(path))) visit(nested, value as Properties, `${path}.`);
    }
  };
  visit(requestType, request as Properties, "");
  return request;
}

/**
 * Adds to a request what gateway/rest/patch.c would, from its enumerable properties. In a test, `undefined` stands for
 * null. A method or action passes its own `cleared`: only those fields can be null, and it sends a mask only if it has one.
 * The fields in `attached` get their values later.
 */
export function sendPatch(layout: Layout, method: Method, request: unknown = method.patch && {}, cleared?: Cleared, attached: object = {}): unknown {
  const { patch } = method;
  if (patch === undefined || typeof request !== "object" || request === null) return request;
  const ownMask = patch.hasMask ? ((request as Properties)[MASK] as Mask | undefined) : undefined;
  if (ownMask?.length && ownMask[filled] !== String(ownMask)) return request;

  const given: string[] = [];
  const mask: string[] = [];
  const copy = (type: Message, message: object, numbers: string, names: string) => {
    const sent: Properties = { ...message };
    for (const name of Object.keys(names ? sent : { ...sent, ...attached })) {
      const field = type.fields.find((candidate) => candidate.name === name);
      const value = sent[name];
      const isSet = value !== undefined || cleared === undefined || cleared[name] === true || (!names && Object.hasOwn(attached, name));
      if (field === undefined || !isSet || (!names && patch.hasMask && name === MASK)) continue;

      const path = names + (field.protoName ?? name);
      const nested = value ? nestedType(layout, field) : undefined;
      const count = given.push(`${numbers}${field.number}`);
      if (nested !== undefined) sent[name] = copy(nested, value!, `${numbers}${field.number}.`, `${path}.`);
      const isInBody = path.startsWith(patch.bodyPrefix) && !patch.outsideBody.includes(path);
      if (isInBody && given.length === count) mask.push(path.slice(patch.bodyPrefix.length));
    }
    return sent;
  };

  const sent = copy(layout.messages[method.request]!, request, "", "");
  sent[GIVEN] = `,${given.sort().join()},`;
  if (patch.hasMask && (cleared === undefined || ownMask !== undefined)) sent[MASK] = mask;
  return sent;
}
