// The Try screen: /console/try/SERVICE/METHOD.
/** @import { Child, GatewayMethod, Live, Screen } from "../../types.js" */
/** @import { Catalog } from "./gateway.js" */
import { ApiError, messageOf, session } from "../../lib/api.js";
import { h, patch } from "../../lib/dom.js";
import { shortName } from "../../lib/format.js";
import { newNonce } from "../../lib/nodes.js";
import { href } from "../../lib/router.js";
import { act, copyText } from "../../ui/dialogs.js";
import { live } from "../../ui/live.js";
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
  const send = button("Send", "play", null, { type: "submit", class: "primary", title: "Ctrl+Enter" });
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
    await run(attempt(), show, own.signal, () => send.removeAttribute("aria-busy")).catch((error) =>
      show(!own.signal.aborted && notice("bad", messageOf(error))),
    );
    if (own === running) drawWatchControl(false);
  }

  /** Aborting a request would not undo it, so a write waits for the response to the last one. */
  async function write() {
    if (send.hasAttribute("aria-busy")) return;
    send.setAttribute("aria-busy", "true");
    await start(runCall);
  }

  function reset() {
    body.value = example;
    drafts.delete(method.path);
  }

  drawWatchControl(false);
  const request = form(
    "stack padded",
    () => (isRead(method) ? start(runCall) : act(write)),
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
      send,
      watchControl,
      button("Copy as curl", "copy", () => copyText(curlCommand(attempt()))),
      button("Reset", null, reset, { class: "plain" }),
    ),
  );
  return h("div.columns.top", card("Request", request, kindBadge(method)), outcome);
}

/** @param {Catalog} catalog @param {GatewayMethod | undefined} chosen */
const methodList = ({ services }, chosen) =>
  services.length
    ? h(
        "nav.side",
        { "aria-label": "Methods" },
        services.map((service) => [
          h("h2", service.name),
          service.methods.map((method) =>
            listLink(href(["try", service.name, method.name]), method === chosen, method.name, kindBadge(method)),
          ),
        ]),
      )
    : h(
        "div.card",
        emptyState(
          "box",
          "No methods to call",
          "Deploy an application first:",
          h("code.command", "maroonctl app deploy FOLDER"),
        ),
      );

/** @param {ApiError} error @param {() => unknown} retry */
const tokenPrompt = (error, retry) =>
  h(
    "div.card",
    { "data-key": "token" },
    emptyState(
      "key",
      "The gateway needs a token",
      token
        ? error.message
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
  const content = h("div");
  let wanted = args.length ? `/${args.join("/")}` : undefined;
  let [listToken, shownKey] = [token, ""]; // the list must not be requested with a token that is being typed
  let working = new AbortController();
  signal.addEventListener("abort", () => working.abort());
  /** @type {Catalog | undefined} */
  let known;

  /** Keeps the content while its key stays the same. @param {string} key @param {() => HTMLElement} [build] */
  function showContent(key, build) {
    if (key === shownKey) return;
    shownKey = key;
    working.abort();
    working = new AbortController();
    content.replaceChildren(...(build ? [build()] : []));
  }

  async function load() {
    try {
      return (known = await loadCatalog(listToken, signal, known));
    } catch (error) {
      if (error instanceof ApiError && error.status === 401) return error;
      throw error;
    }
  }

  function useToken() {
    listToken = token;
    return list.refresh();
  }

  /** @param {Catalog | ApiError} catalog */
  function draw(catalog) {
    if (catalog instanceof ApiError) {
      showContent("");
      return tokenPrompt(catalog, useToken);
    }
    const methods = catalog.services.flatMap((service) => service.methods);
    wanted ??= methods.at(0)?.path;
    const chosen = methods.find((method) => method.path === wanted);
    if (chosen) {
      const example = exampleRequest(chosen.request, catalog.schemas);
      showContent(JSON.stringify([chosen, example]), () => workbench(chosen, example, working.signal));
    } else if (methods.length) {
      const reason = `The gateway does not serve "${wanted?.slice(1)}".`;
      showContent("missing", () => h("div.card", emptyState("search", "No such method", reason)));
    } else {
      showContent("");
    }
    return methodList(catalog, chosen);
  }

  /** @type {Live} */
  const list = live({ signal, everyMs: 5000, load, draw, paused: (catalog) => catalog instanceof ApiError });
  return [
    pageHead("Try", `Call a method through the gateway at ${session.gateway}`),
    h("div.split", list.element, content),
  ];
}
