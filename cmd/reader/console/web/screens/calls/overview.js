// Draws where a call's time went: a lane for its steps, its waits, and each external service and child method.
/** @import { HistoryEvent, Tone } from "../../types.js" */
import { h } from "../../lib/dom.js";
import { duration, shortName } from "../../lib/format.js";

const LANES_MAX = 8;
const BARS_MAX = 200;

/** @typedef {{lane: string, tone: Tone, fromUs: number, toUs: number}} Span */

/** @param {HistoryEvent[]} events @param {number} endUs */
function findSpans(events, endUs) {
  /** @type {Span[]} */
  const spans = [];
  /** @type {Map<string, Span>} */
  const open = new Map();
  for (const event of events) {
    const timeUs = Number(event.timeUs);
    /** @param {string} key @param {string} lane @param {Tone} tone */
    const begin = (key, lane, tone) =>
      open.set(key, spans[spans.push({ lane, tone, fromUs: timeUs, toUs: endUs }) - 1]);
    /** @param {string} key @param {Tone} [tone] */
    const finish = (key, tone) => {
      const span = open.get(key);
      if (span) Object.assign(span, { toUs: timeUs, tone: tone ?? span.tone });
      open.delete(key);
    };
    const outcome = event.code === "ok" ? "good" : "bad";
    if (event.type === "step" || event.type === "wait" || event.type === "end") finish("wait");
    if (event.type === "step") {
      spans.push({
        lane: "Steps",
        tone: event.failed ? "bad" : event.compensating ? "warn" : "accent",
        fromUs: timeUs,
        toUs: timeUs,
      });
    } else if (event.type === "wait") {
      begin("wait", "Waits", "neutral");
    } else if (event.type === "external") {
      if (event.state === "requested") begin(`external ${event.id}`, shortName(event.name), "info");
      if (event.state === "responded") finish(`external ${event.id}`, outcome);
    } else if (event.type === "child") {
      if (event.state === "started") begin(`child ${event.id}`, shortName(event.method), "info");
      else finish(`child ${event.id}`, outcome);
    }
  }
  return spans;
}

/** Returns nothing for a call that took no time. @param {HistoryEvent[]} events @param {number} endUs */
export function overview(events, endUs) {
  const startUs = Number(events[0]?.timeUs);
  if (!(endUs > startUs)) return null;
  const spans = findSpans(events, endUs);
  /** @param {number} us */
  const percent = (us) => `${((100 * us) / (endUs - startUs)).toFixed(2)}%`;
  /** @param {Span} span */
  const bar = ({ tone, fromUs, toUs }) =>
    h("i", {
      class: tone,
      style: `left: ${percent(fromUs - startUs)}; width: ${percent(toUs - fromUs)}`,
      title: toUs > fromUs && duration(toUs - fromUs),
    });
  return h(
    "div.overview",
    { role: "img", "aria-label": "Steps, waits, external calls and child calls over time" },
    [...new Set(spans.map((span) => span.lane))].slice(0, LANES_MAX).map((lane) => [
      h("span", lane),
      h(
        "div.lane",
        spans
          .filter((span) => span.lane === lane)
          .slice(-BARS_MAX)
          .map(bar),
      ),
    ]),
    h("span"),
    h("div.x-axis", h("span", "0"), h("span", duration((endUs - startUs) / 2)), h("span", duration(endUs - startUs))),
  );
}
