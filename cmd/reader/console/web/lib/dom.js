// Builds and updates DOM nodes. Strings always become text nodes, so data can never turn into markup.
/** @import { Child, ElementOf, Props } from "../types.js" */

/** @type {WeakMap<EventTarget, Record<string, (event: Event) => void>>} */
const handlers = new WeakMap();

/** @param {Event} event */
function dispatch(event) {
  if (event.currentTarget) handlers.get(event.currentTarget)?.[event.type]?.(event);
}

/** @param {Element} element @param {Record<string, (event: Event) => void>} byType */
function listen(element, byType) {
  handlers.set(element, byType);
  for (const type of Object.keys(byType)) element.addEventListener(type, dispatch);
}

/** @param {Child} child @returns {Node[]} */
function toNodes(child) {
  if (Array.isArray(child)) return child.flatMap(toNodes);
  if (child instanceof Node) return [child];
  return child === null || child === undefined || child === false || child === ""
    ? []
    : [document.createTextNode(String(child))];
}

/** @param {HTMLElement | SVGElement} element @param {string[]} classes @param {(Props | Child)[]} content */
function fill(element, classes, content) {
  const props = /** @type {Props} */ (content[0]?.constructor === Object ? content.shift() : {});
  /** @type {Record<string, (event: Event) => void>} */
  const byType = {};
  for (const [name, value] of Object.entries(props)) {
    if (value === false || value === null || value === undefined) continue;
    if (typeof value === "function") byType[name.slice(2)] = /** @type {(event: Event) => void} */ (value);
    else if (name === "class") classes.push(String(value));
    else if (name === "style")
      element.style.cssText = String(value); // the CSP forbids the attribute, but not the CSSOM
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  if (classes.length) element.setAttribute("class", classes.join(" "));
  listen(element, byType);
  for (const node of toNodes(/** @type {Child} */ (content))) element.appendChild(node);
}

/**
 * Creates an HTML element, as in h("a.button", {href, onclick}, "Text"). The attributes are optional.
 * @template {string} Selector
 * @param {Selector} selector @param {(Props | Child)[]} content @returns {ElementOf<Selector>}
 */
export function h(selector, ...content) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  fill(element, classes, content);
  return /** @type {ElementOf<Selector>} */ (element);
}

/** The same for SVG. @param {string} selector @param {(Props | Child)[]} content */
export function svg(selector, ...content) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  fill(element, classes, content);
  return element;
}

/** @param {Node} node */
const keyOf = (node) => (node instanceof Element ? node.getAttribute("data-key") : null);

/** @param {Node} old @param {Node} next */
function update(old, next) {
  if (
    !(old instanceof HTMLElement || old instanceof SVGElement) ||
    !(next instanceof HTMLElement || next instanceof SVGElement)
  ) {
    if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue; // the user decides which <details> are open
    if (value === null) old.removeAttribute(name);
    else if (name === "style") old.style.cssText = next.style.cssText;
    else old.setAttribute(name, value);
  }
  listen(old, handlers.get(next) ?? {});
  patch(old, [...next.childNodes]);
}

/**
 * Makes the children of `parent` equal to `content` while keeping existing nodes, so that focus, selection, scroll positions and
 * animations survive a refresh. Nodes are matched by their data-key attribute, or else by position.
 * The content must be newly built: its nodes are taken apart, and cannot be passed again.
 * @param {Element} parent @param {Child[]} content
 */
export function patch(parent, ...content) {
  const wanted = toNodes(content);
  const keys = new Set(wanted.map(keyOf));
  /** @type {Map<string | null, ChildNode>} */
  const keyed = new Map();
  /** @type {ChildNode[]} */
  const unkeyed = [];
  for (const node of [...parent.childNodes]) {
    const key = keyOf(node);
    if (key === null) unkeyed.push(node);
    else if (keys.has(key)) keyed.set(key, node);
    else node.remove();
  }
  let cursor = parent.firstChild;
  for (const next of wanted) {
    const key = keyOf(next);
    const old = key === null ? unkeyed.shift() : keyed.get(key);
    keyed.delete(key);
    const reused = old?.nodeName === next.nodeName ? old : undefined;
    if (reused) update(reused, next);
    if (old && old === cursor) cursor = old.nextSibling;
    else if (reused) parent.insertBefore(reused, cursor);
    if (!reused) {
      old?.remove();
      parent.insertBefore(next, cursor);
    }
  }
  while (cursor) {
    const rest = cursor.nextSibling;
    cursor.remove();
    cursor = rest;
  }
}
