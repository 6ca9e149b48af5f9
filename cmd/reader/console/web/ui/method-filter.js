// An input for a method, service or package, which suggests the deployed methods.
/** @import { Method } from "../lib/descriptors.js" */
import { h, patch } from "../lib/dom.js";
import { activeMethods } from "../lib/versions.js";
import { field, input } from "./widgets.js";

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
