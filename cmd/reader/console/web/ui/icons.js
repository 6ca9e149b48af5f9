// Line icons on a grid of 24 by 24.
import { svg } from "../lib/dom.js";

const CIRCLE = "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0";
const PATHS = {
  cluster: "M9 3h6v5H9zM2.5 16h6v5h-6zM15.5 16h6v5h-6zM12 8v4M5.5 16v-4h13v4",
  gauge: "M5 19a9 9 0 1 1 14 0zM12 14l4-5",
  box: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5l8-4.5M12 12v9",
  play: "M7 4.5l12 7.5l-12 7.5z",
  pause: "M8 5v14M16 5v14",
  stop: "M6 6h12v12H6z",
  table: "M3.5 5h17v14h-17zM3.5 10h17M3.5 14.5h17M9.5 10v9",
  terminal: "M3 5h18v14H3zM7 9.5l3 2.5l-3 2.5M13 15h4",
  clock: `${CIRCLE}M12 7v5l3 2`,
  lines: "M4 6h16M4 10h10M4 14h16M4 18h7",
  theme: `${CIRCLE}M12 3v18M12 8h7M12 12h9M12 16h7`,
  keyboard: "M2.5 6h19v12h-19zM7 10h.01M12 10h.01M17 10h.01M8 14.5h8",
  key: "M3 15a4 4 0 1 0 8 0a4 4 0 1 0-8 0M10 12l9-8M16 7l3 3",
  exit: "M10 4H5v16h5M10 12h10M16 8l4 4l-4 4",
  check: "M5 12.5l4.5 4.5L19 7.5",
  cross: "M6 6l12 12M18 6L6 18",
  warning: "M12 4l9.5 16h-19zM12 10v4.5M12 17.2v.01",
  info: `${CIRCLE}M12 11v5.5M12 7.8v.01`,
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  download: "M12 4v11M7.5 11l4.5 4.5l4.5-4.5M5 20h14",
  eye: "M2.5 12C5 7.5 8 5.5 12 5.5s7 2 9.5 6.5c-2.5 4.5-5.5 6.5-9.5 6.5s-7-2-9.5-6.5M9.5 12a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0",
  retry: "M20 12a8 8 0 1 1-2.5-5.8M18.5 2.5V7H14",
  undo: "M9 5L4 10l5 5M4 10h10a5 5 0 0 1 0 10h-3",
  skip: "M5 5l10 7l-10 7zM19 5v14",
  repair: "M14.5 3.5a5 5 0 0 0-4.6 6.9L3.5 16.8a2.6 2.6 0 0 0 3.7 3.7l6.4-6.4a5 5 0 0 0 6.6-6.1l-3 3l-3.2-1l-1-3.2z",
  move: "M4 12h15M13 6l6 6l-6 6",
  external: "M7 17L18 6M9 6h9v9",
  branch: "M6 4v7a4 4 0 0 0 4 4h9M15 11l4 4l-4 4",
  plus: "M12 5v14M5 12h14",
  left: "M14.5 6l-6 6l6 6",
  right: "M9.5 6l6 6l-6 6",
  search: "M4 10.5a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0M15.5 15.5L20 20",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export const icon = (name) =>
  svg("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
