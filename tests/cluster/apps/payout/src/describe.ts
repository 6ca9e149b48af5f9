export function describe(values: object): string {
  const replace = (_: string, value: unknown) =>
    typeof value === "bigint"
      ? `${value}n`
      : value instanceof Map || value instanceof Uint8Array
        ? { [value.constructor.name]: [...value] }
        : value;
  return JSON.stringify(values, replace);
}
