// The SQL screen: /console/sql?q=STATEMENT.
/** @import { Screen, SqlResult, Table } from "../../types.js" */
import { messageOf } from "../../lib/api.js";
import { h, patch } from "../../lib/dom.js";
import { duration, integer, plural } from "../../lib/format.js";
import { remember } from "../../lib/router.js";
import { downloadCsv, loadTables, runSql } from "../../lib/sql.js";
import { resultGrid } from "../../ui/data.js";
import { live } from "../../ui/live.js";
import { badge, button, emptyState, form, notice, pageHead, quiet, skeleton } from "../../ui/widgets.js";
import { sqlEditor } from "./editor.js";

const ROWS_MAX = 1000;
const URL_MAX_BYTES = 6000;
const EXAMPLES = [
  [
    "Largest tables",
    "select name, rows, table_bytes + blob_bytes + index_bytes as bytes\nfrom maroon_tables\norder by bytes desc",
  ],
  [
    "Calls by stage",
    "select method, stage, count(*) as calls, max(age_s) as oldest_s\nfrom maroon_tasks\ngroup by method, stage",
  ],
  [
    "Open external calls",
    "select task, method, state, attempts, age_s\nfrom maroon_external_calls\norder by age_s desc",
  ],
];

/** The editor's text when the user left, for each entry of the browser's history, and for a new visit. @type {Map<number, string>} */
const drafts = new Map();
let lastDraft = "";

/** @param {SqlResult} result @param {number} elapsedMs */
const resultCard = (result, elapsedMs) =>
  h(
    "div.card",
    { "data-key": "result" },
    result.rows.length ? resultGrid("Result", result) : quiet("The query returned no rows."),
    h(
      "footer.muted",
      h(
        "span",
        `${result.more ? "The first " : ""}${plural(result.rows.length, "row")} at epoch ${integer(result.epoch)}`,
      ),
      h("span", duration(elapsedMs * 1000)),
      result.more && h("span", "Download the CSV file for all rows."),
      result.stale && badge("stale: the reader is behind the cluster", "warn"),
    ),
  );

/** @param {Table[]} tables @param {(sql: string) => void} use */
const catalog = (tables, use) =>
  h(
    "nav.side",
    { "aria-label": "Tables and columns" },
    h("h2", "Tables"),
    tables.map((table) =>
      h(
        "details",
        { "data-key": table.name },
        h("summary.list-link", table.name),
        table.columns
          .filter((column) => !column.hidden)
          .map((column) => h("div.column", column.name, h("span.muted", column.type))),
        button("Select rows", null, () => use(`select * from ${table.name} limit 100`), { class: "small" }),
      ),
    ),
  );

/** @type {Screen} */
export function sqlScreen({ query, signal }) {
  /** @type {number} */
  const entry = history.state?.entry ?? Math.random();
  remember({ q: query.get("q") }, { entry });
  const editor = sqlEditor(drafts.get(entry) ?? query.get("q") ?? (lastDraft || EXAMPLES[0][1]));
  const cancel = button("Cancel", "stop", () => running.abort(), { hidden: true });
  const output = h(
    "div.stack",
    h(
      "div.card",
      emptyState(
        "terminal",
        "Run a query",
        "Queries use SQLite's dialect. They can only read, and never delay a node.",
        h(
          "span.actions",
          EXAMPLES.map(([label, sql]) => button(label, null, () => use(sql), { class: "small" })),
        ),
      ),
    ),
  );
  let running = new AbortController();
  signal.addEventListener("abort", () => {
    running.abort();
    drafts.set(entry, (lastDraft = editor.get()));
  });

  /** Runs one request at a time. @param {(sql: string, signal: AbortSignal) => Promise<void>} request */
  async function start(request) {
    running.abort();
    const own = (running = new AbortController());
    const sql = editor.get();
    remember({ q: encodeURIComponent(sql).length <= URL_MAX_BYTES ? sql : null });
    cancel.hidden = false;
    await request(sql, own.signal).catch((error) => {
      if (own !== running) return;
      patch(
        output,
        own.signal.aborted ? notice("info", "The query was canceled.") : notice("bad", messageOf(error)),
      );
    });
    if (own === running) cancel.hidden = true;
  }

  const download = () =>
    start(async (sql, requestSignal) => {
      const keepsResult = output.querySelector("[data-key=result]");
      if (!keepsResult) patch(output, skeleton());
      await downloadCsv(sql, [], "result", requestSignal);
      if (!keepsResult) patch(output, notice("good", "The result was downloaded as result.csv."));
    });
  const run = () =>
    start(async (sql, requestSignal) => {
      const startMs = performance.now();
      patch(output, skeleton());
      patch(output, resultCard(await runSql(sql, [], ROWS_MAX, requestSignal), performance.now() - startMs));
    });

  /** @param {string} sql */
  function use(sql) {
    editor.set(sql);
    run();
  }

  if (editor.get() && editor.get() === query.get("q")) run();
  const tables = live({ signal, everyMs: 30_000, load: () => loadTables(signal), draw: (list) => catalog(list, use) });
  return [
    pageHead("SQL", "Read-only queries on a consistent snapshot of all tables and durable calls"),
    h(
      "div.split",
      tables.element,
      h(
        "div.stack",
        form(
          "card",
          run,
          editor.element,
          h(
            "footer",
            button("Run", "play", null, { type: "submit", class: "primary" }),
            cancel,
            h("span.muted", h("kbd", "Ctrl"), " ", h("kbd", "Enter")),
            h("div.actions", button("Download CSV", "download", download)),
          ),
        ),
        output,
      ),
    ),
  ];
}
