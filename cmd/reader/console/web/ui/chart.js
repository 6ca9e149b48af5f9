// A line chart over time.
import { h, svg } from "../lib/dom.js";
import { duration } from "../lib/format.js";

const WIDTH = 600;
const HEIGHT = 100;
const MIN_SPAN_MS = 10_000;

/** @typedef {{label: string, values: (number | null)[]}} Series A value for each time; null leaves a gap. */

/** A round number that is not below `value`. @param {number} value */
function ceiling(value) {
  const scale = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return ([2, 4, 6, 8].find((step) => step * scale >= value) ?? 10) * scale;
}

/** @param {string} label @param {number[]} timesMs @param {Series[]} series @param {(value: number) => string} format */
export function lineChart(label, timesMs, series, format) {
  const end = timesMs.at(-1) ?? 0;
  const spanMs = Math.max(MIN_SPAN_MS, end - (timesMs[0] ?? 0));
  const top = ceiling(Math.max(0, ...series.flatMap(({ values }) => values.map((value) => value ?? 0))));
  const xs = timesMs.map((time) => WIDTH * (1 - (end - time) / spanMs));
  /** @param {number | null | undefined} value */
  const text = (value) => (typeof value === "number" ? format(value) : "–");

  const lines = series.map(({ values }, place) => {
    /** @type {number[][][]} */
    const runs = [[]];
    values.forEach((value, i) =>
      value === null ? runs.push([]) : runs[runs.length - 1].push([xs[i], HEIGHT * (1 - value / top)]),
    );
    const drawn = runs.filter((run) => run.length);
    return svg(
      "g",
      { class: `series-${place}` },
      place === 0 &&
        svg("path.area", { d: drawn.map((run) => `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}z`).join("") }),
      svg("path.line", { d: drawn.map((run) => `M${run.join("L")}h0`).join("") }),
    );
  });
  const readouts = xs.map((x, i) =>
    svg(
      "rect.readout",
      { x: xs[i - 1] ?? 0, width: x - (xs[i - 1] ?? 0), height: HEIGHT },
      svg("title", series.map((line) => `${line.label}: ${text(line.values[i])}`).join("\n")),
    ),
  );

  return h(
    "figure.chart",
    h(
      "figcaption",
      series.map((line, place) =>
        h("span", { class: `series-${place}` }, h("i"), line.label, h("strong", text(line.values.at(-1)))),
      ),
    ),
    h(
      "div.y-axis",
      [top, top / 2, 0].map((value) => h("span", value ? format(value) : "0")),
    ),
    svg(
      "svg",
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": label },
      svg("path.grid", { d: `M0,0H${WIDTH}M0,${HEIGHT / 2}H${WIDTH}M0,${HEIGHT}H${WIDTH}` }),
      lines,
      readouts,
    ),
    h("div.x-axis", h("span", `${duration(spanMs * 1000)} ago`), h("span", "now")),
  );
}
