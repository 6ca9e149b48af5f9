import { caller, Code, Failure, id, kinds, remote, signals, signalsTable, sleep, sleepUntil } from "../gen";

function mark(name: string, value = 1): void {
  signalsTable.save({ ...signalsTable.getOrDefault(name), value });
}

async function elapsedMs(promise: Promise<unknown>): Promise<number> {
  const startMs = Date.now();
  await promise;
  return Date.now() - startMs;
}

const outcome = (result: PromiseSettledResult<{ value: number }>) =>
  result.status === "fulfilled" ? result.value.value : `${Code[result.reason.code]}: ${result.reason.message}`;

/** Each writes a row, waits in some way, and fails. The row remains if the wait committed. */
const commitPoints: Record<string, () => Promise<unknown>> = {
  settledPromise: () => Promise.resolve(),
  untilAlreadyTrue: () => signalsTable.until("mark", () => true),
  unawaitedCall: async () => void remote.work({}),
  sleepZero: () => sleep(0),
  pastTime: () => sleepUntil(0),
  rowAlreadyChanged() {
    const row = signalsTable.getOrDefault("other");
    mark("other");
    return signalsTable.changed(row);
  },
};

export const waits = {
  sleeps: async () => [await elapsedMs(sleep(1500)), await elapsedMs(sleepUntil(new Date(Date.now() + 400 * 86_400_000)))],
  async timers() {
    const order: string[] = [];
    setTimeout((text) => order.push(text), 3500, "timeout");
    clearTimeout(setTimeout(() => order.push("cleared"), 1000));
    const interval = setInterval(() => order.push("tick") >= 4 && clearInterval(interval), 1000);
    setTimeout(() => order.push("zero"));
    queueMicrotask(() => order.push("microtask"));
    await new Promise((resolve) => setTimeout(resolve, 10_000));
    return order;
  },
  async commitThenFail(name: string) {
    mark("mark");
    await commitPoints[name]!();
    mark("last step");
    throw new Failure(Code.Aborted, "the end");
  },
  describeCaller(name: string) {
    const current = caller();
    return [current.id, current.roles, current.has(name), current.claim(name) ?? null];
  },
  async callerAcrossWaits(name: string) {
    const before = caller();
    await sleep(1000);
    return [before.id, caller().id, await kinds.run({ name: "describeCaller", argument: name })];
  },
  async all() {
    const results = await Promise.all([
      remote.work({ value: 1 }),
      kinds.work({ value: 2, delayMs: 5000 }),
      remote.work({ value: 3 }),
      sleep(1),
    ]);
    return results.map((job) => job?.value);
  },
  allSettled: async () =>
    (await Promise.allSettled([kinds.work({ value: 1, fails: true }), kinds.work({ value: 2 }), remote.work({ value: 3 })])).map(outcome),
  any: async () => (await Promise.any([kinds.work({ fails: true }), kinds.work({ value: 4, delayMs: 1000 }), remote.work({})])).value,
  race: () =>
    Promise.race([
      remote.work({}).then(() => "call"),
      signalsTable.changed(signalsTable.getOrDefault("go")).then(() => "row"),
      sleep(60_000).then(() => "timer"),
    ]),
  async pollWithRaces() {
    let turns = 0;
    while (!(await Promise.race([signalsTable.changed(signalsTable.getOrDefault("go")), sleep(1000)]))) turns++;
    return turns;
  },
  changed: (timeoutMs: number) => signalsTable.changed(signalsTable.getOrDefault("go"), timeoutMs),
  changedUnread: () => signalsTable.changed({ name: "go", value: 0 }),
  until: async (timeoutMs: number) => (await signalsTable.until("go", (row) => row.value >= 3, timeoutMs))?.value,
  async watch() {
    const seen: (number | null)[] = [];
    for await (const row of signalsTable.watch("go")) if (seen.push(row?.value ?? null) === 4) break;
    return seen;
  },
  async fanOut(count: number) {
    const values = Array.from({ length: count }, (_, value) => value);
    const jobs = await Promise.all(values.map((value) => kinds.work({ value, delayMs: 1000 })));
    return jobs.reduce((sum, job) => sum + job.value, 0);
  },
  async failEarly(awaited: boolean) {
    const calls = [kinds.work({ value: 1, fails: true }), (async () => await kinds.work({ value: 2, fails: true }))()];
    await sleep(1000);
    return awaited && Promise.all(calls);
  },
  async combine() {
    const twice = kinds.work({ value: 1 }).then(({ value }) => value);
    const promises = [twice, Promise.resolve(7), twice];
    const all = Promise.all(promises);
    promises.length = 0;
    return [await all, await Promise.all([]), await Promise.all([1, twice]), await Promise.allSettled([Promise.reject(3), twice])];
  },
  async saveAfterWait(name: string) {
    const row = signalsTable.getOrDefault("go");
    await signals.set({ name, value: 1 });
    try {
      return signalsTable.save(row).name;
    } catch {
      return "caught";
    }
  },
  async compensate() {
    signals.set.onFailure({ name: "undone", value: 1 });
    remote.work.onFailure({ value: 9 });
    await kinds.work({ value: 5, fails: true });
  },
  background: () =>
    [signals.set.begin({ name: "now", value: 1 }), signals.set.later(60_000, { name: "later", value: 1 }), id()].map(String),
  childKinds: async () => [await kinds.get(), (await signals.set({ name: "a", value: 4 }), await signals.get({ name: "a" })).value],
  async agent(turns: number) {
    const messages: string[] = [];
    for (let turn = 0; turn < turns; turn++) messages.push(await remote.chat({ messages }));
    return messages.reduce((sum, message) => sum + message.length, 0);
  },
  /** Would exceed the size of a waiting call many times if garbage, with or without cycles, were saved. */
  async garbage(turns: number) {
    for (let turn = 0; turn < turns; turn++) {
      const node: Record<string, unknown> = { text: `${turn}`.repeat(10_000), list: Array.from({ length: 100 }, (_, i) => ({ i })) };
      node["self"] = node;
      await sleep(1000);
    }
    return turns;
  },
  /** Changes a structure at random across waits, and returns a checksum that the test computes too. */
  async churn(steps: number) {
    const { churn } = await import("./churn");
    return churn(steps, () => sleep(1000));
  },
};
