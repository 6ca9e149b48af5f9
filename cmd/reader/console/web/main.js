// Starts the console, and shows the screen that the URL names.
import { loadSession, session } from "./lib/api.js";
import { h, patch } from "./lib/dom.js";
import { currentRoute, href, startRouter } from "./lib/router.js";
import { SCREENS } from "./screens/index.js";
import { createFrame } from "./shell/frame.js";
import { startShortcuts } from "./shell/shortcuts.js";
import { signInPage } from "./shell/sign-in.js";
import { startTheme } from "./shell/theme.js";
import { toasts } from "./ui/dialogs.js";
import { errorState } from "./ui/live.js";
import { emptyState } from "./ui/widgets.js";

/** @type {ReturnType<typeof createFrame> | undefined} */
let frame;
let [framing, showing] = [new AbortController(), new AbortController()];

/** @param {boolean} movesFocus */
function showScreen(movesFocus) {
  if (!frame) return;
  const { name, args, query } = currentRoute();
  const screen = SCREENS.find((candidate) => candidate.name === name);
  const focusedId = document.activeElement?.id;
  showing.abort();
  showing = new AbortController();
  document.title = [args.at(-1), screen?.title, "maroon"].filter(Boolean).join(" · ");
  frame.markScreen(name);
  frame.content.replaceChildren();
  patch(
    frame.content,
    screen
      ? screen.draw({ args, query, signal: showing.signal })
      : h("div.card", emptyState("search", "No such page", h("a", { href: href(["cluster"]) }, "Go to the cluster"))),
  );
  // A filter keeps the focus. Otherwise the heading gets it, so that screen readers announce the new screen.
  if (movesFocus) (document.getElementById(focusedId ?? "") ?? document.querySelector("h1"))?.focus();
}

/** @param {boolean} [expired] */
async function start(expired = false) {
  frame = undefined;
  framing.abort();
  showing.abort();
  framing = new AbortController();
  try {
    await loadSession();
  } catch (error) {
    document.body.replaceChildren(
      h(
        "main.sign-in",
        errorState(error, () => start()),
      ),
    );
    return;
  }
  if (session.canRead) frame = createFrame(framing.signal, () => start());
  document.body.replaceChildren(frame?.element ?? signInPage(() => start(), expired), toasts);
  if (frame) showScreen(false);
  else document.querySelector("input")?.focus();
}

startTheme();
startShortcuts();
startRouter(() => showScreen(true));
addEventListener("signin-needed", () => frame && start(true));
start();
