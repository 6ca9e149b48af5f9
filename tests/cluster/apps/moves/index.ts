// Each case does its past, and then waits at gate 0. workflows/moves.py has what a repair must say of it.
import { bank, caller, cancel, Code, Failure, gates, moves, rows, sleep } from "../gen";
import type { Gate, Job, Reply, Row } from "../gen";

const NEW: boolean = false; // moves.py builds both versions

const opened = (id: number) => gates.until(id, (gate) => gate.open);
const write = (id: number, value = 1n) => rows.save({ ...rows.getOrDefault(id), value });

/** Returns what the call answers after the gate has opened, or a function that it calls then. */
type Case = (job: Job) => Promise<string | (() => string | Promise<string>) | void>;

const CASES: Record<string, Case> = {
  async values({ id }) {
    const text = `${Math.random()} ${crypto.randomUUID()} ${Date.now()} ${caller()?.id}`;
    rows.insert({ id: id + 5, text });
    await sleep(1);
    return () => String(rows.get(id + 5)!.text === text);
  },
  async reordered({ id }) {
    const [a, b] = NEW ? [rows.get(id + 1), rows.get(id)].reverse() : [rows.get(id), rows.get(id + 1)];
    write(id, a!.value + b!.value);
    if (NEW) return `${rows.get(id)!.value}`;
    return "old";
  },
  async reread({ id }) {
    const row = rows.get(id)!;
    await sleep(1);
    rows.save({ ...(NEW ? rows.get(id)! : row), value: 7n });
  },
  async scans({ id }) {
    const found = rows.byGroup({ group: id }, { limit: NEW ? 2 : 3 }).toArray();
    const count = rows.byGroup({ group: id }).count();
    rows.delete(found[0]!.id);
    const open = rows.byGroup({ group: id });
    open.next();
    return () => `${count} ${rows.count() > 0} ${open.next().value!.id - id}`;
  },
  async calls(job) {
    moves.undo.onFailure(job);
    bank.refund.onFailure(job);
    const canceled = cancel(moves.child.later(3600_000, job));
    const paid = await bank.pay(job);
    const refused = await bank.pay({ ...job, kind: "refuse" }).catch((error: Failure) => error.code);
    const [child, held] = [moves.child(job), bank.pay({ ...job, kind: "hold" })];
    return async () => `${canceled} ${paid.text} ${refused === Code.FailedPrecondition} ${(await child).text} ${(await held).text}`;
  },
  async compensates(job) {
    const payment = bank.pay(job);
    bank.refund.onFailureOf(payment, { id: job.id }, { kind: "text" });
    await payment;
    return () => {
      throw new Failure(Code.Aborted, "as planned");
    };
  },
  async hidden({ id }) {
    await opened(id); // the new version has then given the row a label
    const row = rows.get(id)!;
    write(id + 1);
    return () => JSON.stringify(Object.values(rows.save({ ...row, value: 5n })).includes("kept"));
  },
  async stale({ id }) {
    const row = write(id);
    return () => `${rows.save(row).value}`;
  },
  async large(job) {
    await bank.pay({ ...job, kind: "x".repeat(200_000) });
  },
  async renewed(job) {
    rows.insert({ id: job.id + 5, text: "x".repeat(70_000) });
    await sleep(1);
    moves.run.continueWith({ ...job, kind: "reread" });
  },

  async idle() {
    await sleep(NEW ? 2 : 1);
  },
  async woken({ id }) {
    await opened(id);
    await sleep(NEW ? 2 : 1);
  },
  async dropped({ id }) {
    rows.insert({ id: id + 5, text: "x".repeat(70_000) });
  },

  async value({ id }) {
    write(id, NEW ? 2n : 1n);
  },
  async nested({ id }) {
    rows.insert({ id: id + 5, line: { cents: NEW ? 2 : 1 } });
  },
  async key({ id }) {
    write(id);
    rows.delete(id + (NEW ? 2 : 1));
  },
  async more({ id }) {
    write(id);
    if (NEW) write(id);
  },
  async fewer({ id }) {
    write(id);
    if (!NEW) write(id);
  },
  async read({ id }) {
    write(id);
    if (NEW) rows.get(id + 1);
  },
  async scan({ id }) {
    write(id);
    rows.byGroup({ group: id }, { limit: NEW ? 2 : 1 }).toArray();
  },
  async late({ id }) {
    if (!NEW) rows.count();
    write(id);
    if (NEW) rows.count();
  },
  async random({ id }) {
    write(id);
    if (NEW) Math.random();
  },
  async timer({ id }) {
    write(id);
    await sleep(NEW ? 2 : 1);
  },
  async watch({ id }) {
    write(id);
    await gates.changed(gates.getOrDefault(id + (NEW ? 1 : 0)), 1);
  },
  async request(job) {
    await bank.pay({ ...job, id: job.id + (NEW ? 1 : 0) });
  },
  async long(job) {
    await bank.pay({ ...job, kind: (NEW ? "y" : "x").repeat(5000) });
  },
  async response(job) {
    await bank.quote(job);
  },
  async compensation(job) {
    write(job.id);
    if (!NEW) bank.refund.onFailure(job);
  },
  async delay(job) {
    moves.undo.later(NEW ? 2000 : 1000, job);
  },
  async checkpoint(job) {
    write(job.id);
    if (NEW) moves.run.continueWith(job);
  },
  async throws({ id }) {
    write(id);
    if (NEW) BigInt(0.5);
  },
};

export async function run(job: Job): Promise<Reply> {
  const rest = await CASES[job.kind]!(job);
  await opened(0);
  return { text: `${NEW ? "new" : "old"} ${(typeof rest === "function" ? await rest() : rest) ?? ""}`.trim() };
}

export async function child(): Promise<Reply> {
  await opened(0);
  return { text: "child" };
}

export const undo = (): Reply => ({ text: "" });
export const spare = undo; // new
export const put = (row: Row): Row => rows.save({ ...rows.getOrDefault(row.id), ...row });
export const open = ({ id }: Gate): Gate => gates.save({ ...gates.getOrDefault(id), open: true });
