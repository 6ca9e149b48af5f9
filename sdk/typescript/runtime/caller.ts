// The identity on whose behalf a call runs.
import { Caller } from "./identity";
import { native } from "./native";

export type { Caller };

/** Returns the caller. A durable call keeps its caller, and the calls that it starts inherit it. */
export function caller(): Caller {
  return new Caller(native.caller());
}
