// Turns the settings of the Tables screen into SQL. Names come from the catalog, and values are always parameters.
/** @import { Column, SqlResult, Table } from "../../types.js" */
import { ApiError } from "../../lib/api.js";
import { quoteName } from "../../lib/sql.js";

export const PAGE_ROWS = 50;
export const OPERATORS = ["=", "!=", "<", "<=", ">", ">=", "contains", "is null", "is not null"];

/**
 * @typedef {[column: string, operator: string, value: string]} Filter
 * @typedef {unknown[] | number} Cursor The order's values in the last row of the previous page, or the number of rows to skip.
 * @typedef {{index: string, descending: boolean, filters: Filter[], cursor: Cursor}} Settings
 */

/** @param {Table} table @param {string} name */
function columnOf(table, name) {
  const column = table.columns.find((candidate) => candidate.name === name);
  if (!column) throw new ApiError(400, `${table.name} has no column "${name}".`);
  return column;
}

/** @param {Column} column @param {unknown} value */
export function parameter({ name, type }, value) {
  const text = String(value).trim();
  /** @param {boolean} valid @param {string} expected */
  const check = (valid, expected) => {
    if (!valid) throw new ApiError(400, `"${text}" is not a value of ${name}, which needs ${expected}.`);
  };
  if (type?.includes("int")) {
    check(
      (type.startsWith("u") ? /^\d+$/ : /^-?\d+$/).test(text),
      type.startsWith("u") ? "a whole number from 0 up" : "a whole number",
    );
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
  return type === "bytes" ? { bytes: text } : value;
}

/** @param {Table} table @param {Filter} filter @returns {[sql: string, ...params: unknown[]]} */
export function condition(table, [name, operator, value]) {
  const column = columnOf(table, name);
  if (!OPERATORS.includes(operator)) throw new ApiError(400, `"${operator}" is not an operator.`);
  if (operator.startsWith("is ")) return [`${quoteName(name)} ${operator}`];
  // A timestamp has a space in SQL where the screen shows a T.
  const shown = column.type === "timestamp" ? `replace(${quoteName(name)}, ' ', 'T') || 'Z'` : quoteName(name);
  if (operator === "contains") return [`instr(lower(${shown}), lower(?))`, value];
  return [`${quoteName(name)} ${operator} ?`, parameter(column, value)];
}

/** @param {Table} table @param {Settings} settings */
const orderOf = (table, { index }) =>
  (table.indexes.find((candidate) => candidate.name === index)?.columns ?? table.key).map((name) =>
    columnOf(table, name),
  );

/** @param {Table} table @param {Settings} settings @param {boolean} paged */
export function buildQuery(table, settings, paged) {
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
    paged && `limit ${PAGE_ROWS + 1}`,
    paged && typeof cursor === "number" && cursor > 0 && `offset ${Math.floor(cursor)}`,
  ];
  return { sql: sql.filter(Boolean).join(" "), params: conditions.flatMap(([, ...params]) => params) };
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
    ? Number(settings.cursor) + PAGE_ROWS
    : valuesOf(
        result,
        result.rows[result.rows.length - 1],
        order.map(({ name }) => name),
      );
}
