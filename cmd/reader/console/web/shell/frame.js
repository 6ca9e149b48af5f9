// What surrounds every screen: the navigation, and the state of the cluster and the reader.
import { checkSession, messageOf, session, signOut } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { href } from "../lib/router.js";
import { repeat } from "../lib/timing.js";
import { SCREENS } from "../screens/index.js";
import { toast } from "../ui/dialogs.js";
import { icon } from "../ui/icons.js";
import { button, notice } from "../ui/widgets.js";
import { checkHealth } from "./health.js";
import { showShortcuts } from "./shortcuts.js";
import { brand, signInDialog } from "./sign-in.js";
import { toggleTheme } from "./theme.js";

/** @param {AbortSignal} signal @param {() => unknown} restart Called when the session has changed. */
export function createFrame(signal, restart) {
  const links = h("nav", { "aria-label": "Screens" });
  const indicator = h("div.reader-state", { title: "The state of the cluster and the reader" });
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
  repeat(signal, 2000, async () => {
    const { tone, label, title, details } = await checkHealth();
    const lines = details.map((line) => h("div", line));
    patch(indicator, h("i.dot", { class: tone }), label);
    patch(banner, title && notice(tone, h("strong", title), lines));
    content.classList.toggle("unknown", tone === "bad");
    // With a certificate, no request fails when the session ends.
    if (session.signedIn && !signal.aborted) await checkSession(signal);
  });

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
