import { bank, Code, Failure, type Job, jobs, notes, sleep, withTimeout } from "../gen";
import { OUTCOMES } from "./outcomes";

const ENDINGS: Record<string, () => unknown> = {
  ...OUTCOMES,
  failure: () => child({ name: "fail", count: 0 }),
  declined: () => bank.pay({}),
  childFailure: () => jobs.child({ name: "fail" }),
  exception: () => child({ name: "bug", count: 0 }),
  rejection: () => (void Promise.reject(new RangeError("lost")), sleep(1000)),
  constraint: () => [notes.insert({ id: 1 }), notes.insert({ id: 1 })],
  childBug: () => jobs.child({ name: "bug" }),
};

export async function run(job: Job): Promise<Job> {
  bank.refund.onFailure(job);
  await sleep(1000);
  await ENDINGS[job.name]();
  return job;
}

export async function scatter(job: Job): Promise<Job> {
  bank.refund.onFailure(job);
  bank.release.onEnd(job);
  void bank.pay({ name: "first" });
  void jobs.child({ name: "child" });
  void bank.pay({ name: "second" });
  void sleep(10).then(() => child({ name: "fail", count: 0 }));
  return jobs.gather.continueWith(job);
}

export async function gather(job: Job): Promise<Job> {
  await sleep(1000);
  if (job.name === "count") return { name: "", count: bank.pay.inherited().length + bank.count.inherited().length };
  const calls = [...bank.pay.inherited(), ...jobs.child.inherited(), ...bank.refund.inherited()];
  const results = await Promise.all(job.name === "timeout" ? calls.map((call) => withTimeout(call, 1000)) : calls);
  const again = await Promise.all(jobs.child.inherited());
  return { name: [...results, ...again].map(({ name }) => name).join(), count: job.count };
}

export async function repeat({ count }: Job): Promise<Job> {
  return count > 0 ? jobs.repeat.continueWith({ count: count - 1 }) : { name: "done", count };
}

export function child(job: Job): Job {
  if (job.name === "bug") throw new TypeError("a typo");
  if (job.name === "fail") throw new Failure(Code.Aborted, "as planned");
  return job;
}

export function daily(): void {
  notes.insert({ id: 2 });
}
