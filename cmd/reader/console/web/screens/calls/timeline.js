// Draws the history of a call as a list of entries.
/** @import { Child, HistoryEvent, Tone } from "../../types.js" */
/** @import { IconName } from "../../ui/icons.js" */
import { h } from "../../lib/dom.js";
import { clock, dateTime, duration, plural, shortName, visible } from "../../lib/format.js";
import { callLink, logLine, rowChange } from "../../ui/data.js";
import { icon } from "../../ui/icons.js";
import { jsonView } from "../../ui/json.js";
import { badge, button, codeBadge } from "../../ui/widgets.js";
import { foldRepeats } from "./fold.js";

const DETAILS_MAX = 50;

/** @typedef {{event: HistoryEvent, place: number, details: HistoryEvent[], lastedUs?: number}} Entry A step has what it did as details. */

/** @param {HistoryEvent} event */
const belongsToStep = (event) =>
  event.type === "row" || event.type === "log" || (event.type === "compensation" && event.state === "registered");

/** @param {HistoryEvent[]} events */
function toEntries(events) {
  /** @type {Entry[]} */
  const entries = [];
  /** @type {{step?: Entry, wait?: Entry}} */
  const open = {};
  for (const event of events) {
    if (belongsToStep(event) && open.step?.event.epoch === event.epoch) {
      open.step.details.push(event);
      continue;
    }
    const entry = { event, place: entries.length, details: [] };
    entries.push(entry);
    if (open.wait && ["step", "wait", "end"].includes(event.type)) {
      open.wait.lastedUs = Number(event.timeUs) - Number(open.wait.event.timeUs);
      open.wait = undefined;
    }
    if (event.type === "step" || event.type === "wait") open[event.type] = entry;
  }
  return entries;
}

/** Entries are of one kind if they differ only in numbers and rows. @param {Entry} entry */
function kindOf({ event }) {
  const {
    type,
    name,
    method,
    state,
    code,
    first,
    failed,
    action,
    for: waitsFor,
  } = /** @type {Record<string, unknown>} */ (event);
  return [type, name, method, state, code, first, failed, action, waitsFor].join("|").replace(/\d+/g, "0");
}

/** @type {Record<string, [string, Tone]>} */
const EXTERNAL_STATES = {
  requested: ["requested", "info"],
  attempt: ["sent by a gateway", "neutral"],
  responded: ["responded", "good"],
  unknown: ["has an unknown outcome", "warn"],
  due: ["is due again", "neutral"],
  held: ["is held for an operator", "bad"],
};

/** @param {string} text */
const name = (text) => h("code", { title: text }, shortName(text));

/** @param {Entry} entry @returns {[IconName, Tone, string, ...Child[]]} */
function describe({ event, lastedUs }) {
  const failed = Boolean(event.code) && event.code !== "ok";
  switch (event.type) {
    case "created":
      return [
        "plus",
        "neutral",
        "Created",
        event.parent && event.parent !== "0" && h("span", "by call ", callLink(event.parent)),
      ];
    case "step":
      return [
        event.compensating ? "undo" : "play",
        event.failed ? "bad" : event.compensating ? "warn" : "accent",
        event.first ? "Started" : event.compensating ? "Compensating step" : "Step",
        name(event.method),
        event.failed && "rolled back",
      ];
    case "wait":
      return [
        "clock",
        "neutral",
        lastedUs === undefined ? "Waiting" : `Waited ${duration(lastedUs)}`,
        visible(event.for),
      ];
    case "external": {
      const [text, tone] = EXTERNAL_STATES[event.state] ?? [event.state, "neutral"];
      return [
        "external",
        failed ? "bad" : tone,
        event.compensation ? "External compensation" : "External call",
        name(event.name),
        text,
        event.state === "attempt" && Number(event.attempt) > 1 && badge(`attempt ${event.attempt}`),
      ];
    }
    case "child":
      return ["branch", failed ? "bad" : "info", `Child call ${event.state}`, name(event.method), callLink(event.id)];
    case "compensation":
      return ["undo", event.state === "failed" ? "bad" : "good", "Compensation", name(event.name), event.state];
    case "operator":
      return ["key", "warn", "Operator command", h("code", event.action)];
    case "joined":
      return ["branch", "info", "Joined", "the call with the same idempotency key:", callLink(event.id)];
    case "end":
      return failed ? ["cross", "bad", "Failed"] : ["check", "good", "Completed"];
    case "row":
      return ["table", "neutral", "Row", rowChange(event)];
    case "log":
      return ["lines", "neutral", "Log line", logLine(event)];
  }
}

/** @param {HistoryEvent} event */
function drawDetail(event) {
  if (event.type === "row") return rowChange(event);
  if (event.type === "log") return logLine(event);
  return (
    event.type === "compensation" &&
    h("div.detail", badge("undo", "warn"), h("div", h("span.muted", "on failure, run "), shortName(event.name)))
  );
}

/** @param {Entry} entry */
function drawEntry(entry) {
  const { event, details } = entry;
  const [iconName, tone, title, ...words] = describe(entry);
  return h(
    "li",
    { "data-key": entry.place },
    h("span.marker", { class: tone }, icon(iconName)),
    h(
      "div.entry",
      h(
        "div.entry-title",
        h("strong", title),
        words.map((word) => (typeof word === "string" ? h("span.muted", word) : word)),
        event.code && event.code !== "ok" && event.type !== "log" && codeBadge(event.code),
        h("time.muted.mono", { title: `${dateTime(event.timeUs)}, epoch ${event.epoch}` }, clock(event.timeUs)),
      ),
      event.message && h("p.message", visible(event.message)),
      details.length > 0 &&
        h(
          "div.details",
          details.slice(0, DETAILS_MAX).map(drawDetail),
          details.length > DETAILS_MAX && h("p.muted", `and ${plural(details.length - DETAILS_MAX, "more line")}`),
        ),
      event.type === "end" && event.response !== undefined && jsonView(JSON.stringify(event.response)),
    ),
  );
}

/** @param {HistoryEvent[]} events @param {Set<number>} unfolded The places of open folds. @param {() => unknown} redraw */
export function timeline(events, unfolded, redraw) {
  return h(
    "ol.timeline",
    { "aria-label": "Timeline" },
    foldRepeats(toEntries(events), kindOf).map((part) => {
      if ("item" in part) return drawEntry(part.item);
      const { place } = part.folded[0];
      const toggle = () => {
        if (!unfolded.delete(place)) unfolded.add(place);
        redraw();
      };
      const props = { class: "small fold", "aria-expanded": String(unfolded.has(place)), "data-key": "fold" };
      return [
        h(
          "li",
          { "data-key": `fold ${place}` },
          h("span.marker", icon("retry")),
          h("div.entry", button(`Repeated ${part.rounds} more times`, null, toggle, props)),
        ),
        unfolded.has(place) && part.folded.map(drawEntry),
      ];
    }),
  );
}
