// The attempts that run in a worker. JavaScript cannot stop one, so it may continue after its gateway has given up.
//
// If a retry ran beside it, the call could end and be compensated before the first attempt does its work.
import timers from "node:timers";
import type { Result } from "./attempts";

const OVERDUE_MS = 600_000;

export interface Attempt {
  /** Attempts with the same key never overlap. Those without a key may. */
  key: string | undefined;
  timeoutMs: number;
  /** Aborts when the gateway stops waiting. */
  signal: AbortSignal;
  start(): Promise<Result>;
  /** The attempt has outlived its timeout by ten minutes. */
  onOverdue(): void;
}

export class RunningAttempts {
  private readonly results = new Map<string, Promise<Result | undefined>>();

  /** Resolves to undefined if an earlier attempt keeps this one from starting. */
  async run({ key, timeoutMs, signal, start, onOverdue }: Attempt): Promise<Result | undefined> {
    while (key !== undefined && this.results.has(key)) {
      const earlier = await this.results.get(key);
      if (earlier === undefined || signal.aborted) return undefined;
      if (earlier.outcome === "done" || earlier.outcome === "unusable") return earlier;
    }

    let share: (result: Result | undefined) => void = () => undefined;
    if (key !== undefined) this.results.set(key, new Promise((resolve) => (share = resolve)));
    const timer = timers.setTimeout(() => {
      share(undefined);
      onOverdue();
    }, timeoutMs + OVERDUE_MS);

    const result = await start().catch((error: unknown): Result => ({ outcome: "unknown", error }));
    timers.clearTimeout(timer);
    if (key !== undefined) this.results.delete(key);
    share(result);
    return result;
  }
}
