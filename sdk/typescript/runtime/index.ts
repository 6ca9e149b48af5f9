// The SDK for applications. The generated index.ts exports it too, unless the schema uses the same name.
import { native } from "./native";

export { type Caller, caller } from "./caller";
export { Code, Failure } from "./common";
export type { Init, JsonObject, JsonValue } from "./common";
export { type CookieOptions, formatCookie } from "./cookie";
export type { Attachable, Callable, Checkpoint, Cleanup, Compensation, DurableCallable, Inherited, Startable } from "./methods";
export type { Index, Scan, ScanOptions, Table, UniqueIndex } from "./tables";

/** Returns the call's id. It is unique, the same in all steps of a call, and does not increase with time. */
export const id: () => bigint = native.id;

/** Waits for a number of milliseconds, which may be years. Only for durable methods. */
export const sleep: (delayMs: number) => Promise<void> = native.sleep;

/** Waits until a time, given as a Date or as milliseconds since 1970. Only for durable methods. */
export function sleepUntil(time: Date | number): Promise<void> {
  if (time instanceof Date && Number.isNaN(time.getTime())) throw new RangeError("sleepUntil: the Date is invalid");
  return native.sleepUntil(time instanceof Date ? time.getTime() : time);
}
