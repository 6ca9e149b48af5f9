// Builds an example request from the gateway's OpenAPI schemas.
/** @import { JsonSchema } from "../../types.js" */

const DEPTH_MAX = 5;

/** @param {JsonSchema} schema */
function exampleString({ format, pattern, enum: values }) {
  if (values) return values[0];
  if (format === "date-time") return `${new Date().toISOString().slice(0, 19)}Z`;
  if (format?.endsWith("int64")) return "0";
  return pattern?.endsWith("s$") ? "0s" : "";
}

/**
 * Returns undefined for a value to leave out.
 * @param {JsonSchema} schema @param {Record<string, JsonSchema>} schemas @param {string[]} parents The enclosing types.
 * @returns {unknown}
 */
function exampleOf(schema, schemas, parents) {
  if (schema.$ref) {
    const name = schema.$ref.slice(schema.$ref.lastIndexOf("/") + 1);
    return parents.includes(name) || parents.length >= DEPTH_MAX
      ? undefined
      : exampleOf(schemas[name] ?? {}, schemas, [...parents, name]);
  }
  switch (schema.type) {
    case "string":
      return exampleString(schema);
    case "integer":
    case "number":
      return 0;
    case "boolean":
      return false;
    case "array":
      return [exampleOf(schema.items ?? {}, schemas, parents)].filter((item) => item !== undefined);
    case "object": {
      if (schema.properties?.["@type"]) return undefined;
      // Only the first member of a oneof remains.
      const excluded = Object.values(schema.dependentSchemas ?? {}).flatMap((rule) => Object.keys(rule.properties));
      const members = Object.entries(schema.properties ?? {}).filter(([name]) => !excluded.includes(name));
      return Object.fromEntries(members.map(([name, member]) => [name, exampleOf(member, schemas, parents)]));
    }
    default:
      return undefined;
  }
}

/** @param {string} type A message's full name. @param {Record<string, JsonSchema>} schemas */
export const exampleRequest = (type, schemas) => JSON.stringify(exampleOf({ $ref: type }, schemas, []) ?? {}, null, 2);
