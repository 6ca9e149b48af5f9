// Finds the parts of a timeline that repeat, such as the rounds of a loop or the attempts of an external call.

const PERIOD_MAX = 12;
const ROUNDS_MIN = 4;

/**
 * Keeps the first and the last round of each repetition, and folds those between them.
 * @template T
 * @param {T[]} items @param {(item: T) => string} kindOf Items of one kind count as equal.
 */
export function foldRepeats(items, kindOf) {
  const kinds = items.map(kindOf);
  /** @type {({item: T} | {folded: T[], rounds: number})[]} */
  const result = [];
  /** @param {T[]} round */
  const keep = (round) => result.push(...round.map((item) => ({ item })));
  for (let start = 0; start < items.length;) {
    let [period, rounds] = [1, 1];
    for (let length = 1; length <= PERIOD_MAX; length++) {
      let end = start + length;
      while (end < kinds.length && kinds[end] === kinds[end - length]) end++;
      const count = Math.floor((end - start) / length);
      if (count >= ROUNDS_MIN && count * length > rounds * period) [period, rounds] = [length, count];
    }
    const run = items.slice(start, (start += period * rounds));
    keep(run.slice(0, period));
    if (rounds === 1) continue;
    result.push({ folded: run.slice(period, -period), rounds: rounds - 2 });
    keep(run.slice(-period));
  }
  return result;
}
