import { type Cell, cells, type Job, races, sleep } from "../gen";

const YEAR_MS = 365 * 24 * 3600_000;

export function add({ id }: Cell): Cell {
  const cell = cells.getOrDefault(id);
  return cells.save({ ...cell, value: cell.value + 1 });
}

export async function loop({ name, turns }: Job): Promise<Cell> {
  const lasting = name === "lasting" ? cells.until(1, () => true).then(() => console.log("changed")) : undefined;
  const losers: Record<string, (turn: number) => unknown> = {
    sleep: () => sleep(YEAR_MS),
    literal: () => sleep(YEAR_MS).then(() => ({ timedOut: true, why: "late" })),
    setTimeout: () => new Promise((resolve) => setTimeout(resolve, YEAR_MS)),
    changed: (turn) => cells.changed(cells.getOrDefault(turn + 1)),
    until: (turn) => cells.until(turn + 1, () => true, YEAR_MS),
    nested: (turn) => Promise.any([Promise.all([sleep(YEAR_MS), cells.changed(cells.getOrDefault(turn + 1))]), sleep(YEAR_MS)]),
    lasting: () => lasting,
  };
  for (let turn = 0; turn < turns; turn++) {
    await Promise.race([races.add({}).then(() => new Uint8Array(2000).fill(1)), losers[name]!(turn)]);
  }
  return cells.getOrDefault(0);
}

export async function keepLosers(): Promise<Partial<Job>> {
  const seen: string[] = [];
  const kept = sleep(40);
  const outer = { race: Promise.race([sleep(50)]) };
  await Promise.race([
    sleep(1),
    kept,
    outer.race,
    sleep(10).then(() => seen.push("then")),
    (async () => (await sleep(20), seen.push("async")))(),
    new Promise((resolve) => setTimeout(resolve, 30)).then(() => seen.push("timer")),
  ]);
  for (let i = 0; i < 20; i++) await Promise.race([races.add({}), sleep(YEAR_MS), new Array(5000).fill(i).length && kept]);
  await kept;
  await outer.race;
  return { name: seen.join() };
}
