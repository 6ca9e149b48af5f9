// Finds the rows that have a value, in one query. Names come from the catalog, and values are always parameters.
/** @import { Column, Table } from "../../types.js" */
import { quoteName, runSql } from "../../lib/sql.js";
import { contains, fitsInteger, parameter } from "../tables/query.js";

export const TABLE_ROWS_MAX = 20;
const SCANNED_ROWS_MAX = 500_000; // in all tables; the others are searched by their keys and indexes
const SHOWN_COLUMNS_MAX = 12;
const SELECTS_MAX = 400; // SQLite combines at most 500
const PART_MIN_CHARACTERS = 3;

/** @typedef {{table: Table, key: string[], values: Record<string, unknown>, isExact: boolean}} FoundRow `isExact`: the text is its key. */
/** @typedef {[sql: string, value: unknown]} Condition */

/** @param {Table} table */
const shownColumns = (table) =>
  table.columns.filter(({ hidden, type }) => !hidden && type !== "bytes").slice(0, SHOWN_COLUMNS_MAX);

/** Empty if the column cannot have this value. @param {Column} column @param {string} text @returns {Condition[]} */
function equals(column, text) {
  const { type, name } = column;
  if (type !== "string" && !(type?.includes("int") && fitsInteger(type, text))) return [];
  return [[`${quoteName(name)} = ?`, parameter(column, text)]];
}

/** Small integers are rarely references, and parts of numbers mean nothing. @param {Column} column @param {string} text @returns {Condition[]} */
function resembles(column, text) {
  if (column.type === "string" && text.length >= PART_MIN_CHARACTERS && !/^\d+$/.test(text))
    return [contains(quoteName(column.name), text)];
  return column.type?.endsWith("32") ? [] : equals(column, text);
}

/** Each list becomes one select, so that it can use an index. @param {Table} table @param {string} text @param {boolean} scans */
function alternatives(table, text, scans) {
  const columns = table.columns.filter((column) => !column.hidden);
  const leading = [
    table.key.length === 1 || scans ? table.key : [],
    table.indexes.map((index) => index.columns[0]),
  ].flat();
  const indexed = columns.filter(({ name }) => leading.includes(name)).map((column) => equals(column, text));
  return [...indexed, scans ? columns.flatMap((column) => resembles(column, text)) : []].filter((list) => list.length);
}

/** The key as text, with bytes in hexadecimal, and then the start of each shown value. @param {Table} table */
function summary(table) {
  const key = table.key.map((name) =>
    typeOf(table, name) === "bytes" ? `hex(${quoteName(name)})` : `cast(${quoteName(name)} as text)`,
  );
  const values = shownColumns(table).map(({ name }) => `substr(cast(${quoteName(name)} as text), 1, 80)`);
  return `json_array(${[...key, ...values].join(", ")})`;
}

/** @param {Table} table @param {string} name */
const typeOf = (table, name) => table.columns.find((column) => column.name === name)?.type;

/** @param {string} hex */
const toBase64 = (hex) => btoa(hex.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16))));

/** @param {Table} table @param {string[]} texts @param {string} text @returns {FoundRow} */
function toRow(table, texts, text) {
  const key = table.key.map((name, i) => (typeOf(table, name) === "bytes" ? toBase64(texts[i]) : texts[i]));
  const values = shownColumns(table).map(({ name, type }, i) => {
    const value = texts[key.length + i];
    return [name, type === "bool" && value !== null ? value === "1" : value];
  });
  return { table, key, values: Object.fromEntries(values), isExact: key.length === 1 && key[0] === text };
}

/**
 * `unscanned` are the tables that were searched only by key and index, and `cut` those that may have more matches.
 * @param {Table[]} tables @param {string} text @param {AbortSignal} signal
 */
export async function findRows(tables, text, signal) {
  let budget = SCANNED_ROWS_MAX;
  const unscanned = tables
    .toSorted((a, b) => Number(a.rows) - Number(b.rows))
    .filter((table) => (budget -= Number(table.rows)) < 0);
  const selects = tables.flatMap((table, place) =>
    alternatives(table, text, !unscanned.includes(table)).map((conditions) => {
      // The highest keys are usually the newest rows.
      const [[first]] = conditions;
      const index = table.indexes.find(({ columns }) => first === `${quoteName(columns[0])} = ?`);
      const order = index && conditions.length === 1 ? index.columns.map((name) => `${quoteName(name)} desc`) : [];
      return {
        sql:
          `select * from (select ${place}, ${summary(table)} from ${quoteName(table.name)} ` +
          `where ${conditions.map(([sql]) => sql).join(" or ")} ${order.length ? `order by ${order}` : ""} limit ${TABLE_ROWS_MAX + 1})`,
        params: conditions.map(([, value]) => value),
      };
    }),
  );
  /** @type {Map<string, FoundRow>[]} */
  const found = tables.map(() => new Map());
  while (selects.length) {
    const batch = selects.splice(0, SELECTS_MAX);
    const sql = batch.map((select) => select.sql).join(" union all ");
    const params = batch.flatMap((select) => select.params);
    for (const [place, json] of (await runSql(sql, params, SELECTS_MAX * (TABLE_ROWS_MAX + 1), signal)).rows)
      found[Number(place)].set(String(json), toRow(tables[Number(place)], JSON.parse(String(json)), text));
  }
  /** @param {FoundRow} a @param {FoundRow} b */
  const exactFirst = (a, b) => Number(b.isExact) - Number(a.isExact);
  return {
    rows: found.flatMap((rows) => [...rows.values()].sort(exactFirst).slice(0, TABLE_ROWS_MAX)).sort(exactFirst),
    cut: tables.filter((_, place) => found[place].size > TABLE_ROWS_MAX),
    unscanned,
  };
}
