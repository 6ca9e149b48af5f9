import { bank, cancel, Code, Failure, id, type Job, jobs, notes, sleep, withTimeout } from "../gen";

const HOUR_MS = 3600_000;

export function write({ name }: Partial<Job>) {
  notes.insert({ id: notes.count(), text: name });
  return {};
}

export const stop = ({ call }: Job) => ({ count: Number(cancel(call)) });

export const listNotes = () => ({ name: notes.byKey().map(({ text }) => text).toArray().join() });


function register() {
  jobs.write.onEnd({ name: "first" });
  jobs.write.onFailure({ name: "undo" });
  jobs.write.onEnd({ name: "second" });
}

const outcome = (wait: Promise<unknown>) => wait.then(() => "done", (error: Failure) => Code[error.code]);

const JOBS: Record<string, (job: Job) => unknown> = {
  atOnce: () => (register(), "result"),
  async wait() {
    register();
    await sleep(HOUR_MS);
    return "result";
  },
  async fail() {
    register();
    await sleep(1);
    throw new Failure(Code.Aborted, "as planned");
  },
  failAtOnce() {
    register();
    throw new Failure(Code.Aborted, "as planned");
  },
  external() {
    bank.release.onEnd({});
    void bank.pay({});
    void jobs.run({ name: "wait" });
    return "result";
  },
  checkpoint() {
    register();
    bank.release.onEnd({});
    void bank.quote({});
    void jobs.run({ name: "sleep" });
    return jobs.run.continueWith({ name: "timeInherited" });
  },
  async timeInherited() {
    const waits = [...bank.quote.inherited(), ...jobs.run.inherited()];
    return (await Promise.all(waits.map((wait) => outcome(withTimeout(wait, 1000))))).join();
  },
  async keepTimeouts() {
    void withTimeout(jobs.run({ name: "sleep" }), 1000);
    await sleep(100);
    void withTimeout(bank.quote({}), 900);
    return jobs.run.continueWith({ name: "continue", count: 1 });
  },
  continue: ({ count }) => jobs.run.continueWith({ name: count > 0 ? "continue" : "awaitInherited", count: Math.max(count - 1, 0) }),
  awaitInherited: async () => (await Promise.all([...bank.quote.inherited(), ...jobs.run.inherited()].map(outcome))).join(),
  enter: () => jobs.runByCount.continueWith({ name: "pay", count: 1 }),
  enterAsChild: async () => (await jobs.run({ name: "enter" })).name,
  enterWithWrite: () => (void bank.pay({}), jobs.runByCount.continueWith({ name: "self", count: 1 })),
  leaveChild: () => void jobs.run({ name: "pay" }),
  async bug() {
    register();
    await sleep(1);
    throw new Error("a bug");
  },
  timeBug: () => outcome(withTimeout(jobs.run({ name: "bug" }), 1000)),
  self: () => cancel(id()),
  later: () => jobs.write.later(HOUR_MS, { name: "reminder" }),
  async cancelLine() {
    const calls = Array.from({ length: 6 }, () => jobs.runInTurn.begin({ name: "sleep" }));
    await sleep(1000);
    return calls.every((call) => cancel(call));
  },
  async cancelAndFail({ call }) {
    cancel(call);
    throw new Failure(Code.Aborted, "as planned");
  },
  async cancelChild() {
    return outcome(jobs.run({ name: "cancelParent", call: id() }));
  },
  async cancelParent({ call }) {
    register();
    cancel(call);
    await sleep(HOUR_MS);
  },
  pay: async () => (await bank.pay({})).name,
  timeQuote: () => outcome(withTimeout(bank.quote({}), 1000)),
  timePay: () => outcome(withTimeout(bank.pay({}), 1000)),
  timeChild: async () => `${await outcome(withTimeout(jobs.run({ name: "wait" }), 1000))} after ${listNotes().name}`,
  timePayingChild: () => outcome(withTimeout(jobs.run({ name: "pay" }), 1000)),
  timeGrandchild: () => outcome(withTimeout(jobs.run({ name: "payByChild" }), 1000)),
  timeSleepingChild: () => outcome(withTimeout(jobs.run({ name: "payAndSleep" }), 1000)),
  timeChildThatPaysTwice: () => outcome(withTimeout(jobs.run({ name: "payTwice" }), 1000)),
  payByChild: () => Promise.all([jobs.run({ name: "pay" }), jobs.stop({})]),
  payAndSleep: () => bank.pay({}).then(() => sleep(HOUR_MS)),
  payTwice: () => bank.pay({}).then(() => bank.pay({})),
  async approval({ count }) {
    if (count > 0) setTimeout(() => write({ name: "reminder" }), count);
    return (await notes.until(0, ({ text }) => text === "approved", 100_000)) ? "approved" : "expired";
  },
  async decide({ count }) {
    notes.save({ ...notes.getOrDefault(0), text: count > 0 ? "approved" : "processing" });
  },
  timeQueued: () => outcome(withTimeout(jobs.runInTurn({ name: "atOnce" }), 1000)),
  timeRow: () => outcome(withTimeout(notes.changed(notes.getOrDefault(0)), 1000)),
  timeUntil: () => outcome(withTimeout(notes.until(1, () => true), 1000)),
  timeTie: () => outcome(withTimeout(sleep(1000), 1000)),
  timeWithDeadline() {
    jobs.write.later(1000, { name: "just in time" });
    return outcome(withTimeout(notes.until(0, () => true), 1000));
  },
  timeFunction() {
    try {
      return withTimeout(outcome(sleep(1)), 1000);
    } catch (error) {
      return String(error);
    }
  },
  async loop({ count }) {
    let timeouts = 0;
    for (let turn = 0; turn < count; turn += 4) {
      await withTimeout(jobs.stop({}), HOUR_MS);
      const row = notes.getOrDefault(turn);
      for (const wait of [() => notes.changed(row), () => notes.until(turn, () => true), () => jobs.run({ name: "sleep" })]) {
        timeouts += Number((await outcome(withTimeout<unknown>(wait(), 1))) === "DeadlineExceeded");
      }
    }
    return timeouts;
  },
  sleep: () => sleep(HOUR_MS),
  async writeBeforeThrow() {
    await sleep(1);
    write({ name: "rolled back" });
    throw new Failure(Code.Aborted, "as planned");
  },
  async writeInFinally() {
    try {
      await jobs.run({ name: "failAtOnce" });
    } finally {
      write({ name: "lost" });
    }
  },
};

export async function run(job: Job) {
  return { name: String(await JOBS[job.name]!(job)) };
}

export const runInTurn = run;
export const runByCount = run;
