// Keyboard shortcuts, and the dialog that lists them.
import { h } from "../lib/dom.js";
import { href, navigate } from "../lib/router.js";
import { SCREENS } from "../screens/index.js";
import { showDialog } from "../ui/dialogs.js";
import { facts } from "../ui/widgets.js";

export function showShortcuts() {
  const shortcuts = [
    ...SCREENS.map(({ title, key }) => [`Go to ${title}`, "g", key]),
    ["Focus the filter or editor", "/"],
    ["Run the query, or send the request", "Ctrl", "Enter"],
    ["Leave a field, or close a dialog", "Esc"],
    ["Show this list", "?"],
  ];
  return showDialog(
    "Keyboard shortcuts",
    facts(shortcuts.map(([action, ...keys]) => [action, keys.map((key) => [" ", h("kbd", key)])])),
  );
}

export function startShortcuts() {
  let afterPrefix = false;
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
    if (event.target instanceof HTMLElement && event.target.matches("input:not([type=checkbox]), textarea, select")) {
      if (event.key === "Escape") event.target.blur();
      return;
    }
    const screen = afterPrefix && SCREENS.find(({ key }) => key === event.key);
    afterPrefix = event.key === "g";
    if (screen) navigate(href([screen.name]));
    else if (event.key === "?") showShortcuts();
    else if (event.key === "/")
      /** @type {HTMLElement | null} */ (document.querySelector("main [data-search], main textarea"))?.focus();
    else return;
    event.preventDefault();
  });
}
