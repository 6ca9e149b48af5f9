// Runs a call or a watch, and shows its response and effects as they arrive.
/** @import { Child } from "../../types.js" */
/** @import { Attempt } from "./gateway.js" */
import { ApiError, errorOf, messageOf } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { readEvents } from "../../lib/events.js";
import { duration, integer, plural } from "../../lib/format.js";
import { History } from "../../lib/history.js";
import { sleep } from "../../lib/timing.js";
import { callLink, logLine, rowChange } from "../../ui/data.js";
import { jsonView } from "../../ui/json.js";
import { badge, card, codeBadge, notice, quiet, skeleton, wordBadge } from "../../ui/widgets.js";
import { call, transactionState } from "./gateway.js";

const FINAL_STATES = ["executed", "expired", "rejected", "sealed"];
const EFFECTS_MAX = 100;
const READER_WAIT_MS = 30_000;

/** @param {Child} status @param {Child} body @param {Child[]} details */
const responseCard = (status, body, ...details) =>
  card(
    "Response",
    [
      body,
      h(
        "footer.muted",
        details.filter(Boolean).map((detail) => h("span", detail)),
      ),
    ],
    status,
  );

/** @param {History} history @param {string | null} problem Why the effects are not known yet. */
function effectCards({ events }, problem) {
  /** @param {string} title @param {Child[]} items @param {string} none */
  const list = (title, items, none) =>
    card(
      title,
      items.length ? h("div.details", items.slice(-EFFECTS_MAX)) : quiet(problem ?? none),
      items.length > EFFECTS_MAX && `the last ${EFFECTS_MAX} of ${integer(items.length)}`,
    );
  return [
    list(
      "Changed rows",
      events.flatMap((event) => (event.type === "row" ? [rowChange(event)] : [])),
      "The call changed no rows.",
    ),
    list(
      "Log lines",
      events.flatMap((event) => (event.type === "log" ? [logLine(event)] : [])),
      "The call logged nothing.",
    ),
  ];
}

/** Returns null once the history is complete up to `epoch`, and otherwise what is wrong. @param {History} history @param {string} epoch */
async function catchUp(history, epoch) {
  for (
    const deadline = performance.now() + READER_WAIT_MS;
    performance.now() < deadline;
    await sleep(150, history.signal)
  ) {
    const error = await history.update().catch(messageOf);
    if (error || history.epoch >= BigInt(epoch)) return error || null;
  }
  return "The reader has not executed this call yet.";
}

/** @param {string} id @param {Attempt} attempt @param {(content: Child) => void} show @param {AbortSignal} signal */
async function followDurableCall(id, { token }, show, signal) {
  const history = new History(id, signal);
  for (let done = false; !done && !signal.aborted; await sleep(200, signal)) {
    const state = await transactionState(id, token, signal).catch((error) => {
      if (error instanceof ApiError && error.status === 503) return null; // no node can answer during a failover
      throw new Error(`Call ${id} was sent, but its state is not available: ${messageOf(error)}`);
    });
    if (!state) continue;
    done = FINAL_STATES.includes(state.state);
    const problem = await catchUp(history, state.epoch ?? "0");
    const failure = state.code && state.code !== "ok" ? { code: state.code, message: state.message } : null;
    const [status, body] =
      state.state === "executed"
        ? [codeBadge(failure?.code ?? "ok"), jsonView(JSON.stringify(failure ?? state.result ?? null))]
        : [
            wordBadge(state.state),
            quiet(state.waitsFor ? `Waits for: ${state.waitsFor}` : `The call is ${state.state}.`),
          ];
    show([responseCard(status, body, ["Call ", callLink(id)]), effectCards(history, problem)]);
  }
}

/**
 * @param {Attempt} attempt @param {(content: Child) => void} show @param {AbortSignal} signal
 * @param {() => void} onSettled Called once the request has got a response, or has failed.
 */
export async function runCall(attempt, show, signal, onSettled) {
  show(card("Response", skeleton()));
  const startMs = performance.now();
  const response = await call(attempt, false, signal).finally(onSettled);
  if (!response.headers.has("maroon-relayed")) throw await errorOf(response);
  const [text, id, epoch] = [
    await response.text(),
    response.headers.get("maroon-tx-id"),
    response.headers.get("maroon-epoch"),
  ];
  if (response.status === 202 && id) {
    show(responseCard(badge("sent"), skeleton(), ["Call ", callLink(id)]));
    return followDurableCall(id, attempt, show, signal);
  }
  const code = response.ok ? "ok" : (/^\{\s*"code": ?"(\w+)"/.exec(text)?.[1] ?? "error");
  const elapsed = duration((performance.now() - startMs) * 1000);
  const result = () =>
    responseCard(
      codeBadge(code),
      jsonView(text),
      `HTTP ${response.status}`,
      elapsed,
      epoch && `Epoch ${integer(epoch)}`,
      id && ["Call ", callLink(id)],
    );
  if (!id || !epoch) return show(result());
  const history = new History(id, signal);
  show([result(), effectCards(history, "Waiting for the reader…")]);
  const problem = await catchUp(history, epoch);
  show([result(), effectCards(history, problem)]);
}

/** @param {Attempt} attempt @param {(content: Child) => void} show @param {AbortSignal} signal */
export async function runWatch(attempt, show, signal) {
  show(card("Response", skeleton()));
  const response = await call(attempt, true, signal);
  if (!response.ok) throw await errorOf(response);
  if (response.headers.get("content-type") !== "text/event-stream")
    throw new Error("This gateway does not support watches. Upgrade it.");
  let [count, data, epoch] = [0, "", "0"];
  /** @param {Child} status */
  const latest = (status) =>
    count > 0 && responseCard(status, jsonView(data), plural(count, "response"), `Epoch ${integer(epoch)}`);
  let reason = "the gateway closed the stream";
  try {
    for await (const event of readEvents(response)) {
      if (event.event === "error") throw new Error(JSON.parse(event.data).message);
      [count, data, epoch] = [count + 1, event.data, event.id.split("-")[1] ?? "0"];
      show(latest(badge([h("i.dot"), "watching"], "good")));
    }
  } catch (error) {
    reason = messageOf(error);
  }
  show([!signal.aborted && notice("warn", `The watch has ended: ${reason}`), latest(badge("stopped"))]);
}
