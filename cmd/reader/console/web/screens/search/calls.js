// Loads and draws the calls that one search of the reader finds.
/** @import { Child, FoundCall, FoundCalls, Query } from "../../types.js" */
import { findCalls } from "../../lib/calls.js";
import { h } from "../../lib/dom.js";
import { dateTime, shortName, visible } from "../../lib/format.js";
import { callLink, pairs, problemMark } from "../../ui/data.js";
import { button, card, codeBadge, quiet, wordBadge } from "../../ui/widgets.js";

/** @param {FoundCall} call */
function outcome({ state, end }) {
  if (end?.type === "joined") return h("span.muted", "a retry of ", callLink(end.id));
  return end ? codeBadge(end.code) : state && wordBadge(state.stage);
}

/** @param {FoundCall} call */
function callItem(call) {
  const { id, state, step, end } = call;
  const [method, timeUs] = [step?.method ?? state?.method ?? "", step?.timeUs ?? state?.startedUs ?? 0];
  const [request, caller] = [step?.request ?? state?.request, step?.caller ?? state?.caller];
  return h(
    "li",
    { "data-key": id },
    h(
      "div",
      h("span", callLink(id), " ", h("code", { title: method }, shortName(method)), " ", outcome(call)),
      h("time.muted", dateTime(timeUs)),
    ),
    h("p.values", typeof request === "object" && pairs(request ?? {}), caller && pairs({ "called by": caller })),
    state?.waitsFor && !state.problem && h("p.muted", `Waits for: ${visible(state.waitsFor)}`),
    problemMark(state),
    end?.type === "end" && end.message && h("p.message", visible(end.message.split("\n")[0])),
  );
}

/** Failing calls come first. @param {string} title @param {FoundCall[]} calls @param {Child} [footer] */
export function callsCard(title, calls, footer) {
  const sorted = calls.toSorted((a, b) => Number(Boolean(b.state?.problem)) - Number(Boolean(a.state?.problem)));
  return (calls.length > 0 || footer) && card(title, [h("ul.items.found", sorted.map(callItem)), footer]);
}

/** @param {FoundCalls} page */
export const runningNote = ({ moreRunning }) => moreRunning && quiet("More calls in progress may match.");

/** Says where the history starts, unless it is complete. @param {FoundCalls} page */
export const historyNote = ({ oldestEpoch, oldestTimeUs }) =>
  oldestEpoch !== "1" &&
  h(
    "p.muted",
    { role: "note" },
    `The reader's history starts at ${oldestTimeUs === "0" ? `epoch ${oldestEpoch}` : dateTime(oldestTimeUs)}. `,
    "Earlier calls are found only while they are in progress. ",
    h("code", "changes-bytes"),
    " sets how much it keeps.",
  );

/** A search that can load older pages. @param {Query} query @param {AbortSignal} signal */
export async function startSearch(query, signal) {
  const page = await findCalls(query, signal);
  const older = async () => {
    const { calls, cursor, more, oldestEpoch, oldestTimeUs } = await findCalls(
      { ...query, after: page.cursor },
      signal,
    );
    const unseen = calls.filter((call) => !page.calls.some(({ id }) => id === call.id));
    Object.assign(page, { calls: [...page.calls, ...unseen], cursor, more, oldestEpoch, oldestTimeUs });
  };
  return { page, older };
}

/** @typedef {Awaited<ReturnType<typeof startSearch>>} Search */

/** @param {Search} search @param {(change: Promise<void>) => unknown} redrawAfter */
export const olderButton = ({ page, older }, redrawAfter) =>
  page.more &&
  h(
    "footer",
    button("Older calls", null, () => redrawAfter(older()), { class: "small" }),
  );

/** The calls in progress, and then those of the history. @param {FoundCalls} page */
export const allCalls = ({ running, calls }) => [
  ...running.filter(({ state }) => state),
  ...calls.filter((call) => !running.some(({ id, state }) => state && id === call.id)),
];
