// The reader's search for calls.
/** @import { FoundCalls, Query, Table } from "../types.js" */
import { getJson } from "./api.js";
import { href } from "./router.js";

/** @param {Query} query @param {AbortSignal} [signal] @returns {Promise<FoundCalls>} */
export const findCalls = (query, signal) => getJson("/v1/calls", query, signal);

/** The states of calls in progress. Empty while the reader serves no data, because nodes may still do. @param {string[]} ids */
export async function loadStates(ids) {
  const found = ids.length ? await findCalls({ id: ids.join(",") }).catch(() => null) : null;
  return new Map(found?.running.map(({ id, state }) => [id, state]));
}

/** The reader records only the rows of tables with a schema, whose columns have numbers. @param {Table} table */
export const hasCalls = (table) => !table.system && table.columns.every((column) => column.number);

/** @param {Table} table @param {unknown[]} key */
export const rowUrl = (table, key) => href(["search", table.name], { key: JSON.stringify(key.map(String)) });
