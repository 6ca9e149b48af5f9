// Shows application data: query results, changed rows and log lines.
/** @import { CallState, Child, Column, LogLine, RowEvent, SqlResult, Tone } from "../types.js" */
import { h } from "../lib/dom.js";
import { bytes, visible } from "../lib/format.js";
import { href } from "../lib/router.js";
import { showDialog } from "./dialogs.js";
import { jsonView } from "./json.js";
import { badge, table } from "./widgets.js";

const CELL_MAX_CHARACTERS = 200;

/** @param {string} id */
export const callLink = (id) => h("a.mono", { href: href(["calls", id]) }, id);

/** Says why a call is failing, if it is. @param {CallState} [state] */
export const problemMark = (state) =>
  state?.problem && h("p.problem", badge(state.problem, "bad"), " ", visible((state.reason ?? "").split("\n")[0]));

/** @param {unknown} value @returns {Child} */
function cell(value) {
  if (value === null || value === "") return h("span.absent", value === null ? "NULL" : "empty");
  const text = typeof value === "object" ? JSON.stringify(value) : String(value);
  return visible(text.length > CELL_MAX_CHARACTERS ? `${text.slice(0, CELL_MAX_CHARACTERS)}…` : text);
}

/** @param {Column[]} columns @param {unknown[]} row */
function showRow(columns, row) {
  const members = columns.map((column, i) => `${JSON.stringify(column.name)}:${JSON.stringify(row[i])}`);
  return showDialog("Row", jsonView(`{${members.join(",")}}`));
}

/**
 * @param {string} label @param {SqlResult} result
 * @param {object} [options]
 * @param {number} [options.skipped] The number of rows on earlier pages.
 * @param {(row: unknown[]) => {"data-key"?: string, class?: string | false}} [options.rowProps]
 * @param {(row: unknown[]) => Child} [options.rowLink] Follows the row's number.
 */
export function resultGrid(label, { columns, rows }, { skipped = 0, rowProps, rowLink } = {}) {
  /** @type {Map<unknown[], number>} */
  const numbers = new Map(rows.map((row, i) => [row, skipped + i + 1]));
  /** @param {unknown[]} row */
  const opener = (row) =>
    h(
      "button.row-number",
      { type: "button", "aria-label": `Show row ${numbers.get(row)}`, onclick: () => showRow(columns, row) },
      numbers.get(row),
    );
  /** @type {[Child, (row: unknown[]) => Child, string][]} */
  const cells = columns.map(({ name, type }, i) => [
    [visible(name), type && h("small", type)],
    (row) => cell(row[i]),
    (type ? /int|float|double/.test(type) : typeof rows[0]?.[i] === "number") ? "number" : "",
  ]);
  return h(
    "div.grid",
    table(
      label,
      [["#", (row) => [opener(row), rowLink?.(row)], "gutter"], ...cells, ["", () => null, "filler"]],
      rows,
      rowProps,
    ),
  );
}

/** Names and values, in one line. @param {object} object */
export const pairs = (object) =>
  Object.entries(object).map(([field, value]) => h("span.pair", h("span.muted", `${visible(field)} `), cell(value)));

/** @param {RowEvent} event */
export function rowChange({ op, table: name, row, key, rowBytes }) {
  const values = pairs(row ?? key ?? {});
  return h(
    "div.detail",
    badge(op, op === "put" ? "good" : "bad"),
    h("div", h("strong.pair", name), values, rowBytes !== undefined && h("span.muted", bytes(rowBytes))),
  );
}

/** @type {Record<string, Tone>} */
const LEVELS = { info: "info", warning: "warn", error: "bad" };

/** @param {LogLine} line */
export const levelBadge = ({ level }) => badge(level, LEVELS[level]);

/** @param {LogLine} line */
export const logLine = (line) => h("div.detail", levelBadge(line), h("div", visible(line.text)));
