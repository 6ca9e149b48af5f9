// Reads the Prometheus text format.

/** @typedef {Map<string, number>} Metrics Values by series, such as `maroon_calls_total{code="ok"}`. */

/** @param {string} text @returns {Metrics} */
export function parseMetrics(text) {
  return new Map([...text.matchAll(/^(maroon_.*) (\S+)$/gm)].map(([, series, value]) => [series, Number(value)]));
}

/**
 * How much the counters that start with `prefix` have grown. One that was reset counts as unchanged.
 * @param {Metrics | undefined} before @param {Metrics | undefined} after @param {string} prefix
 * @returns {[string, number][]}
 */
export function growth(before, after, prefix) {
  if (!before || !after) return [];
  return [...after]
    .filter(([series]) => series.startsWith(prefix))
    .map(([series, value]) => [series, Math.max(0, value - (before.get(series) ?? 0))]);
}

/**
 * Estimates a quantile, in microseconds, of what a histogram of seconds has recorded between two samples.
 * @param {Metrics | undefined} before @param {Metrics | undefined} after @param {string} name @param {number} quantile
 */
export function quantileUs(before, after, name, quantile) {
  const buckets = growth(before, after, `${name}_bucket`);
  const rank = (buckets.at(-1)?.[1] ?? 0) * quantile;
  let [lower, below] = [0, 0];
  for (const [series, count] of rank ? buckets : []) {
    const upper = Number(series.split('"')[1]) * 1e6;
    if (count >= rank)
      return Number.isFinite(upper) ? lower + ((upper - lower) * (rank - below)) / (count - below) : lower;
    [lower, below] = [upper, count];
  }
  return null;
}
