// Browses the rows of one table.
/** @import { ReaderStatus, SqlResult, Table } from "../../types.js" */
/** @import { Cursor, Filter, Settings } from "./query.js" */
import { getJson, messageOf } from "../../lib/api.js";
import { hasCalls, rowUrl } from "../../lib/calls.js";
import { h, patch } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { href, remember } from "../../lib/router.js";
import { downloadCsv, runSql } from "../../lib/sql.js";
import { resultGrid } from "../../ui/data.js";
import { toast } from "../../ui/dialogs.js";
import { icon } from "../../ui/icons.js";
import { live } from "../../ui/live.js";
import { badge, button, emptyState, field, form, input, pager, select } from "../../ui/widgets.js";
import { OPERATORS, PAGE_ROWS, buildQuery, condition, nextCursor, valuesOf, withLiterals } from "./query.js";

const LIVE_ROWS_MAX = 200_000; // a refresh may read the whole table, so larger ones start paused
const SQL_ROWS = 100;

/** @param {string | null} text @returns {unknown} */
function parseJson(text) {
  try {
    return JSON.parse(text ?? "null");
  } catch {
    return null;
  }
}

/** @returns {Settings} */
function settingsInUrl() {
  const query = new URLSearchParams(location.search);
  const [filters, cursor] = [parseJson(query.get("where")), parseJson(query.get("after"))];
  const page = Number(query.get("page"));
  return {
    index: query.get("index") ?? "",
    descending: query.has("desc"),
    filters: Array.isArray(filters) ? filters.filter((filter) => Array.isArray(filter) && filter.length === 3) : [],
    cursor: Array.isArray(cursor) || typeof cursor === "number" ? cursor : 0,
    page: Number.isSafeInteger(page) && page > 1 ? page : cursor ? 2 : 1,
  };
}

/** @param {Table} table @param {(filter: Filter) => void} add */
function filterForm(table, add) {
  const columns = table.columns.filter((column) => !column.hidden);
  const suggestions = h("datalist", { id: "filter-values" });
  const name = select(
    columns.map((column) => [column.name]),
    null,
    { onchange: suggest },
  );
  const operator = select(
    OPERATORS.map((text) => [text]),
    null,
  );
  const value = input("", { list: "filter-values", "data-search": true });

  function suggest() {
    const { values, type } = columns[name.selectedIndex] ?? {};
    patch(
      suggestions,
      (type === "bool" ? ["true", "false"] : (values ?? [])).map((text) => h("option", { value: text })),
    );
  }

  function submit() {
    /** @type {Filter} */
    const filter = [name.value, operator.value, operator.value.startsWith("is ") ? "" : value.value];
    try {
      condition(table, filter);
    } catch (error) {
      return toast("bad", messageOf(error));
    }
    value.value = "";
    add(filter);
  }

  suggest();
  return form(
    "toolbar grow",
    submit,
    field("Column", name),
    field("Operator", operator),
    field("Value", value, { class: "grow" }),
    suggestions,
    button("Filter", "plus", null, { type: "submit" }),
  );
}

/** @typedef {{settings: Settings, result: SqlResult, earlier?: Set<string>}} Page `earlier` has the rows before a refresh. */

/** @param {Table} table @param {Page} page */
function drawRows(table, { settings, result, earlier }) {
  if (result.rows.length) {
    return resultGrid(`Rows of ${table.name}`, result, {
      skipped: (settings.page - 1) * PAGE_ROWS,
      rowProps: (row) => ({
        "data-key": JSON.stringify(table.key.length ? valuesOf(result, row, table.key) : row),
        class: earlier?.has(JSON.stringify(row)) === false && "changed",
      }),
      rowLink: (row) =>
        hasCalls(table) && h("a.row-calls", { href: rowUrl(table, valuesOf(result, row, table.key)) }, "calls"),
    });
  }
  if (settings.filters.length || settings.cursor)
    return emptyState("search", "No rows match", "Remove a filter, or go back to the first page.");
  return emptyState(
    "table",
    "This table is empty",
    !table.system && [
      "Rows appear here as soon as a method saves them. ",
      h("a", { href: href(["try"]) }, "Try a method"),
    ],
  );
}

