// Turns the settings of the Tables screen into SQL. Names come from the catalog, and values are parameters
// until `withLiterals` quotes them for the editor.
/** @import { Column, SqlResult, Table } from "../../types.js" */
import { ApiError } from "../../lib/api.js";
import { quoteName } from "../../lib/sql.js";

export const PAGE_ROWS = 50;
export const OPERATORS = ["=", "!=", "<", "<=", ">", ">=", "contains", "is null", "is not null"];

/**
 * @typedef {[column: string, operator: string, value: string]} Filter
 * @typedef {unknown[] | number} Cursor The order's values in the last row of the previous page, or the number of rows to skip.
 * @typedef {{index: string, descending: boolean, filters: Filter[], cursor: Cursor, page: number}} Settings Pages count from 1.
 */

/** @param {Table} table @param {string} name */
function columnOf(table, name) {
  const column = table.columns.find((candidate) => candidate.name === name);
  if (!column) throw new ApiError(400, `${table.name} has no column "${name}".`);
  return column;
}

/** @param {string} type */
const integerRange = (type) => [type.startsWith("u") ? 0n : -(2n ** 63n), 2n ** (type === "uint64" ? 64n : 63n) - 1n];

/** @param {string} type @param {string} text */
export function fitsInteger(type, text) {
  const [least, most] = integerRange(type);
  return (least ? /^-?\d+$/ : /^\d+$/).test(text) && BigInt(text) >= least && BigInt(text) <= most;
}

/** Accepts the standard and the URL-safe alphabet, and returns null for other text. @param {string} text */
function decodeBase64(text) {
  try {
    return atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  } catch {
    return null;
  }
}

/** @param {Column} column @param {unknown} value */
export function parameter({ name, type }, value) {
  const text = String(value).trim();
  /** @param {boolean} valid @param {string} expected */
  const check = (valid, expected) => {
    if (!valid) throw new ApiError(400, `"${text}" is not a value of ${name}, which needs ${expected}.`);
  };
  if (type?.includes("int")) {
    check(fitsInteger(type, text), `a whole number from ${integerRange(type).join(" to ")}`);
    return type === "uint64" ? { uint64: text } : { int64: text };
  }
  if (type === "float" || type === "double") {
    check(text !== "" && Number.isFinite(Number(text)), "a number");
    return Number(text);
  }
  if (type === "bool") {
    check(text === "true" || text === "false", "true or false");
    return text === "true";
  }
  if (type === "bytes") {
    check(decodeBase64(text) !== null, "base64");
    return { bytes: text };
  }
  return type === "string" || type === "json" ? value : text;
}

/**
 * Whether an expression has this text in any case. SQLite's `lower` and `like` know only the cases of ASCII letters.
 * @param {string} expression @param {string} text @returns {[sql: string, pattern: string]}
 */
export function contains(expression, text) {
  const sets = [...text].map((character) => {
    const upper = character.toUpperCase();
    const cases = [character, character.toLowerCase(), upper, upper.toLowerCase(), upper === "Σ" ? "ς" : character];
    const set = new Set(cases.filter((other) => [...other].length === 1));
    return set.size > 1 || "*?[".includes(character) ? `[${[...set].join("")}]` : character;
  });
  return [`cast(${expression} as text) glob ?`, `*${sets.join("")}*`];
}

/** @param {Table} table @param {Filter} filter @returns {[sql: string, ...params: unknown[]]} */
export function condition(table, [name, operator, value]) {
  const column = columnOf(table, name);
  if (!OPERATORS.includes(operator)) throw new ApiError(400, `"${operator}" is not an operator.`);
  if (operator.startsWith("is ")) return [`${quoteName(name)} ${operator}`];
  // A timestamp has a space in SQL where the screen shows a T.
  const shown = column.type === "timestamp" ? `replace(${quoteName(name)}, ' ', 'T') || 'Z'` : quoteName(name);
  // Pasted text often has spaces around it, but so may the stored value.
  const trimmed = String(value).trim() || String(value);
  if (operator === "contains") return contains(shown, trimmed);
  if (column.type === "string" && trimmed !== value && (operator === "=" || operator === "!="))
    return [`${quoteName(name)} ${operator === "=" ? "in" : "not in"} (?, ?)`, value, trimmed];
  return [`${quoteName(name)} ${operator} ?`, parameter(column, value)];
}

/** @param {Table} table @param {Settings} settings */
const orderOf = (table, { index }) =>
  (table.indexes.find((candidate) => candidate.name === index)?.columns ?? table.key).map((name) =>
    columnOf(table, name),
  );

/** @param {Table} table @param {Settings} settings @param {number} [limit] Without it, the query has the rows of all pages. */
export function buildQuery(table, settings, limit) {
  const paged = limit !== undefined;
  const { descending, cursor } = settings;
  const order = orderOf(table, settings);
  const names = order.map((column) => quoteName(column.name));
  const conditions = settings.filters.map((filter) => condition(table, filter));
  if (paged && Array.isArray(cursor)) {
    const beyond = `(${names.join(", ")}) ${descending ? "<" : ">"} (${names.map(() => "?").join(", ")})`;
    conditions.push([beyond, ...order.map((column, i) => parameter(column, cursor[i]))]);
  }
  const sql = [
    `select * from ${quoteName(table.name)}`,
    conditions.length > 0 && `where ${conditions.map(([text]) => text).join(" and ")}`,
    names.length > 0 && `order by ${names.map((name) => (descending ? `${name} desc` : name)).join(", ")}`,
    paged && `limit ${limit}`,
    paged && typeof cursor === "number" && cursor > 0 && `offset ${Math.floor(cursor)}`,
  ];
  return { sql: sql.filter(Boolean).join(" "), params: conditions.flatMap(([, ...params]) => params) };
}

/** @param {unknown} value A result of `parameter`. */
function literal(value) {
  if (typeof value === "string") return `'${value.replaceAll("'", "''")}'`;
  if (typeof value !== "object") return String(value);
  const { int64, uint64, bytes = "" } = /** @type {Record<string, string | undefined>} */ (value);
  const digits = int64 ?? uint64;
  if (digits) return BigInt(digits) < 2n ** 63n ? digits : `uint64('${digits}')`;
  return `x'${[...(decodeBase64(bytes) ?? "")].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join("")}'`;
}

/** Writes the parameters into the statement. @param {ReturnType<typeof buildQuery>} query */
export function withLiterals({ sql, params }) {
  const literals = params.map(literal);
  return sql.replace(/"[^"]*"|\?/g, (token) => (token === "?" ? (literals.shift() ?? "") : token));
}

/** @param {SqlResult} result @param {unknown[]} row @param {string[]} names */
export const valuesOf = (result, row, names) =>
  names.map((name) => row[result.columns.findIndex((column) => column.name === name)]);

/**
 * NULL and NaN do not compare, so an order that may have them counts rows instead.
 * @param {Table} table @param {Settings} settings @param {SqlResult} result @returns {Cursor}
 */
export function nextCursor(table, settings, result) {
  const order = orderOf(table, settings);
  const counts =
    !order.length ||
    order.some(({ nullable, hidden, type }) => nullable || hidden || type === "float" || type === "double");
  return counts
    ? settings.page * PAGE_ROWS
    : valuesOf(
        result,
        result.rows[result.rows.length - 1],
        order.map(({ name }) => name),
      );
}
