// The screens, in the order of the navigation. `key` follows "g" in the screen's shortcut.
/** @import { Screen } from "../types.js" */
/** @import { IconName } from "../ui/icons.js" */
import { applicationsScreen } from "./applications/screen.js";
import { callDetail } from "./calls/detail.js";
import { callList } from "./calls/list.js";
import { clusterScreen } from "./cluster/screen.js";
import { logsScreen } from "./logs/screen.js";
import { methodsScreen } from "./methods/screen.js";
import { searchScreen } from "./search/screen.js";
import { sqlScreen } from "./sql/screen.js";
import { tablesScreen } from "./tables/screen.js";
import { tryScreen } from "./try/screen.js";

/** @type {{name: string, title: string, icon: IconName, key: string, draw: Screen}[]} */
export const SCREENS = [
  { name: "cluster", title: "Cluster", icon: "cluster", key: "c", draw: clusterScreen },
  { name: "methods", title: "Methods", icon: "gauge", key: "m", draw: methodsScreen },
  { name: "search", title: "Search", icon: "search", key: "f", draw: searchScreen },
  { name: "applications", title: "Applications", icon: "box", key: "a", draw: applicationsScreen },
  { name: "try", title: "Try", icon: "play", key: "r", draw: tryScreen },
  { name: "tables", title: "Tables", icon: "table", key: "t", draw: tablesScreen },
  { name: "sql", title: "SQL", icon: "terminal", key: "s", draw: sqlScreen },
  {
    name: "calls",
    title: "Durable calls",
    icon: "clock",
    key: "d",
    draw: (route) => (route.args.length ? callDetail : callList)(route),
  },
  { name: "logs", title: "Logs", icon: "lines", key: "l", draw: logsScreen },
];
