// The checks of tables. Only a schema that has one imports this file.
import { inspect } from "./inspect";
import { native } from "./native";

/** Throws a `Failure` if the row must not be stored. */
export type Check<Row> = (row: Row) => void | undefined;

type Write = (row: object) => object;

const checks = new Map<number, [name: string, check: (row: object) => unknown]>();

function enforce(position: number, row: object): void {
  const copy = native.rowToCheck(position, row);
  if (copy === undefined) return;
  const [name, check] = checks.get(position)!;
  try {
    const result = check(copy);
    // A check that returns false, or that is async, would let every row pass.
    if (result !== undefined) throw new TypeError(`${name} must throw a Failure or return nothing, and has returned ${inspect(result)}`);
  } catch (error) {
    native.violate(position, error);
  }
}

/** Makes the table's writes run its check. */
export function withCheck(position: number, table: unknown): unknown {
  const writes = table as Record<"insert" | "save", Write>;
  for (const name of ["insert", "save"] as const) {
    const write = writes[name];
    writes[name] = (row) => (enforce(position, row), write(row));
  }
  return table;
}

/** The application imports its tables, so they exist before their checks do. */
export function setCheck(position: number, name: string, check: unknown): void {
  if (typeof check !== "function") throw new TypeError(`the export ${name} must be a function, and is ${inspect(check)}`);
  checks.set(position, [name, check as (row: object) => unknown]);
}
