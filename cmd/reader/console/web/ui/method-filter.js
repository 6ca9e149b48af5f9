// An input for a method, service or package, which suggests the deployed methods.
/** @import { Method } from "../lib/descriptors.js" */
import { ApiError } from "../lib/api.js";
import { h, patch } from "../lib/dom.js";
import { shortName } from "../lib/format.js";
import { activeMethods, loadSchema, loadVersions } from "../lib/versions.js";
import { field, input } from "./widgets.js";

/** As in the nodes, a selector ends where a part of the name does. @param {string} selector @param {string} name */
const selects = (selector, name) =>
  name.startsWith(selector) && (selector.endsWith("/") || "./".includes(name.charAt(selector.length)));

/**
 * The screens show "Shop/Buy" or "Buy", but filters need "shop.v1.Shop/Buy". Returns other text as it is.
 * @param {string | null} text
 */
export async function fullMethodName(text) {
  if (!text || text.includes(".")) return text;
  const schemas = await Promise.all((await loadVersions()).map(({ code }) => loadSchema(code)));
  const names = schemas.flatMap(({ methods }) => methods.map(({ name }) => name));
  if (names.some((name) => selects(text, name))) return text;
  const found = new Set(
    names.flatMap((name) => {
      const short = shortName(name);
      return selects(text, short) ? [name.slice(0, -short.length) + text] : name.endsWith(`/${text}`) ? [name] : [];
    }),
  );
  if (found.size > 1) throw new ApiError(400, `"${text}" may mean ${[...found].join(" or ")}. Enter the full name.`);
  return [...found].at(0) ?? text;
}

/** @param {string | null} value @param {(method: Method) => boolean} suggests */
export function methodFilter(value, suggests) {
  const suggestions = h("datalist", { id: "methods" });
  const suggest = () =>
    activeMethods().then(
      (methods) =>
        patch(
          suggestions,
          methods.filter(suggests).map((method) => h("option", { value: method.name })),
        ),
      () => {},
    ); // typing works without suggestions
  const control = input(value, {
    list: "methods",
    placeholder: "Method, service or package",
    id: "filter-method",
    "data-search": true,
    onfocus: suggest,
  });
  return { input: control, element: [field("Method", control, { class: "grow" }), suggestions] };
}
