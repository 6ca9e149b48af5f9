// Cancellation and timeouts. The generated index.ts exports them if the schema has (maroon.semantics) = 2.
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
