// Decodes a protobuf FileDescriptorSet, as far as the Applications screen shows it.

/**
 * @typedef {{name: string, number: number, type: string, limit: string}} Field
 * @typedef {{name: string, fields: string[], unique: boolean}} Index
 * @typedef {{name: string, fields: Field[], key: string[], indexes: Index[], expires: string}} Message A table if it has a key.
 * @typedef {{name: string, request: string, response: string, kinds: string[], every: string, allow: string[]}} Method
 * @typedef {{messages: Message[], enums: {name: string, values: string[]}[], methods: Method[]}} Schema
 */

const SCALARS = [
  "",
  "double",
  "float",
  "int64",
  "uint64",
  "int32",
  "fixed64",
  "fixed32",
  "bool",
  "string",
  "group",
  "",
  "bytes",
  "uint32",
  "",
  "sfixed32",
  "sfixed64",
  "sint32",
  "sint64",
];
const OPTION = 50700; // maroon/options.proto numbers its options from 50701

/** The fields of one encoded message, by number. */
class Wire {
  /** @type {[number, number | Uint8Array][]} */
  #fields = [];

  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    let at = 0;
    const varint = () => {
      let value = 0;
      for (let scale = 1; at < bytes.length; scale *= 128) {
        value += (bytes[at] & 127) * scale;
        if (bytes[at++] < 128) break;
      }
      return value;
    };
    while (at < bytes.length) {
      const tag = varint();
      const length = tag % 8 === 0 ? -1 : tag % 8 === 2 ? varint() : tag % 8 === 1 ? 8 : 4;
      this.#fields.push([Math.floor(tag / 8), length < 0 ? varint() : bytes.subarray(at, (at += length))]);
    }
  }

  /** @param {number} number */
  #chunks = (number) =>
    this.#fields.flatMap(([own, value]) => (own === number && typeof value !== "number" ? [value] : []));
  /** @param {number} number */
  integer = (number) => Number(this.#fields.findLast(([own]) => own === number)?.[1] ?? 0);
  /** @param {number} number */
  texts = (number) => this.#chunks(number).map((chunk) => new TextDecoder().decode(chunk));
  /** @param {number} number */
  text = (number) => this.texts(number).at(-1) ?? "";
  /** @param {number} number @returns {Wire[]} */
  list = (number) => this.#chunks(number).map((chunk) => new Wire(chunk));
  /** Occurrences of a single message are merged. @param {number} number @returns {Wire} */
  message = (number) => new Wire(Uint8Array.from(this.#chunks(number).flatMap((chunk) => [...chunk])));
}

/** @param {string} name */
const lastName = (name) => name.slice(name.lastIndexOf(".") + 1);

/** @param {Wire} field */
const typeOf = (field) => lastName(field.text(6)) || SCALARS[field.integer(5)];

/** @param {Wire} field @param {Wire} message @returns {Field} */
function readField(field, message) {
  const entry = message.list(3).find((nested) => nested.text(1) === typeOf(field) && nested.message(7).integer(7));
  const label = field.integer(4) === 3 ? "repeated " : field.integer(17) ? "optional " : "";
  const [maxBytes, maxCount] = [1, 2].map((option) => field.message(8).integer(OPTION + option));
  return {
    name: field.text(1),
    number: field.integer(3),
    type: entry ? `map<${entry.list(2).map(typeOf).join(", ")}>` : label + typeOf(field),
    limit: [maxCount, maxBytes && `${maxBytes} bytes`].filter(Boolean).join(", "),
  };
}

/** @param {Wire[]} messages @param {Wire[]} enums @param {string} scope @param {Schema} schema */
function addTypes(messages, enums, scope, schema) {
  for (const type of enums)
    schema.enums.push({ name: scope + type.text(1), values: type.list(2).map((value) => value.text(1)) });
  for (const message of messages.filter((type) => !type.message(7).integer(7))) {
    const table = message.message(7).message(OPTION + 1);
    schema.messages.push({
      name: scope + message.text(1),
      fields: message.list(2).map((field) => readField(field, message)),
      key: table.texts(1),
      indexes: table
        .list(2)
        .map((index) => ({ name: index.text(1), fields: index.texts(2), unique: Boolean(index.integer(3)) })),
      expires: table.text(6),
    });
    addTypes(message.list(3), message.list(4), `${scope}${message.text(1)}.`, schema);
  }
}

/** @param {Wire} method @param {Wire} service @param {string} scope @returns {Method} */
function readMethod(method, service, scope) {
  const options = method.message(4);
  const kinds = {
    external: service.message(3).integer(OPTION + 1),
    stream: method.integer(6),
    read: options.integer(34) === 1,
    durable: options.integer(OPTION + 1),
    internal: options.integer(OPTION + 2),
    scheduled: options.text(OPTION + 3),
  };
  return {
    name: `${scope}${service.text(1)}/${method.text(1)}`,
    request: lastName(method.text(2)),
    response: lastName(method.text(3)),
    kinds: Object.entries(kinds).flatMap(([kind, applies]) => (applies ? [kind] : [])),
    every: kinds.scheduled,
    allow: options.texts(OPTION + 4),
  };
}

/** The application's own file is the last one in the set. @param {string} base64 @returns {Schema} */
export function decodeSchema(base64) {
  const files = new Wire(Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))).list(1);
  /** @type {Schema} */
  const schema = { messages: [], enums: [], methods: [] };
  for (const file of files.filter((candidate) => !/^(google|maroon)\//.test(candidate.text(1)))) {
    addTypes(file.list(4), file.list(5), "", schema);
  }
  const own = files.at(-1);
  schema.methods =
    own
      ?.list(6)
      .flatMap((service) => service.list(2).map((method) => readMethod(method, service, `${own.text(2)}.`))) ?? [];
  return schema;
}
