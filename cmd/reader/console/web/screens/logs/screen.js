// The Logs screen: /console/logs?method=M&call=ID&level=L.
/** @import { LogLine, Screen } from "../../types.js" */
import { ApiError, getJson } from "../../lib/api.js";
import { h, patch } from "../../lib/dom.js";
import { clock, dateTime, plural, shortName, visible } from "../../lib/format.js";
import { href, navigate } from "../../lib/router.js";
import { callLink, levelBadge } from "../../ui/data.js";
import { live } from "../../ui/live.js";
import { fullMethodName, methodFilter } from "../../ui/method-filter.js";
import { button, emptyState, field, form, input, pageHead, select, table } from "../../ui/widgets.js";

const LINES_MAX = 300;
const LEVELS = [["", "all"], ["info", "info and above"], ["warning", "warning and above"], ["error"]];

/** @typedef {LogLine & {number: number}} NumberedLine */

/** @param {NumberedLine[]} lines @param {boolean} filtered */
function draw(lines, filtered) {
  if (!lines.length) {
    return h(
      "div.card",
      { "data-key": "empty" },
      filtered
        ? emptyState("search", "No lines match", "New lines that match will appear here.")
        : emptyState(
            "lines",
            "No log lines yet",
            "Lines that transactions and durable calls log appear here as they commit.",
            ["Reads log only on their node: see ", h("code", "maroonctl app logs"), "."],
          ),
    );
  }
  return h(
    "div.card.logs",
    { "data-key": "lines" },
    table(
      "Log lines",
      [
        [
          "Time (UTC)",
          (line) => h("span.muted", { title: `${dateTime(line.timeUs)}, epoch ${line.epoch}` }, clock(line.timeUs)),
          "mono",
        ],
        ["Level", levelBadge],
        [
          "Method",
          (line) =>
            h("a.plain", { href: href(["logs"], { method: line.method }), title: line.method }, shortName(line.method)),
          "mono",
        ],
        ["Call", (line) => line.call && line.call !== "0" && callLink(line.call)],
        ["Message", (line) => visible(line.text), "mono wrap"],
      ],
      lines,
      (line) => ({ "data-key": line.number }),
    ),
    h("footer.muted", `The newest ${plural(lines.length, "line")}`),
  );
}

/** @type {Screen} */
export function logsScreen({ query, signal }) {
  const filter = { method: query.get("method"), call: query.get("call"), level: query.get("level") };
  const filtered = Object.values(filter).some(Boolean);
  /** The newest first. @type {NumberedLine[]} */
  let lines = [];
  let [cursor, count, paused] = ["", 0, false];
  /** @type {string | null} */
  let fullName = null;

  async function load() {
    const method = (fullName ??= await fullMethodName(filter.method));
    const after = cursor;
    /** @type {{lines: LogLine[], cursor: string, more: boolean}} */
    const page = await getJson("/v1/logs", { ...filter, method, after, limit: LINES_MAX }, signal).catch((error) => {
      if (error instanceof ApiError) cursor = ""; // the reader may have started over
      throw error;
    });
    if (after !== cursor || paused) return lines;
    lines = [...page.lines.map((line) => ({ ...line, number: ++count })).reverse(), ...(after ? lines : [])].slice(
      0,
      LINES_MAX,
    );
    cursor = after && page.more ? "" : page.cursor; // when lines arrive faster than they can be shown, skip to the newest
    return lines;
  }

  const view = live({ signal, everyMs: 700, load, draw: (shown) => draw(shown, filtered), paused: () => paused });
  const pauseControl = h("span");
  const drawPauseControl = () =>
    patch(
      pauseControl,
      button(
        paused ? "Resume" : "Pause",
        paused ? "play" : "pause",
        () => {
          paused = !paused;
          drawPauseControl();
        },
        { "data-key": "pause" },
      ),
    );
  drawPauseControl();

  const apply = () =>
    navigate(href(["logs"], { method: method.input.value.trim(), call: call.value.trim(), level: level.value }));
  const method = methodFilter(filter.method, ({ kinds }) => !kinds.includes("external") && !kinds.includes("read"));
  const call = input(filter.call, {
    placeholder: "ID",
    inputmode: "numeric",
    pattern: "\\s*\\d+\\s*",
    id: "filter-call",
  });
  const level = select(LEVELS, filter.level, { onchange: apply, id: "filter-level" });
  return [
    pageHead("Logs", "What transactions and durable calls log, newest first", pauseControl),
    form(
      "toolbar",
      apply,
      method.element,
      field("Call", call),
      field("Level", level),
      button("Filter", "search", null, { type: "submit", id: "filter-apply" }),
      filtered && h("a.button.plain", { href: href(["logs"]) }, "Clear"),
    ),
    view.element,
  ];
}
