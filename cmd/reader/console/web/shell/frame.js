// What surrounds every screen: the navigation, and the reader's state.
/** @import { ReaderStatus } from "../types.js" */
import { getJson, messageOf, session, signOut } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { capitalize, integer } from "../lib/format.js";
import { href } from "../lib/router.js";
import { repeat } from "../lib/timing.js";
import { SCREENS } from "../screens/index.js";
import { toast } from "../ui/dialogs.js";
import { icon } from "../ui/icons.js";
import { button, notice } from "../ui/widgets.js";
import { showShortcuts } from "./shortcuts.js";
import { brand, signInDialog } from "./sign-in.js";
import { toggleTheme } from "./theme.js";

/** @param {HTMLElement} indicator @param {HTMLElement} banner */
async function showReaderState(indicator, banner) {
  /** @type {ReaderStatus | string} */
  const status = await getJson("/v1/status", {}, AbortSignal.timeout(10_000)).catch(messageOf);
  if (typeof status === "string") {
    patch(indicator, h("i.dot.bad"), "No connection");
    patch(banner, notice("bad", capitalize(status)));
    return;
  }
  const stale = status.state === "following";
  patch(
    indicator,
    h("i.dot", { class: status.ready ? "good" : "warn" }),
    status.ready ? `Epoch ${integer(status.epoch)}` : stale ? "Stale" : capitalize(status.state),
  );
  patch(
    banner,
    !status.ready &&
      notice(
        "warn",
        h(
          "strong",
          stale
            ? `Tables, SQL, timelines and logs are as of epoch ${integer(status.epoch)}. `
            : "Tables, SQL, timelines and logs are not available. ",
        ),
        `${capitalize(status.notReady ?? status.state)}.`,
      ),
  );
}

/** @param {AbortSignal} signal @param {() => unknown} restart Called when the session has changed. */
export function createFrame(signal, restart) {
  const links = h("nav", { "aria-label": "Screens" });
  const indicator = h("div.reader-state", { title: "The reader's state" });
  const banner = h("div.banner");
  const content = h("div.stack");
  const main = h("main", { tabindex: -1 }, banner, content);
  const plain = { class: "plain" };
  const element = h(
    "div.frame",
    h("button.skip", { type: "button", onclick: () => main.focus() }, "Skip to content"),
    h(
      "aside.sidebar",
      h("a", { href: href(["cluster"]) }, brand()),
      links,
      h(
        "div.sidebar-end",
        session.signedIn
          ? button("Sign out", "exit", () => signOut().then(restart, (error) => toast("bad", messageOf(error))), plain)
          : session.hasToken && button("Sign in", "key", async () => (await signInDialog()) && restart(), plain),
        button("Switch theme", "theme", toggleTheme, plain),
        button("Shortcuts", "keyboard", showShortcuts, plain),
        indicator,
      ),
    ),
    main,
  );
  repeat(signal, 2000, () => showReaderState(indicator, banner));

  /** @param {string} current */
  const markScreen = (current) =>
    patch(
      links,
      SCREENS.map(({ name, title, icon: iconName }) =>
        h("a", { href: href([name]), "aria-current": name === current && "page" }, icon(iconName), title),
      ),
    );
  return { element, content, markScreen };
}
