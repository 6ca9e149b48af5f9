// The Tables screen: /console/tables/NAME.
/** @import { Screen, Table } from "../../types.js" */
import { h } from "../../lib/dom.js";
import { compact, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { loadTables } from "../../lib/sql.js";
import { live } from "../../ui/live.js";
import { emptyState, listLink, pageHead } from "../../ui/widgets.js";
import { tableBrowser } from "./browser.js";

/** @param {Table} table */
const groupOf = (table) => (table.system ? "System" : (table.application ?? ""));

/** @param {Table[]} tables @param {Table | undefined} chosen */
const tableList = (tables, chosen) =>
  h(
    "nav.side",
    { "aria-label": "Tables" },
    [...new Set(tables.map(groupOf))].map((group) => [
      h("h2", group),
      tables
        .filter((table) => groupOf(table) === group)
        .map((table) =>
          listLink(
            href(["tables", table.name]),
            table === chosen,
            table.name,
            table.rows && h("span.muted", { title: plural(table.rows, "row") }, compact(Number(table.rows))),
          ),
        ),
    ]),
  );

/** @type {Screen} */
export function tablesScreen({ args, signal }) {
  const content = h("div");
  let wanted = args.at(0);
  let shownSchema = "";
  let browsing = new AbortController();
  signal.addEventListener("abort", () => browsing.abort());

  /** Starts a new browser only if the table's columns have changed. @param {Table | undefined} table */
  function showTable(table) {
    const schema = JSON.stringify([table?.name, table?.columns, table?.indexes]);
    if (schema === shownSchema) return;
    shownSchema = schema;
    browsing.abort();
    browsing = new AbortController();
    if (table) history.replaceState(history.state, "", href(["tables", table.name]) + location.search);
    content.replaceChildren(
      table
        ? tableBrowser(table, browsing.signal)
        : h(
            "div.card",
            wanted
              ? emptyState("search", "No such table", `The cluster has no table "${wanted}".`)
              : emptyState(
                  "table",
                  "No application has tables",
                  "Deploy one to browse its rows:",
                  h("code.command", "maroonctl app deploy FOLDER"),
                ),
          ),
    );
  }

  const list = live({
    signal,
    everyMs: 5000,
    load: () => loadTables(signal),
    draw(tables) {
      const own = tables.filter((table) => !table.system);
      wanted ??= (own.find((table) => Number(table.rows) > 0) ?? own.at(0))?.name;
      const chosen = tables.find((table) => table.name === wanted);
      showTable(chosen);
      return tableList(tables, chosen);
    },
  });
  return [
    pageHead("Tables", "Browse rows by key or index, and see them change"),
    h("div.split", list.element, content),
  ];
}
