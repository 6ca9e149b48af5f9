// A region that loads data, draws it, and keeps it fresh.
/** @import { Child } from "../types.js" */
import { ApiError, messageOf } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { dateTime } from "../lib/format.js";
import { repeat } from "../lib/timing.js";
import { button, emptyState, notice, skeleton } from "./widgets.js";

/** @type {Record<number, string>} */
const TITLES = {
  0: "No connection",
  400: "Invalid request",
  403: "Access denied",
  404: "Not found",
  502: "No response",
  503: "Not available yet",
};

/** @param {unknown} error @param {() => unknown} retry */
export const errorState = (error, retry) =>
  h(
    "div.card",
    { role: "alert", "data-key": "error" },
    emptyState(
      "warning",
      (error instanceof ApiError && TITLES[error.status]) || "Something went wrong",
      messageOf(error),
      button("Try again", "retry", retry),
    ),
  );

/**
 * After an error, the last data stays on the screen below a warning, and `draw` learns that it is stale.
 * @template T
 * @param {{signal: AbortSignal, everyMs: number, load: () => Promise<T>, draw: (data: T, isStale: boolean) => Child, paused?: (data?: T) => boolean}} options
 */
export function live({ signal, everyMs, load, draw, paused }) {
  const element = h("div.stack", skeleton());
  /** @type {T | undefined} */
  let data;
  let [newest, loadedUs] = [0, 0];

  async function refresh() {
    const own = ++newest;
    const outcome = await load().then(
      (value) => ({ value }),
      (error) => ({ error }),
    );
    if (own !== newest || signal.aborted) return;
    element.classList.remove("outdated");
    element.classList.toggle("unknown", !("value" in outcome));
    if ("value" in outcome) {
      loadedUs = Date.now() * 1000;
      patch(element, draw((data = outcome.value), false));
    } else if (data === undefined) {
      patch(element, errorState(outcome.error, refresh));
    } else {
      const title = `This view is out of date. Its data is from ${dateTime(loadedUs)}.`;
      const warning = notice("warn", h("strong", title), h("div", messageOf(outcome.error)));
      patch(element, h("div", { "data-key": "warning" }, warning), draw(data, true));
    }
  }

  /** Refreshes after the settings have changed, when the last data no longer applies. */
  function reload() {
    data = undefined;
    element.classList.add("outdated");
    return refresh();
  }

  repeat(signal, everyMs, async () => (newest && paused?.(data)) || refresh());
  return { element, refresh, reload };
}
