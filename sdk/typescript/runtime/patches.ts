// The requests of PATCH routes (lib/schema/patch.h). This file must not use the engine or Node.js.
import type { Field, Kind, Layout, Message, Method } from "./layout";

type Properties = Record<PropertyKey, unknown>;

const GIVEN = "maroonGiven";
const MASK = "updateMask";
/** No message is nested deeper, so a longer path names nothing. */
const PATH_DEPTH_MAX = 32;

/** On a message of a patch: the names of the properties that are not enumerable, for structuredClone. */
export const omitted = Symbol("omitted");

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

/** Makes the enumerable properties of the updated message those that the mask names, and the path's variables. */
function applyMask(layout: Layout, method: Method, request: Properties, mask: string[], cleared: Record<string, true>): void {
  const { bodyPrefix, outsideBody } = method.patch!;
  const named = new Set(mask);
  const parents = new Set<string>();
  for (const path of mask) {
    const names = path.split(".");
    for (let count = 1; count < names.length && names.length <= PATH_DEPTH_MAX; count++) parents.add(names.slice(0, count).join("."));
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

  const type = layout.messages[method.request]!;
  const root = type.fields.find(({ name, protoName }) => `${protoName ?? name}.` === bodyPrefix);
  const [rootType, message] = root === undefined ? [type, request] : [nestedType(layout, root), request[root.name]];
  if (rootType !== undefined && message !== undefined) visit(rootType, message as Properties, "", named.has("*"));
}

/** Makes the request's enumerable properties those that the client wants to change. Adds the names of nulls to `cleared`. */
export function receivePatch(layout: Layout, method: Method, request: unknown, cleared: Record<string, true> = {}): unknown {
  if (method.patch === undefined) return request;
  const paths = (request as Properties)[GIVEN] as string | undefined;
  delete (request as Properties)[GIVEN];
  const given = new Set(paths?.split(","));
  const requestType = layout.messages[method.request]!;
  const mask = method.patch.hasMask ? ((request as Properties)[MASK] as string[] | undefined) : undefined;
  if (mask?.length && (!paths || given.has(`${requestType.fields.find(({ name }) => name === MASK)!.number}`))) {
    applyMask(layout, method, request as Properties, mask, cleared);
    return request;
  }
  if (!paths) return request;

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
      } else {
        const nested = nestedType(layout, field);
        if (nested !== undefined) visit(nested, value as Properties, `${path}.`);
      }
    }
  };
  visit(requestType, request as Properties, "");
  return request;
}

/** For tests: adds to a request what gateway/rest/patch.c would. A property that is `undefined` stands for null. */
export function sendPatch(layout: Layout, { patch, request: position }: Method, request: unknown = patch && {}): unknown {
  if (patch === undefined || typeof request !== "object" || request === null) return request;

  let given = ",";
  const mask: string[] = [];
  const visit = (type: Message, message: object, numbers: string, names: string) => {
    for (const [name, value] of Object.entries(message as Properties)) {
      const field = type.fields.find((candidate) => candidate.name === name);
      if (field === undefined || (message === request && name === MASK && value === undefined)) continue;
      const path = names + (field.protoName ?? name);
      const nested = nestedType(layout, field);
      const isInBody = path.startsWith(patch.bodyPrefix) && !patch.outsideBody.includes(path);
      given += `${numbers}${field.number},`;
      if (nested !== undefined && value && Object.keys(value).length > 0) visit(nested, value, `${numbers}${field.number}.`, `${path}.`);
      else if (isInBody && path !== "update_mask") mask.push(path.slice(patch.bodyPrefix.length));
    }
  };
  visit(layout.messages[position]!, request, "", "");

  const sent: Properties = { ...request, [GIVEN]: given };
  if (patch.hasMask) sent[MASK] ??= mask;
  return sent;
}
