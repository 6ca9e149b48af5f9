// The Methods screen: what each method cost in the last minutes.
/** @import { Child, Screen } from "../../types.js" */
/** @import { Cost, Sample } from "./costs.js" */
import { getJson } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { compact, duration, integer, plural, shortName } from "../../lib/format.js";
import { href, remember } from "../../lib/router.js";
import { lineChart } from "../../ui/chart.js";
import { live } from "../../ui/live.js";
import { badge, card, emptyState, field, meter, pageHead, quiet, select, table } from "../../ui/widgets.js";
import { costOf, costsOf } from "./costs.js";

const PERIODS = [
  ["60", "Last minute"],
  ["300", "Last 5 minutes"],
  ["900", "Last 15 minutes"],
];
const DEFAULT_PERIOD = "300";
const CHARTED_METHODS = 3;

/** @param {number} fraction */
const percent = (fraction) => (fraction > 0 && fraction < 0.001 ? "< 0.1 %" : `${compact(100 * fraction)} %`);

/** A duration beyond the last bucket is infinite. @param {number | null} us */
const time = (us) => (us === null ? "–" : Number.isFinite(us) ? duration(us) : "> 1 min");

/** @param {Cost} cost */
const longest = ({ longestUs }) =>
  longestUs === null ? "–" : Number.isFinite(longestUs) ? `< ${duration(longestUs)}` : "> 4 s";

/** @param {string} label @param {Cost | undefined} cost @param {(cost: Cost) => Child} detail */
const tile = (label, cost, detail) =>
  h(
    "div.card.tile.method-tile",
    { role: "group", "aria-label": label },
    h("span.muted", label),
    h("strong", { title: cost?.name }, cost ? shortName(cost.name) : "None"),
    h("span.muted", cost && detail(cost)),
  );

/** @param {Cost[]} costs @param {number} busy */
function tiles(costs, busy) {
  /** @param {(cost: Cost) => number | null} value */
  const highest = (value) => costs.filter(value).sort((a, b) => Number(value(b)) - Number(value(a)))[0];
  return h(
    "div.tiles",
    { "data-key": "tiles" },
    tile(
      "Most execution time",
      highest((cost) => cost.busy),
      (cost) => `${percent(cost.busy / busy)} of all execution time`,
    ),
    tile(
      "Longest execution",
      highest((cost) => cost.longestUs),
      (cost) => `${longest(cost)}; other calls wait meanwhile`,
    ),
    tile(
      "Most errors",
      highest((cost) => cost.errors),
      (cost) => `${plural(cost.errors, "error")}, most often ${cost.commonError}`,
    ),
  );
}

/** @param {Sample[]} samples @param {Cost[]} costs */
function charts(samples, costs) {
  const times = samples.map((sample) => sample.timeMs);
  /** @param {Cost[]} ranked @param {(cost: Cost) => number | null} value */
  const series = (ranked, value) =>
    ranked.slice(0, CHARTED_METHODS).map(({ name }) => ({
      label: shortName(name),
      values: samples.map((sample) => value(costOf([sample], name))),
    }));
  const usage = series(costs, (cost) => 100 * cost.busy);
  // The latency chart shows the most expensive method, and how the most frequent ones suffer.
  const requested = costs.filter((cost) => cost.p99Us !== null);
  const frequent = requested.slice(1).sort((a, b) => b.calls - a.calls);
  const latency = series([...requested.slice(0, 1), ...frequent], ({ p99Us }) => (Number.isFinite(p99Us) ? p99Us : null));
  return h(
    "div.columns",
    { "data-key": "charts" },
    card(
      "Execution time",
      lineChart("Execution time by method", times, usage, (value) => percent(value / 100)),
      "of the execution thread's capacity",
    ),
    card(
      "Latency",
      samples.some((sample) => sample.gateway)
        ? lineChart("Latency by method", times, latency, duration)
        : quiet("The reader cannot read the metrics of a gateway. Prometheus shows latency by method."),
      "p99 at the gateway",
    ),
  );
}

/** @param {Cost} cost */
function methodLink({ name }) {
  if (name.startsWith("maroon.")) return [name, " ", badge("built in")];
  return name.includes("/") ? h("a.plain", { href: href(["logs"], { method: name }), title: "Show its log" }, name) : name;
}

/** @param {Cost} cost */
const errorCell = ({ errors, commonError }) =>
  errors ? h("span", { title: `most often ${commonError}` }, badge(integer(errors), "bad")) : "0";

/** @param {Cost[]} costs @param {number} busy */
function methodTable(costs, busy) {
  /** @param {Cost} cost */
  const share = (cost) => cost.busy / (busy || 1);
  return card(
    "Cost per method",
    table(
      "Cost per method",
      [
        ["Method", methodLink, "mono"],
        ["Share of execution", (cost) => [meter(share(cost), percent(share(cost))), ` ${percent(share(cost))}`]],
        ["Calls", (cost) => integer(cost.calls), "number"],
        ["Errors", errorCell, "number"],
        ["Mean execution", (cost) => time(cost.meanUs), "number"],
        ["Longest", longest, "number"],
        ["Latency p50", (cost) => time(cost.p50Us), "number"],
        ["Latency p99", (cost) => time(cost.p99Us), "number"],
      ],
      costs,
      (cost) => ({ "data-key": cost.name }),
    ),
    `the execution thread was ${percent(busy)} busy`,
  );
}

/** @param {{samples: Sample[]}} history */
function draw({ samples }) {
  const costs = costsOf(samples);
  const busy = costs.reduce((sum, cost) => sum + cost.busy, 0);
  if (costs.length) return [tiles(costs, busy), charts(samples, costs), methodTable(costs, busy)];
  return h(
    "div.card",
    { "data-key": "empty" },
    samples.length
      ? emptyState("gauge", "No calls in this period", "Calls appear here within five seconds.")
      : emptyState("gauge", "No samples yet", "The reader samples the nodes that it can reach every five seconds."),
  );
}

/** @type {Screen} */
export function methodsScreen({ query, signal }) {
  const chosen = PERIODS.find(([seconds]) => seconds === query.get("seconds"))?.[0] ?? DEFAULT_PERIOD;
  const period = select(PERIODS, chosen);
  const load = () => getJson("/console/api/methods", { seconds: period.value });
  const view = live({ signal, everyMs: 2500, load, draw });
  period.addEventListener("change", () => {
    remember({ seconds: period.value });
    view.reload();
  });
  return [
    pageHead(
      "Methods",
      "Calls run one at a time, so a slow method raises the latency of all. Execution time shows the cause.",
      field("Period", period),
    ),
    view.element,
  ];
}
