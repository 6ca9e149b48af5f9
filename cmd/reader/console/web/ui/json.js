// Shows JSON with indentation and colors. It works on the text, so that no number is rounded.
/** @import { Child } from "../types.js" */
import { h } from "../lib/dom.js";
import { visible } from "../lib/format.js";

const TOKENS = /"(?:[^"\\]|\\.)*"(?:\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s"{}[\],]+/g;
const COLORED_MAX_CHARACTERS = 200_000;

/** @param {string} text Shown as it is if it is not JSON, or very long. */
export function jsonView(text) {
  if (text.length > COLORED_MAX_CHARACTERS || !/^\s*[{["]/.test(text))
    return h("pre.code", { tabindex: 0 }, visible(text));
  /** @type {Child[]} */
  const parts = [];
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.max(0, depth))}`;
  for (const [token] of text.matchAll(TOKENS)) {
    if (token === "{" || token === "[") {
      depth++;
      parts.push(token + newline());
    } else if (token === "}" || token === "]") {
      depth--;
      parts.push(newline() + token);
    } else if (token === ",") {
      parts.push(token + newline());
    } else if (token.endsWith(":")) {
      parts.push(h("span.token-key", visible(token)), " ");
    } else {
      parts.push(
        h(
          "span",
          { class: token.startsWith('"') ? "token-string" : /^[{[]/.test(token) ? null : "token-number" },
          visible(token),
        ),
      );
    }
  }
  return h("pre.code", { tabindex: 0 }, parts);
}
