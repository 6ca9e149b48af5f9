// A text area for SQL. A colored copy of the text lies behind it.
import { h } from "../../lib/dom.js";

const KEYWORDS =
  "select|from|where|group|by|order|having|limit|offset|join|left|inner|cross|on|using|as|and|or|not|in|is|null|like|" +
  "between|case|when|then|else|end|with|recursive|union|all|distinct|values|asc|desc|over|partition|exists|explain";
const TOKENS = new RegExp(
  `(--[^\\n]*)|('[^']*'?)|\\b(\\d+(?:\\.\\d+)?)\\b|\\b(${KEYWORDS})\\b|"[^"]*"|\\w+|[^\\w'"-]+|[^]`,
  "gi",
);
const CLASSES = ["muted", "token-string", "token-number", "token-key"];

/** @param {string} initial */
export function sqlEditor(initial) {
  const colored = h("pre", { "aria-hidden": "true" });
  const text = h("textarea", {
    "aria-label": "SQL statement",
    spellcheck: "false",
    autocapitalize: "off",
    oninput: paint,
  });

  function paint() {
    colored.replaceChildren();
    for (const [token, ...groups] of `${text.value}\n`.matchAll(TOKENS)) {
      const className = CLASSES[groups.findIndex(Boolean)];
      colored.append(className ? h("span", { class: className }, token) : token);
    }
  }

  /** @param {string} value */
  function set(value) {
    text.value = value;
    paint();
  }

  set(initial);
  return { element: h("div.sql-editor", colored, text), get: () => text.value, set };
}
