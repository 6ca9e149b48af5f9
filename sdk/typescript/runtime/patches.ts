// The requests of PATCH routes (lib/schema/patch.h). This file must not use the engine or Node.js.
//
// A patch gives the fields that are its enumerable properties. A call reads them from the object at that moment,
// and the callee gets the same properties. `undefined` gives a field only where the client has sent null.
import { Code, Failure } from "./common";
import type { Field, Kind, Layout, Message, Method } from "./layout";

type Properties = Record<PropertyKey, unknown>;

const GIVEN = "maroonGiven";
const MASK = "updateMask";
/** A property that throws, on a message whose mask is invalid or missing. Among the given fields, it has the number 0. */
export const INVALID = "invalid mask";
/** No message is nested deeper, so a longer path names nothing. */
const PATH_DEPTH_MAX = 32;

/** Marks each message of a patch. It is enumerable, so that spreading copies it. */
export const origin = Symbol("patch");

interface Origin {
  /** The message's fields that were null. */
  nulls: string[];
  /** The text of the mask that the properties reflect. */
  mask: string | undefined;
}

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
}

/** A field with a name such as valueOf is unset if the object only inherits that method. */
function readField(message: Properties, name: string): unknown {
  return typeof message[name] === "function" && !Object.hasOwn(message, name) ? undefined : message[name];
}

function hasValue(message: Properties, { name, hasOffset }: Field): boolean {
  return hasOffset === undefined ? !isDefault(message[name]) : readField(message, name) !== undefined;
}

function maskField(type: Message, { patch }: Method): Field | undefined {
  return patch!.hasMask ? type.fields.find(({ name }) => name === MASK) : undefined;
}

/** Makes the message a patch whose enumerable properties are the given fields. */
type Select = (type: Message, message: Properties, given: Field[]) => void;

function selectFor(mask: string | undefined, cleared: Record<string, true>): Select {
  return (type, message, given) => {
    const nulls = given.filter(({ name }) => readField(message, name) === undefined).map(({ name }) => name);
    for (const name of nulls) [message[name], cleared[name]] = [undefined, true];

    // The `undefined` of a oneof's other members removes the row's member.
    const replacedOneofs = given.filter(({ name, oneof }) => oneof !== undefined && !nulls.includes(name)).map(({ oneof }) => oneof);
    for (const field of type.fields) {
      const isOmitted = Object.hasOwn(message, field.name) && !given.includes(field) && !replacedOneofs.includes(field.oneof);
      if (isOmitted) defineOmitted(message, field.name, message[field.name]);
    }
    message[origin] = { nulls, mask } satisfies Origin;
  };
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
function refuseCopies(message: Properties, reason: string): void {
  const get = () => {
    throw new Failure(Code.InvalidArgument, reason);
  };
  Object.defineProperty(message, INVALID, { get, enumerable: true, configurable: true });
}

/** Selects the fields that the mask names, and the path's variables. */
function applyMask(layout: Layout, method: Method, request: Properties, mask: string[], select: Select): void {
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
      const reason = `${JSON.stringify(path.slice(0, 100))} is not a field of ${rootType.name}; name a map, list or Struct as a whole`;
      refuseCopies(message as Properties, `update_mask: ${reason}`);
      continue;
    }
    named.add(names.join("."));
    for (let count = 1; count < names.length; count++) parents.add(names.slice(0, count).join("."));
  }

  const visit = (type: Message, message: Properties, prefix: string, isWhole: boolean) => {
    const given = type.fields.filter((field) => {
      const { name } = field;
      const path = prefix + (field.protoName ?? name);
      const nested = nestedType(layout, field);
      const isNamed = isWhole || named.has(path);
      const isParent = nested !== undefined && parents.has(path);
      if (isParent && !isNamed && field.oneof === undefined) message[name] = readField(message, name) ?? emptyMessage(nested);
      if (!hasValue(message, field)) return isNamed && name !== GIVEN;

      if (nested !== undefined) visit(nested, message[name] as Properties, `${path}.`, isNamed);
      return isNamed || isParent || outsideBody.includes(bodyPrefix + path);
    });
    select(type, message, given);
  };
  visit(rootType, message as Properties, "", named.has("*"));
}

/** Removes the list of given fields from a request, and returns it. */
export function takeGiven(request: unknown): string | undefined {
  const paths = (request as Properties | null)?.[GIVEN] as string | undefined;
  if (paths !== undefined) delete (request as Properties)[GIVEN];
  return paths;
}

