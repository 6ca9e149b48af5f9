// Cancellation, timeouts, named writes and takeovers.
import { Failure, type Init } from "./common";
import { native } from "./native";

/**
 * Cancels another call of this application when the current step commits. Returns false for the current call, and
 * for one that is ending, unknown or another application's.
 */
export const cancel: (id: bigint) => boolean = native.cancel;

/**
 * Limits an external call, a child call, a row wait or a sleep, and returns the same promise. After the timeout it
 * rejects with `Code.DeadlineExceeded`, but never while a write is in flight: a request that may have been sent is
 * awaited, and a child is canceled and awaited.
 */
export const withTimeout: <Result>(wait: Promise<Result>, timeoutMs: number) => Promise<Result> = native.withTimeout;

/**
 * Names an external call that this step has started, by a reference from the client, and returns the same promise. An
 * identical request with the same name then has the same idempotency key, even in another call or after a restore. An
 * empty name means none.
 */
export const withName: <Result>(call: Promise<Result>, name: string) => Promise<Result> = native.withName;

export interface TakeOverOptions {
  /** From 1 to 1,000. The default is 5. */
  attempts?: number | undefined;
  /** It also limits the call as `withTimeout` does. The default is no limit. */
  timeoutMs?: number | undefined;
}

/** The result of a lookup that proves that the service has not done the write, and never will. */
export const NOT_DONE = "not done";

/** Returns the write's response, `NOT_DONE`, or undefined if the outcome is still unknown. */
export type LookUp<Result> = () => Finding<Result> | Promise<Finding<Result>>;
type Finding<Result> = Init<Result> | typeof NOT_DONE | undefined;

const FIRST_PAUSE_MS = 500;
const LONGEST_PAUSE_MS = 60_000;

async function trySettle<Result>(call: Promise<Result>, lookUp: LookUp<Result>): Promise<boolean> {
  try {
    const found = await lookUp();
    if (found === NOT_DONE) native.settleNotDone(call);
    else if (found !== undefined) native.settleDone(call, found);
    return found !== undefined;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    console.warn(`takeOver: the lookup has failed, and will be repeated: ${error.message}`);
    return false;
  }
}

/**
 * Waits for an external call, and returns its outcome. If it is a write whose outcome is still unknown after its attempts
 * or its timeout, no further attempt is made, and `lookUp` is repeated until it settles the write. `NOT_DONE` makes the
 * write fail with `Code.Unavailable`. No error of `lookUp` reaches the caller, who could take it for a refusal.
 */
export async function takeOver<Result>(call: Promise<Result>, options: TakeOverOptions, lookUp: LookUp<Result>): Promise<Result> {
  try {
    const { attempts = 5, timeoutMs = Infinity } = options;
    if (!Number.isInteger(attempts) || attempts < 1 || attempts > 1000) throw new RangeError("takeOver: attempts must be from 1 to 1000");
    if (typeof lookUp !== "function") throw new TypeError("takeOver: the third argument must be a function that looks the write up");

    let isUnknown = await native.takeOverWrite(call, attempts, timeoutMs);
    for (let pauseMs = FIRST_PAUSE_MS; isUnknown && !(await trySettle(call, lookUp)); pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      await native.sleep(pauseMs);
      isUnknown = await native.takeOverWrite(call, attempts, Infinity);
    }
  } catch (bug) {
    native.stop(bug);
  }
  return await call;
}
