// The reader's SQL routes.
/** @import { SqlResult, Table } from "../types.js" */
import { ApiError, getJson, postJson } from "./api.js";

/** @param {string} name */
export const quoteName = (name) => `"${name.replaceAll('"', '""')}"`;

/** @param {AbortSignal} signal @returns {Promise<Table[]>} */
export async function loadTables(signal) {
  /** @type {{tables: Table[]}} */
  const { tables } = await getJson("/v1/tables", {}, signal);
  /** Deployed applications come before built-in ones. @param {Table} table */
  const rank = (table) => (table.system ? 2 : Number(table.version) > 0 ? 0 : 1);
  return tables.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));
}

/** A query that fails late aborts its response, whose last bytes may have the message. @param {Response} response */
async function readResult(response) {
  const reader = response.body?.getReader();
  /** @type {Uint8Array<ArrayBuffer>[]} */
  const chunks = [];
  try {
    for (let part = await reader?.read(); part?.value; part = await reader?.read()) chunks.push(part.value);
  } catch (error) {
    if (error instanceof DOMException && error.name === "AbortError") throw error;
    const tail = await new Blob(chunks).slice(-2048).text();
    const [, json, plain] = /"error": ?("(?:[^"\\]|\\.)*")\}\s*$|\ufffd([^\ufffd]+)$/.exec(tail) ?? [];
    throw new ApiError(500, json ? JSON.parse(json) : (plain ?? "The query failed after it had returned some rows."));
  }
  return new Blob(chunks, { type: response.headers.get("content-type") ?? "" });
}

/** @param {string} sql @param {unknown[]} params @param {number} maxRows @param {AbortSignal} signal @returns {Promise<SqlResult>} */
export async function runSql(sql, params, maxRows, signal) {
  return JSON.parse(await (await readResult(await postJson("/v1/sql", { sql, params, maxRows }, signal))).text());
}

/** Saves the whole result as a file. @param {string} sql @param {unknown[]} params @param {string} name @param {AbortSignal} signal */
export async function downloadCsv(sql, params, name, signal) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await readResult(await postJson("/v1/sql", { sql, params, format: "csv" }, signal)));
  link.download = `${name}.csv`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
