import { Code, Failure } from "../gen";

/** Becomes a 422 response that names the field. */
export const invalid = (field: string, problem: string) =>
  new Failure(Code.InvalidArgument, `${field} ${problem}`, { body: { errors: { [field]: [problem] } } });

export function required(field: string, text: string | undefined): string {
  if (!text?.trim()) throw invalid(field, "can't be blank");
  return text;
}

export function found<Row>(what: string, row: Row | undefined): Row {
  if (!row) throw new Failure(Code.NotFound, `${what} not found`);
  return row;
}
