// The requests of PATCH routes (lib/schema/patch.h). This file must not use the engine or Node.js.
import type { Field, Layout, Message, Method } from "./layout";

type Properties = Record<PropertyKey, unknown>;

const GIVEN = "maroonGiven";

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

/** Defines a property that spreading skips, until the author assigns it. */
export function defineOmitted(message: Properties, name: string, value: unknown): void {
  const set = (assigned: unknown) => Object.defineProperty(message, name, { value: assigned, writable: true, enumerable: true });
  Object.defineProperty(message, name, { get: () => value, set, enumerable: false, configurable: true });
  if (!(omitted in message)) Object.defineProperty(message, omitted, { value: [] });
  (message[omitted] as string[]).push(name);
}

/** Makes the request's enumerable properties those that the client has sent. Adds the names of nulls to `cleared`. */
export function receivePatch(layout: Layout, method: Method, request: unknown, cleared: Record<string, true> = {}): unknown {
  if (method.patch === undefined) return request;
  const paths = (request as Properties)[GIVEN] as string | undefined;
  delete (request as Properties)[GIVEN];
  if (!paths) return request;

  const given = new Set(paths.split(","));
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
  visit(layout.messages[method.request]!, request as Properties, "");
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
      if (field === undefined) continue;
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
  if (patch.hasMask) sent["updateMask"] ??= mask;
  return sent;
}
