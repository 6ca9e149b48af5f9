// Keeps the screen and its settings in the URL: /console/SCREEN/ARGUMENT...?QUERY.
/** @import { Query } from "../types.js" */
import { queryString } from "./api.js";

/** @param {string[]} segments @param {Query} [query] */
export const href = (segments, query = {}) =>
  `/console/${segments.map(encodeURIComponent).join("/")}${queryString(query)}`;

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export function currentRoute() {
  const [name = "cluster", ...args] = location.pathname.split("/").slice(2).filter(Boolean).map(decode);
  return { name, args, query: new URLSearchParams(location.search) };
}

/** @param {string} url */
export function navigate(url) {
  if (url !== location.pathname + location.search) history.pushState(null, "", url);
  dispatchEvent(new Event("route"));
}

/**
 * Records a screen's settings in the URL without drawing the screen again.
 * @param {Query} query @param {object} [state] Is added to `history.state`, which lasts as long as this entry of the history.
 */
export function remember(query, state) {
  history.replaceState({ ...history.state, ...state }, "", location.pathname + queryString(query));
}

/** @param {() => void} onRoute */
export function startRouter(onRoute) {
  addEventListener("route", onRoute);
  addEventListener("popstate", onRoute);
  document.addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a[href^='/console/']") : null;
    if (!link || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(link.getAttribute("href") ?? "");
  });
}
