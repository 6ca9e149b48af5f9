// Derives each method's cost from the reader's samples (method_history.h).

/**
 * @typedef {Record<string, number>} Counts By result code, by a bucket's upper bound in seconds, or under "".
 * @typedef {"calls" | "reads" | "seconds" | "execution" | "requests" | "latency"} Field
 * @typedef {object} Sample How much the metrics grew in an interval, summed over the nodes.
 * @property {number} timeMs
 * @property {number} intervalMs
 * @property {number} nodes How many contributed.
 * @property {boolean} gateway Whether it contributed.
 * @property {Record<string, Partial<Record<Field, Counts>>>} methods
 * @typedef {ReturnType<typeof costOf>} Cost
 */

/** @param {Counts} [counts] */
const total = (counts = {}) => Object.values(counts).reduce((sum, count) => sum + count, 0);

/** @param {Counts} sums @param {Counts} [counts] @param {number} [weight] */
function add(sums, counts = {}, weight = 1) {
  for (const [label, count] of Object.entries(counts)) sums[label] = (sums[label] ?? 0) + weight * count;
}

/** Returns upper bounds in microseconds and their counts, in order. @param {Counts} histogram */
const buckets = (histogram) =>
  Object.entries(histogram)
    .map(([bound, count]) => [bound === "+Inf" ? Infinity : Number(bound) * 1e6, count])
    .sort(([a], [b]) => a - b);

/** Each bucket starts at half of its upper bound. @param {Counts} histogram @param {number} quantile */
function quantileUs(histogram, quantile) {
  let rank = total(histogram) * quantile;
  for (const [upper, count] of buckets(histogram)) {
    if (rank <= count) return (upper * (1 + rank / count)) / 2;
    rank -= count;
  }
  return null;
}

/** @param {Sample[]} samples @param {string} name */
export function costOf(samples, name) {
  /** @type {Counts[]} */
  const [executed, requested, execution, latency] = [{}, {}, {}, {}];
  let [seconds, secondsPerNode, periodS] = [0, 0, 0];
  for (const { methods, nodes, intervalMs } of samples) {
    const growth = methods[name] ?? {};
    // Every node counts a transaction, but only one counts a read.
    const readShare = Math.min(1, total(growth.reads) / (total(growth.calls) || 1));
    add(executed, growth.calls, readShare + (1 - readShare) / nodes);
    add(requested, growth.requests);
    add(execution, growth.execution);
    add(latency, growth.latency);
    seconds += total(growth.seconds);
    secondsPerNode += total(growth.seconds) / nodes;
    periodS += intervalMs / 1000;
  }
  // Only nodes see background calls, and only gateways see timeouts and route actions.
  const errors = Object.keys({ ...executed, ...requested })
    .filter((code) => code !== "ok")
    .map((code) => ({ code, count: Math.max(executed[code] ?? 0, requested[code] ?? 0) }))
    .sort((a, b) => b.count - a.count);
  return {
    name,
    calls: Math.round(Math.max(total(executed), total(requested))),
    errors: Math.round(errors.reduce((sum, { count }) => sum + count, 0)),
    commonError: errors[0]?.code,
    busy: secondsPerNode / periodS,
    meanUs: total(execution) ? (seconds * 1e6) / total(execution) : null,
    longestUs: buckets(execution).at(-1)?.[0] ?? null,
    p50Us: quantileUs(latency, 0.5),
    p99Us: quantileUs(latency, 0.99),
  };
}

/** The methods that ran, the most expensive first. @param {Sample[]} samples */
export const costsOf = (samples) =>
  [...new Set(samples.flatMap(({ methods }) => Object.keys(methods)))]
    .map((name) => costOf(samples, name))
    .sort((a, b) => b.busy - a.busy);
