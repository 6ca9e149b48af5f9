// The Search screen: /console/search?q=TEXT, and /console/search/TABLE?key=VALUES for the calls of one row.
/** @import { Child, FoundCall, HistoryEvent, Screen, Table } from "../../types.js" */
/** @import { Search } from "./calls.js" */
/** @import { FoundRow } from "./rows.js" */
import { ApiError, getJson, messageOf } from "../../lib/api.js";
import { findCalls, hasCalls, rowUrl } from "../../lib/calls.js";
import { h } from "../../lib/dom.js";
import { visible } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { loadTables } from "../../lib/sql.js";
import { pairs } from "../../ui/data.js";
import { toast } from "../../ui/dialogs.js";
import { live } from "../../ui/live.js";
import { searchBox } from "../../ui/search-box.js";
import { card, emptyState, pageHead, quiet } from "../../ui/widgets.js";
import { heldCard } from "../calls/external.js";
import { allCalls, callsCard, historyNote, olderButton, runningNote, startSearch } from "./calls.js";
import { TABLE_ROWS_MAX, findRows } from "./rows.js";

/** @typedef {(redrawAfter: (change: Promise<void>) => unknown) => Child} Results */
/** @typedef {Parameters<Results>[0]} Redraw */
/** @typedef {Awaited<ReturnType<typeof findRows>>} FoundRows */

/** @param {Table} table */
const fullName = (table) => `${table.application}.${table.table}`;

/** @param {Table} table @param {string[]} key */
const rowName = (table, key) => visible(`${fullName(table)} ${key.join(", ")}`);

/** @param {FoundRow} row */
const rowItem = ({ table, key, values }) =>
  h("li", h("div", h("a.mono", { href: rowUrl(table, key) }, rowName(table, key))), h("p.values", pairs(values)));

/** @param {string} title @param {FoundRows} found */
function rowsCard(title, { rows, cut, unscanned }) {
  /** @param {Table[]} tables */
  const links = (tables) =>
    tables.map((table, i) => [i > 0 && ", ", h("a", { href: href(["tables", table.name]) }, table.name)]);
  return (
    (rows.length > 0 || unscanned.length > 0) &&
    card(title, [
      h("ul.items.found", rows.map(rowItem)),
      cut.length > 0 && h("p.quiet", `Only ${TABLE_ROWS_MAX} of the matching rows are shown for `, links(cut), "."),
      unscanned.length > 0 && h("p.quiet", "Large tables were searched only by key and index: ", links(unscanned), "."),
    ])
  );
}

/** @param {string} title @param {Search} search @param {Redraw} redrawAfter @param {Set<string>} [shown] The ids to leave out. */
function searchCard(title, search, redrawAfter, shown = new Set()) {
  const footer = [runningNote(search.page), olderButton(search, redrawAfter)].filter(Boolean);
  const calls = allCalls(search.page).filter(({ id }) => !shown.has(id));
  return callsCard(title, calls, footer.length > 0 && footer);
}

/** @param {Table} table @param {string[]} key @param {AbortSignal} signal */
const searchRow = (table, key, signal) =>
  startSearch({ table: fullName(table), key: key.length === 1 ? key[0] : JSON.stringify(key) }, signal);

/** @param {string} name @param {Search} search @param {Redraw} redrawAfter */
function rowCallCards(name, search, redrawAfter) {
  const { calls } = search.page;
  const none = !calls.length && quiet("The reader's history has no call that wrote it.");
  return [
    callsCard(`Calls that wait for ${name}`, allCalls({ ...search.page, calls: [] }), runningNote(search.page)),
    callsCard(`Calls that wrote ${name}`, calls, olderButton(search, redrawAfter) || none),
  ];
}

/** @param {Search[]} searches */
const idsOf = (searches) => new Set(searches.flatMap(({ page }) => allCalls(page).map(({ id }) => id)));

/** @param {FoundCall[]} calls @param {Search[]} searches */
const without = (calls, searches) => calls.filter(({ id }) => !idsOf(searches).has(id));

/** A search knows where the history starts once it has reached that. @param {Search[]} searches */
const reachOf = (searches) => historyNote((searches.find(({ page }) => !page.more) ?? searches[0]).page);

/** The key of an external call has the id of its durable call. @param {string} text @param {AbortSignal} signal @returns {Promise<FoundCall[]>} */
async function findById(text, signal) {
  const [, id] = /^(?:call\s+|[0-9a-f]{16}-(?=\d+-))?([1-9]\d{0,19})(?:(?<=-\d+)(?:-\d+){1,2})?$/i.exec(text) ?? [];
  if (!id || BigInt(id) > 2n ** 64n - 3n) return [];
  /** @type {{events: HistoryEvent[]}} */
  const { events } = await getJson(`/v1/calls/${id}/history`, { limit: 200 }, signal);
  const [{ state }] = (await findCalls({ id }, signal)).running;
  const step = events.find((event) => event.type === "step");
  const end = events.find((event) => event.type === "end" || event.type === "joined");
  return state || step ? [{ id, state, step, end }] : [];
}

