import { cells, Code, events, Failure, id, Kind, Phase, plays, provider, sleep } from "../gen";
import type { Cell, Effect, Event, Plan } from "../gen";

const WON_CALL = 2;

const nowUs = () => BigInt(Date.now()) * 1000n;

function record(program: number, op: number, phase: Phase, value = 0) {
  events.insert({ number: Number(events.count()), program, op, phase, value, version: 1, call: id(), timeUs: nowUs() });
}

function change(cell: Cell) {
  cells.save({ ...cell, touches: cell.touches + 1 });
  record(cell.program, cell.number, Phase.Touched);
}

export async function run(plan: Plan) {
  const { program } = plan;
  const calls = new Map<number, Promise<Failure | undefined>>();
  const start = (op: number, call: Promise<unknown>) => calls.set(op, call.then(() => undefined, (error) => error));
  for (let op = plan.start; ; op++) {
    const { kind, a, b } = plan.ops[op]!;
    const cell = cells.getOrDefault(program, a);
    let value = 0;
    record(program, op, Phase.Started);
    switch (kind) {
      case Kind.Return:
        return {};
      case Kind.Fail:
        throw a ? new Error("a bug") : new Failure(Code.OutOfRange, "as planned");
      case Kind.Sleep:
        await sleep(b);
        break;
      case Kind.Wait:
        value = Number(await cells.changed(cell, b));
        break;
      case Kind.Until:
        value = (await cells.until(program, a, (row) => row.touches >= 2, b)) ? 1 : 0;
        break;
      case Kind.Touch:
        change(cell);
        break;
      case Kind.Update:
        await sleep(b);
        change(cell);
        break;
      case Kind.Pay:
        start(op, [provider.pay, provider.decline, provider.misroute][a]!({ program, op }));
        break;
      case Kind.Child:
        start(op, plays.run({ ...plan, start: a }));
        break;
      case Kind.Begin:
        plays.run.later(b, { ...plan, start: a });
        break;
      case Kind.Join: {
        const failure = await calls.get(a);
        calls.delete(a);
        if (failure && b) throw failure;
        value = failure?.code ?? 0;
        break;
      }
      case Kind.Race:
        value = await Promise.race([cells.changed(cell, b).then(Number), ...[...calls.values()].map((call) => call.then(() => WON_CALL))]);
        break;
      case Kind.Undo:
        plays.undo.onFailure({ program, op, timeUs: nowUs() + BigInt(b) * 1000n });
        break;
      case Kind.Refund:
        provider.refund.onFailure({ program, op });
    }
    record(program, op, Phase.Finished, value);
  }
}

export function undo({ program, op, timeUs }: Effect) {
  if (nowUs() < timeUs) throw new Failure(Code.Unavailable, "not yet");
  record(program, op, Phase.Undone);
}

export function touch({ program, op }: Effect) {
  change(cells.getOrDefault(program, op));
}

export function trace({ number }: Event) {
  return { events: Array.from({ length: 100 }, (_, i) => events.get(number + i)).filter((event) => event !== undefined) };
}