/** Makes the request's enumerable properties those that the client wants to change. Adds the names of nulls to `cleared`. */
export function receivePatch(layout: Layout, method: Method, request: unknown, cleared: Record<string, true> = {}): unknown {
  const { patch } = method;
  if (patch === undefined) return request;
  const paths = takeGiven(request);
  const requestType = layout.messages[method.request]!;
  const mask = patch.hasMask ? ((request as Properties)[MASK] as string[] | undefined) : undefined;
  const isUnmasked = !paths && mask === undefined;
  if (isUnmasked ? !patch.isStrict : !paths && patch.role !== "route") return request;

  const given = new Set(paths?.split(","));
  const select = selectFor(mask?.join(), cleared);
  const masking = maskField(requestType, method);
  if (mask?.length && (!paths || given.has(`${masking!.number}`))) {
    applyMask(layout, method, request as Properties, mask, select);
    return request;
  }

  const visit = (type: Message, message: Properties, prefix: string, names: string) => {
    const pathOf = (field: Field) => names + (field.protoName ?? field.name);
    // Without a list of given fields, the mask is empty, and stands for the fields that have a value.
    const isUnlisted = (field: Field) => !paths || (!prefix && (field === masking || patch.outsideBody.includes(pathOf(field))));
    const fields = type.fields.filter((field) => given.has(`${prefix}${field.number}`) || (hasValue(message, field) && isUnlisted(field)));
    for (const field of fields) {
      const nested = nestedType(layout, field);
      if (nested === undefined || !hasValue(message, field)) continue;
      visit(nested, message[field.name] as Properties, `${prefix}${field.number}.`, `${pathOf(field)}.`);
    }
    select(type, message, fields);
    if (given.has(`${prefix}0`)) refuseCopies(message, `update_mask: it is missing, or a path is not a field of ${type.name}`);
    if (!isUnmasked) return;

    // Protobuf does not tell whether the client omitted such a field, or set it to its default.
    const defaults = type.fields.filter((field) => field.hasOffset === undefined && field.name !== GIVEN && !fields.includes(field));
    const unclear = defaults.map(pathOf).find((path) => path.startsWith(patch.bodyPrefix) && !patch.outsideBody.includes(path));
    const advice = patch.hasMask ? "send update_mask" : "use the PATCH route, or declare update_mask in the request";
    if (unclear !== undefined) refuseCopies(message, `the request does not say whether to keep or clear ${unclear}; ${advice}`);
  };
  visit(requestType, request as Properties, "", "");
  return request;
}

interface Sender {
  /** A test stands for a client, so its `undefined` is null, and its mask is filled. */
  isTest?: boolean;
  /** Its properties name the fields that get their values later. */
  attached?: object;
}

/** Returns the given fields by their numbers and as a mask, and the messages that are patches. */
function listGiven(layout: Layout, method: Method, request: Properties, { isTest = false, attached = {} }: Sender) {
  const { bodyPrefix, outsideBody } = method.patch!;
  const requestType = layout.messages[method.request]!;
  const masking = maskField(requestType, method);
  const given: string[] = [];
  const mask: string[] = [];
  const patches: Properties[] = [];

  const visit = (type: Message, message: Properties, numbers: string, names: string) => {
    const nulls = (message[origin] as Origin | undefined)?.nulls;
    if (nulls !== undefined) patches.push(message);
    if (INVALID in message) given.push(`${numbers}0`);
    for (const field of type.fields) {
      const { name } = field;
      const value = readField(message, name);
      const isEnumerable = Object.getOwnPropertyDescriptor(message, name)?.enumerable;
      const isGiven = value === undefined ? isEnumerable && (isTest || nulls?.includes(name)) : isEnumerable !== false;
      if (field === masking || !(isGiven || (!names && Object.hasOwn(attached, name)))) continue;

      const path = names + (field.protoName ?? name);
      const nested = value && typeof value === "object" ? nestedType(layout, field) : undefined;
      const count = given.push(`${numbers}${field.number}`);
      if (nested !== undefined) visit(nested, value as Properties, `${numbers}${field.number}.`, `${path}.`);
      // The gateway names an empty message, but an external service would erase it.
      const isLeaf = nested === undefined || (isTest && given.length === count);
      if (isLeaf && path.startsWith(bodyPrefix) && !outsideBody.includes(path)) mask.push(path.slice(bodyPrefix.length));
    }
  };
  visit(requestType, request, "", "");
  return { given, mask, patches };
}

/** Adds to a request what gateway/rest/patch.c would, if it contains a patch or the method has a PATCH route. */
export function sendPatch(layout: Layout, method: Method, request: unknown = method.patch && {}, sender: Sender = {}): unknown {
  const { patch } = method;
  if (patch === undefined || typeof request !== "object" || request === null) return request;
  const { given, mask, patches } = listGiven(layout, method, request as Properties, sender);
  if (patches.length === 0 && patch.role !== "route") return request;

  const type = layout.messages[method.request]!;
  const masking = maskField(type, method);
  const sent = Object.fromEntries(type.fields.map(({ name }) => [name, readField(request as Properties, name)]));
  const withGiven = (paths: string[]) => Object.assign(sent, { [GIVEN]: `,${paths.sort().join()},` });

  // The mask decides if it says more than the properties do: the sender has written it, or it is invalid.
  const text = String((masking && sent[MASK]) ?? "");
  const isReflected = patches.some((message) => (message[origin] as Origin).mask === text) && !patches.some((message) => INVALID in message);
  if (text && !isReflected) return patch.role === "external" ? request : withGiven([`${masking!.number}`]);

  // Without that mask, a route would lose a write, so this throws.
  if (patch.role !== "callee") for (const message of patches) Reflect.get(message, INVALID);

  if (masking !== undefined && (sender.isTest || patch.role === "external")) sent[MASK] = mask;
  return withGiven(masking !== undefined && patch.role === "external" ? [...given, `${masking.number}`] : given);
}
