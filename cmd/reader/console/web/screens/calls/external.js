// Draws open external calls, and enters the outcome of a held one, as `maroonctl task resolve` does.
/** @import { Call, Child, ExternalCall } from "../../types.js" */
import { messageOf, session } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { shortName, visible } from "../../lib/format.js";
import { askAny, nullIfMissing } from "../../lib/nodes.js";
import { callLink } from "../../ui/data.js";
import { act, showDialog, toast } from "../../ui/dialogs.js";
import { jsonView } from "../../ui/json.js";
import { badge, button, card, field, input, notice, quiet, select } from "../../ui/widgets.js";
import { sendChange } from "./actions.js";

const HELD_MAX = 20;
const OUTCOMES = [
  ["", "Choose what the service says"],
  ["done", "It did the work"],
  ["refused", "It did not do the work"],
];

/** No method reads the response of a call that has ended. @param {ExternalCall} external @param {string} json */
async function encodeResponse({ task, service, method }, json) {
  /** @type {Call} */
  const call = await askAny("/v1/tasks/show", { id: task });
  if (["ended", "unknown"].includes(call.stage)) return "";
  const query = { service: call.method.split("/")[0], version: call.version, external: service, method, json };
  return /** @type {{response: string}} */ (await askAny("/v1/tasks/encode", query)).response;
}

/** @param {ExternalCall} external */
export function resolve(external) {
  const { task, service, method, key, request } = external;
  const outcome = select(OUTCOMES, null, { required: true });
  const response = input("{}", { required: true });
  const body = [
    notice("warn", `Ask the service what became of the idempotency key ${key}. The call continues with your answer.`),
    request !== undefined && jsonView(JSON.stringify(request)),
    field("Outcome", outcome),
    field("Response as JSON, if it did the work", response),
  ];
  async function run() {
    const answer =
      outcome.value === "done"
        ? { response: await encodeResponse(external, response.value) }
        : { refused: "failed_precondition" };
    await sendChange({ change: "resolve", id: task, key, ...answer });
    toast("good", `Resolved the external call of ${task}.`);
  }
  return showDialog(`Resolve ${shortName(`${service}/${method}`)}?`, body, { label: "Resolve", danger: true, run });
}

/** @param {ExternalCall} external @param {() => unknown} refresh @param {Child} [owner] */
export function externalItem(external, refresh, owner) {
  const { service, method, key, gateway, held, untaken, inDoubt, message, request } = external;
  const state = held
    ? badge("held", "bad")
    : untaken
      ? badge("no gateway", "bad")
      : gateway !== "0"
        ? badge("in flight", "info")
        : badge("pending");
  return h(
    "li",
    { "data-key": key },
    h(
      "div",
      h("span", owner, h("code", shortName(`${service}/${method}`))),
      h("span", inDoubt && badge("in doubt", "warn"), state),
    ),
    h("p.muted", "Key ", h("code", key)),
    request !== undefined && jsonView(JSON.stringify(request)),
    message && h("p.message", visible(message)),
    held &&
      session.canAct &&
      h(
        "p",
        button("Resolve", null, () => act(() => resolve(external).then(refresh)), { class: "small" }),
      ),
  );
}

/** The first held external calls of the cluster. */
async function loadHeld() {
  /** @type {{outside: {id: string}[], after: string}} */
  const page = await askAny("/v1/tasks/held");
  const asked = page.outside.slice(0, HELD_MAX).map(({ id }) => askAny("/v1/tasks/outside", { id }).catch(nullIfMissing));
  const held = /** @type {ExternalCall[]} */ ((await Promise.all(asked)).filter(Boolean));
  return { held, hasMore: page.outside.length > HELD_MAX || page.after !== "0" };
}

/** Loads the held external calls, and returns what draws them. @returns {Promise<(refresh: () => unknown) => Child>} */
export async function heldCard() {
  const title = "Held external calls";
  try {
    const { held, hasMore } = await loadHeld();
    return (refresh) => {
      const items = held.map((external) => externalItem(external, refresh, [callLink(external.task), " "]));
      return held.length > 0 && card(title, h("ul.items", items), hasMore && "maroonctl task held lists all");
    };
  } catch (error) {
    return () => card(title, quiet(`Unknown: ${messageOf(error)}`));
  }
}
