// counter.v1.Counter: numbers that only grow.
import { Code, Failure, type Tally, tallies } from "../gen";

export function add({ name, value }: Tally): Tally {
  const tally = tallies.getOrDefault(name);
  tally.value += value;
  if (tally.value >= 2n ** 64n) throw new Failure(Code.OutOfRange, "the number would overflow");
  return tallies.save(tally);
}