/** "order 1042" means the value 1042 in the tables named Order. @param {Table[]} tables @param {string} text @returns {[Table[], string]} */
function narrow(tables, text) {
  const [, word = "", rest] = /^(\S+)\s+#?(.+)$/s.exec(text) ?? [];
  const named = tables.filter((table) =>
    [table.name, table.table, fullName(table)].some((name) => name?.toLowerCase() === word.toLowerCase()),
  );
  return named.length ? [named, rest] : [tables, text];
}

/** @param {string} text @param {AbortSignal} signal @returns {Promise<Results>} */
async function searchText(text, signal) {
  const all = (await loadTables(signal)).filter(hasCalls);
  const [tables, value] = narrow(all, text);
  const [byId, found, ...searches] = await Promise.all([
    findById(value, signal),
    findRows(tables, value, signal),
    startSearch({ idempotencyKey: text }, signal),
    startSearch({ caller: text }, signal),
    startSearch({ value }, signal),
  ]);
  // A row that is named by its key has its calls shown at once. It may have been deleted, if its table is named too.
  const exact = found.rows.filter((row) => row.isExact).map((row) => row.table);
  const named = (tables === all ? exact : tables).filter((table) => table.key.length === 1).slice(0, 3);
  const ofRows = await Promise.all(named.map((table) => searchRow(table, [value], signal).catch(nullIfInvalid)));
  const rowSearches = ofRows.filter((search) => search !== null);
  return (redrawAfter) => {
    const [byKey, byCaller, byValue] = searches;
    const cards = [
      callsCard("The call with this ID", tables === all ? byId : without(byId, rowSearches)),
      searchCard("Calls with this idempotency key", byKey, redrawAfter),
      ofRows.map(
        (search, i) =>
          search &&
          (exact.includes(named[i]) || idsOf([search]).size > 0) &&
          rowCallCards(rowName(named[i], [value]), search, redrawAfter),
      ),
      searchCard("Calls by this caller", byCaller, redrawAfter),
      searchCard("Durable or failed calls with this value in their request", byValue, redrawAfter, idsOf(rowSearches)),
      rowsCard("Rows", found),
    ]
      .flat(2)
      .filter(Boolean);
    const hint = "Keys, callers and IDs must match exactly. Reads leave no history.";
    return [cards.length ? cards : h("div.card", emptyState("search", "Nothing found", hint)), reachOf(searches)];
  };
}

/** @param {unknown} error */
function nullIfInvalid(error) {
  if (error instanceof ApiError && error.status === 400) return null;
  throw error;
}

/** @param {string | null} text @returns {string[]} */
function parseKey(text) {
  try {
    return JSON.parse(text ?? "").map(String);
  } catch {
    throw new ApiError(400, "The address has no valid key.");
  }
}

/**
 * Other rows and requests refer to a row by its key, which is often the ID of the call that inserted it.
 * @param {string} name @param {string | null} keyText @param {AbortSignal} signal @returns {Promise<Results>}
 */
async function searchOneRow(name, keyText, signal) {
  const key = parseKey(keyText);
  const tables = (await loadTables(signal)).filter(hasCalls);
  const table = tables.find((candidate) => candidate.name === name);
  if (!table) throw new ApiError(404, `The cluster has no table "${name}".`);
  const value = key.length === 1 && key[0];
  const [search, byId, byValue, found] = await Promise.all([
    searchRow(table, key, signal),
    value ? findById(value, signal) : [],
    value && startSearch({ value }, signal),
    value && findRows(tables, value, signal),
  ]);
  return (redrawAfter) => [
    rowCallCards(rowName(table, key), search, redrawAfter),
    callsCard("The call with its key as ID", without(byId, [search])),
    byValue &&
      searchCard("Durable or failed calls with its key in their request", byValue, redrawAfter, idsOf([search])),
    found && rowsCard("Rows with its key", found),
    reachOf([search]),
  ];
}

/** @param {AbortSignal} signal @returns {Promise<Results>} */
async function searchFailing(signal) {
  const [page, held] = await Promise.all([findCalls({ failing: 1 }, signal), heldCard()]);
  const none = !page.running.length && quiet("No call is retrying, held, paused or parked.");
  return (redrawAfter) => [
    held(() => redrawAfter(Promise.resolve())),
    callsCard("Failing calls", allCalls(page), runningNote(page) || none),
  ];
}

/** @type {Screen} */
export function searchScreen({ args: [table], query, signal }) {
  const text = query.get("q")?.trim() ?? "";
  const search = () =>
    table ? searchOneRow(table, query.get("key"), signal) : text ? searchText(text, signal) : searchFailing(signal);
  /** @type {Results | undefined} */
  let results;
  /** @type {Redraw} */
  const redrawAfter = (change) =>
    change.then(
      () => view.refresh(),
      (error) => signal.aborted || toast("bad", messageOf(error)),
    );
  // A search may read whole tables, so only the list of failing calls repeats by itself.
  const repeats = !table && !text;
  const view = live({
    signal,
    everyMs: 5000,
    load: async () => (repeats ? search() : (results ??= await search())),
    draw: (draw) => draw(redrawAfter),
    paused: () => !repeats,
  });
  return [pageHead("Search", "Find the calls behind a row, a key or a caller"), searchBox(text, true), view.element];
}
