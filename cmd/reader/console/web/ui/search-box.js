// The box that opens the Search screen.
import { href, navigate } from "../lib/router.js";
import { button, form, input } from "./widgets.js";

/** @param {string} text @param {boolean} [isMain] Whether the shortcut "/" leads to it. */
export function searchBox(text, isMain = false) {
  const box = input(text, {
    id: "search-text",
    type: "search",
    class: "grow",
    maxlength: 300,
    "aria-label": "Search",
    placeholder: isMain ? "A row's key, a name, a caller, an idempotency key or a call's ID" : "ID, key or caller",
    "data-search": isMain,
  });
  return form(
    "toolbar",
    () => navigate(href(["search"], { q: box.value.trim() })),
    box,
    button("Search", "search", null, { type: "submit" }),
  );
}
