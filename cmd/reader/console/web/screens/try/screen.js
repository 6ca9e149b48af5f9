// The Try screen: /console/try/SERVICE/METHOD.
/** @import { Child, GatewayMethod, Screen } from "../../types.js" */
import { ApiError, messageOf, session } from "../../lib/api.js";
import { h, patch } from "../../lib/dom.js";
import { capitalize, shortName } from "../../lib/format.js";
import { newNonce } from "../../lib/nodes.js";
import { href } from "../../lib/router.js";
import { act, copyText } from "../../ui/dialogs.js";
import { errorState } from "../../ui/live.js";
import {
  button,
  card,
  emptyState,
  field,
  form,
  input,
  listLink,
  notice,
  pageHead,
  skeleton,
  wordBadge,
} from "../../ui/widgets.js";
import { exampleRequest } from "./example.js";
import { curlCommand, isRead, loadCatalog } from "./gateway.js";
import { runCall, runWatch } from "./outcome.js";

// These last until the page is reloaded, and are never stored.
let token = "";
/** @type {Map<string | undefined, string>} */
const drafts = new Map();

function tokenInput() {
  // With "new-password", a password manager does not fill in the admin token.
  const element = input(null, { type: "password", autocomplete: "new-password", placeholder: "JWT or API key" });
  element.addEventListener("input", () => (token = element.value.trim()));
  element.value = token;
  return element;
}

/** @param {GatewayMethod} method */
const kindBadge = (method) => (method.durable ? wordBadge("durable") : isRead(method) && wordBadge("read"));

/** @param {GatewayMethod} method @param {string} example @param {AbortSignal} screenSignal */
function workbench(method, example, screenSignal) {
  const body = h(
    "textarea.editor",
    { "aria-label": "Request body", spellcheck: "false", rows: 10 },
    drafts.get(method.path) ?? example,
  );
  const key = input("", { placeholder: "optional", maxlength: 64 });
  const outcome = h(
    "div.stack",
    { "aria-live": "polite" },
    h(
      "div.card",
      emptyState(
        "play",
        "No response yet",
        isRead(method)
          ? "Send the request once, or watch it to see each change."
          : "The call runs on the real cluster, and its changes last.",
      ),
    ),
  );
  const watchControl = h("span");
  const attempt = () => ({ method, body: body.value, token, key: key.value });
  let running = new AbortController();
  body.addEventListener("input", () => drafts.set(method.path, body.value));
  screenSignal.addEventListener("abort", () => running.abort());

  /** @param {boolean} watching */
  const drawWatchControl = (watching) =>
    patch(
      watchControl,
      isRead(method) &&
        (watching
          ? button("Stop", "stop", () => running.abort(), { "data-key": "watch" })
          : button("Watch", "eye", () => start(runWatch), { "data-key": "watch" })),
    );

  /** @param {typeof runCall} run */
  async function start(run) {
    running.abort();
    const own = (running = new AbortController());
    /** @param {Child} content */
    const show = (content) => void (own === running && patch(outcome, content));
    drawWatchControl(run === runWatch);
    await run(attempt(), show, own.signal).catch((error) =>
      show(!own.signal.aborted && notice("bad", capitalize(messageOf(error)))),
    );
    if (own === running) drawWatchControl(false);
  }

  function reset() {
    body.value = example;
    drafts.delete(method.path);
  }

  drawWatchControl(false);
  const request = form(
    "stack padded",
    () => (isRead(method) ? start(runCall) : act(() => start(runCall))),
    h(
      "div.signature",
      h("strong", method.path?.slice(1)),
      h("span.muted", `${shortName(method.request)} → ${shortName(method.response)}`),
    ),
    body,
    field(method.allow ? `Token (allows ${method.allow.join(", ")})` : "Token", tokenInput()),
    !isRead(method) &&
      h(
        "div.toolbar",
        field("Idempotency key", key, { class: "grow" }),
        button("New key", null, () => (key.value = BigInt(newNonce()).toString(36))),
      ),
    h(
      "div.actions",
      button("Send", "play", null, { type: "submit", class: "primary", title: "Ctrl+Enter" }),
      watchControl,
      button("Copy as curl", "copy", () => copyText(curlCommand(attempt()))),
      button("Reset", null, reset, { class: "plain" }),
    ),
  );
  return h("div.columns.top", card("Request", request, kindBadge(method)), outcome);
}

/** @param {Awaited<ReturnType<typeof loadCatalog>>} catalog @param {string[]} args @param {AbortSignal} signal */
function drawCatalog({ services, schemas }, args, signal) {
  if (!services.length) {
    return h(
      "div.card",
      emptyState(
        "box",
        "No methods to call",
        "Deploy an application first:",
        h("code.command", "maroonctl app deploy FOLDER"),
      ),
    );
  }
  const methods = services.flatMap((service) => service.methods);
  const chosen = args.length ? methods.find((method) => method.path === `/${args.join("/")}`) : methods[0];
  return h(
    "div.split",
    h(
      "nav.side",
      { "aria-label": "Methods" },
      services.map((service) => [
        h("h2", service.name),
        service.methods.map((method) =>
          listLink(href(["try", service.name, method.name]), method === chosen, method.name, kindBadge(method)),
        ),
      ]),
    ),
    chosen
      ? workbench(chosen, exampleRequest(chosen.request, schemas), signal)
      : h("div.card", emptyState("search", "No such method", `The gateway does not serve "${args.join("/")}".`)),
  );
}

/** @param {ApiError} error @param {() => unknown} retry */
const tokenPrompt = (error, retry) =>
  h(
    "div.card",
    emptyState(
      "key",
      "The gateway needs a token",
      token
        ? capitalize(error.message)
        : "Enter a credential that its auth-file accepts. The console never sends it the admin token.",
      form(
        "toolbar",
        retry,
        field("Token", tokenInput()),
        button("List methods", null, null, { type: "submit", class: "primary" }),
      ),
    ),
  );

/** @type {Screen} */
export function tryScreen({ args, signal }) {
  if (!session.gateway) {
    return [
      pageHead("Try", "Call a method through a gateway"),
      h(
        "div.card",
        emptyState(
          "play",
          "This reader has no gateway",
          "To call methods from here, start the reader with:",
          h("code.command", "--gateway HOST:PORT"),
        ),
      ),
    ];
  }
  const content = h("div", skeleton());
  async function load() {
    try {
      content.replaceChildren(drawCatalog(await loadCatalog(token, signal), args, signal));
    } catch (error) {
      content.replaceChildren(
        error instanceof ApiError && error.status === 401 ? tokenPrompt(error, load) : errorState(error, load),
      );
    }
  }
  load();
  return [pageHead("Try", `Call a method through the gateway at ${session.gateway}`), content];
}