/** @param {Table} table @param {AbortSignal} signal */
export function tableBrowser(table, signal) {
  let settings = settingsInUrl();
  /** The cursors of the pages before this one. A link from elsewhere has none. @type {Cursor[]} */
  let trail = history.state?.trail ?? [];
  /** @type {Page | undefined} */
  let last;
  const [chips, sqlLink] = [h("div.chips"), h("a.button", icon("terminal"), "Open in SQL")];
  const filters = filterForm(table, (filter) => change({ filters: [...settings.filters, filter] }));
  const isLive = h("input", { type: "checkbox", checked: Number(table.rows ?? 0) <= LIVE_ROWS_MAX });

  /** @returns {Promise<Page>} */
  async function load() {
    const own = settings;
    const previous = last?.settings === own ? last.result : undefined;
    if (previous && !previous.stale) {
      /** @type {ReaderStatus} */
      const reader = await getJson("/v1/status", {}, signal);
      if (reader.ready && reader.epoch === previous.epoch) return { settings: own, result: previous };
    }
    const { sql, params } = buildQuery(table, own, PAGE_ROWS + 1);
    const earlier = previous && new Set(previous.rows.map((row) => JSON.stringify(row)));
    return (last = { settings: own, result: await runSql(sql, params, PAGE_ROWS, signal), earlier });
  }

  /** @param {Partial<Settings>} changes @param {Cursor[]} [earlierPages] */
  function change(changes, earlierPages = []) {
    [settings, trail] = [{ ...settings, cursor: 0, page: 1, ...changes }, earlierPages];
    const query = {
      index: settings.index,
      desc: settings.descending ? 1 : null,
      where: settings.filters.length ? JSON.stringify(settings.filters) : null,
      after: settings.cursor ? JSON.stringify(settings.cursor) : null,
      page: settings.page > 1 ? settings.page : null,
    };
    remember(query, { trail });
    drawSettings();
    view.reload();
  }

  /** @param {Filter} filter */
  function remove(filter) {
    filters.querySelector("input")?.focus();
    change({ filters: settings.filters.filter((other) => other !== filter) });
  }

  function drawSettings() {
    patch(
      chips,
      settings.filters.map((filter) =>
        h(
          "button.chip",
          { type: "button", "aria-label": `Remove filter ${filter.join(" ")}`, onclick: () => remove(filter) },
          filter.join(" "),
          icon("cross"),
        ),
      ),
    );
    try {
      sqlLink.href = href(["sql"], { q: withLiterals(buildQuery(table, settings, SQL_ROWS)) });
    } catch {
      sqlLink.removeAttribute("href"); // the address has an invalid filter, which `load` reports
    }
  }

  /** @param {Page} page */
  function draw(page) {
    const { result, settings: shown } = page;
    // A disabled button would lose the focus.
    /** @param {string} label @param {"left" | "right"} iconName @param {boolean} enabled @param {() => void} turn */
    const pageButton = (label, iconName, enabled, turn) =>
      button(label, iconName, () => enabled && shown === settings && turn(), {
        class: "small",
        "aria-disabled": String(!enabled),
      });
    const previous = () =>
      change({ cursor: trail.at(-1) ?? (shown.page - 2) * PAGE_ROWS, page: shown.page - 1 }, trail.slice(0, -1));
    const next = () =>
      change({ cursor: nextCursor(table, shown, result), page: shown.page + 1 }, [...trail, shown.cursor]);
    return h(
      "div.card",
      { "data-key": "rows" },
      pager(
        `Page ${integer(shown.page)} · ${plural(result.rows.length, "row")} at epoch ${integer(result.epoch)}`,
        h("span", result.stale && badge("stale", "warn")),
        pageButton("Previous", "left", shown.page > 1, previous),
        pageButton("Next", "right", result.more, next),
      ),
      h("div", { "data-key": JSON.stringify(shown) }, drawRows(table, page)), // other settings start at the top
    );
  }

  async function download() {
    const { sql, params } = buildQuery(table, settings);
    await downloadCsv(sql, params, table.name, signal);
  }

  const orders = [
    ["", table.key.length ? `key (${table.key.join(", ")})` : "no order"],
    ...table.indexes.map((index) => [index.name, `${index.name} (${index.columns.join(", ")})`]),
  ];
  const order = select(orders, settings.index, { onchange: () => change({ index: order.value }) });
  const direction = select(
    [
      ["", "ascending"],
      ["desc", "descending"],
    ],
    settings.descending ? "desc" : "",
    { onchange: () => change({ descending: direction.value !== "" }) },
  );
  const view = live({ signal, everyMs: 1500, load, draw, paused: () => !isLive.checked });
  drawSettings();
  return h(
    "div.stack",
    h(
      "div.toolbar",
      h("h2.mono.grow", table.name, table.hidden && badge("hidden")),
      h("label.switch", isLive, "Live"),
      sqlLink,
      button("Download CSV", "download", () =>
        download().catch((error) => signal.aborted || toast("bad", messageOf(error))),
      ),
    ),
    h("div.toolbar", filters, field("Order", order), field("Direction", direction)),
    chips,
    view.element,
  );
}
