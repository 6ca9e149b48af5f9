import { sequences } from "../gen";

export function nextId(name: "post" | "reply"): number {
  const sequence = sequences.getOrDefault(name);
  return sequences.save({ ...sequence, last: sequence.last + 1 }).last;
}
