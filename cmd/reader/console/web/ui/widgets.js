// The small building blocks of all screens.
/** @import { Child, Props, Tone } from "../types.js" */
/** @import { IconName } from "./icons.js" */
import { h } from "../lib/dom.js";
import { icon } from "./icons.js";

/** @param {Child} title @param {Child} subtitle @param {Child[]} actions */
export const pageHead = (title, subtitle, ...actions) =>
  h("header.page-head", h("div", h("h1", { tabindex: -1 }, title), h("p.muted", subtitle)), h("div.actions", actions));

/** @param {string} title @param {Child} body @param {Child} [aside] */
export const card = (title, body, aside) =>
  h(
    "section.card",
    { "aria-label": title, "data-key": title },
    h("header", h("h2", title), h("div.aside", aside)),
    body,
  );

/** @param {Child} text @param {Tone} [tone] */
export const badge = (text, tone = "neutral") => h("span.badge", { class: tone }, text);

/** @type {Record<string, Tone>} */
const TONES = {
  ok: "good",
  active: "good",
  read: "info",
  waiting: "info",
  stored: "info",
  durable: "accent",
  undoing: "warn",
  paused: "warn",
};

/** A badge for a stage, a status or a kind of method. @param {string} word */
export const wordBadge = (word) => badge(word, TONES[word]);

/** A badge for a result code. @param {string} code */
export const codeBadge = (code) => badge(code, code === "ok" ? "good" : "bad");

/** @param {string} label @param {IconName | null} iconName @param {((event: MouseEvent) => unknown) | null} onclick @param {Props} [props] */
export const button = (label, iconName, onclick, props = {}) =>
  h("button.button", { type: "button", onclick, "data-key": label, ...props }, iconName && icon(iconName), label);

/** @param {string} label @param {HTMLElement} control @param {Props} [props] */
export const field = (label, control, props = {}) => h("label.field", props, h("span", label), control);

/** @param {string | null} value @param {Props} [props] */
export const input = (value, props = {}) =>
  h("input", { value, spellcheck: "false", autocomplete: "off", autocapitalize: "off", ...props });

/** @param {string[][]} options Values and their labels. @param {string | null} selected @param {Props} [props] */
export const select = (options, selected, props = {}) =>
  h(
    "select",
    props,
    options.map(([value, label]) => h("option", { value, selected: value === selected }, label ?? value)),
  );

/**
 * A form that never navigates. A double click or a key that is held down submits it once.
 * @param {string} className @param {() => unknown} onSubmit @param {Child[]} content
 */
export function form(className, onSubmit, ...content) {
  const element = h("form", { class: className }, content);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    onSubmit();
  });
  element.addEventListener("click", (event) => {
    if (event.detail > 1 && event.target instanceof Element && event.target.closest("[type=submit]"))
      event.preventDefault();
  });
  element.addEventListener("keydown", (event) => {
    if (event.key !== "Enter") return;
    const isShortcut = event.ctrlKey || event.metaKey;
    if (isShortcut || (event.repeat && !(event.target instanceof HTMLTextAreaElement))) event.preventDefault();
    if (isShortcut && !event.repeat) element.requestSubmit();
  });
  return element;
}

/** @param {Tone} tone @param {Child[]} content */
export const notice = (tone, ...content) =>
  h(
    "div.notice",
    { class: tone, role: tone === "bad" ? "alert" : "status" },
    icon(tone === "good" ? "check" : tone === "info" ? "info" : "warning"),
    h("div", content),
  );

/** @param {IconName} iconName @param {string} title @param {Child[]} content What to do next. */
export const emptyState = (iconName, title, ...content) =>
  h(
    "div.empty",
    icon(iconName),
    h("h3", title),
    content.map((part) => h("p", part)),
  );

/** @param {string} text */
export const quiet = (text) => h("p.quiet", text);

export const skeleton = () =>
  h("div.skeleton", { role: "status", "aria-label": "Loading", "data-key": "skeleton" }, h("i"), h("i"), h("i"));

/** Names and values; those without a value are left out. @param {[string, Child][]} pairs */
export const facts = (pairs) =>
  h(
    "dl.facts",
    pairs.map(([name, value]) => value && h("div", h("dt", name), h("dd", value))),
  );

/** @param {number} fraction @param {string} label */
export const meter = (fraction, label) =>
  h(
    "span.meter",
    { role: "img", "aria-label": label, title: label },
    h("i", { style: `width: ${Math.min(100, 100 * fraction).toFixed(1)}%` }),
  );

/**
 * @template Row
 * @param {string} label
 * @param {[title: Child, cell: (row: Row) => Child, className?: string][]} columns
 * @param {Row[]} rows
 * @param {(row: Row) => Props} [rowProps]
 */
export const table = (label, columns, rows, rowProps = () => ({})) =>
  h(
    "div.table-scroll",
    h(
      "table",
      { "aria-label": label },
      h(
        "thead",
        h(
          "tr",
          columns.map(([title, , className]) => h("th", { scope: "col", class: className }, title)),
        ),
      ),
      h(
        "tbody",
        rows.map((row) =>
          h(
            "tr",
            rowProps(row),
            columns.map(([, cell, className]) => h("td", { class: className }, cell(row))),
          ),
        ),
      ),
    ),
  );

/** The controls above a page of rows, which the keyboard reaches first. @param {Child} summary @param {Child[]} controls */
export const pager = (summary, ...controls) => h("div.pager", h("span.muted", summary), h("div.actions", controls));

/** An entry in the list at the side of a screen. @param {string} url @param {boolean} current @param {Child[]} content */
export const listLink = (url, current, ...content) =>
  h("a.list-link", { href: url, "aria-current": current && "true", "data-key": url }, content);
